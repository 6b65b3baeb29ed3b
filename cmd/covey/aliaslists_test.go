package main

import (
	"strings"
	"testing"
)

func TestListOfEveryoneWithNamedSenders(t *testing.T) {
	t.Parallel()
	data := serve(t)
	for _, step := range []struct{ line, out, warning string }{
		{line: "domain add acme.test"}, {line: "user add ann@acme.test"},
		{line: "alias add all@acme.test --everyone"}, {line: "user add bob@acme.test"},
		{line: "alias show all@acme.test", out: "2, including everyone in acme.test who can post members"},
		{line: "alias members add all@acme.test zoe@acme.tset", warning: "you may have meant zoe@acme.test"},
		{line: "alias members list all@acme.test", out: "@acme.test zoe@acme.tset"},
		{line: "alias members list all@acme.test --search BO", out: "NAME bob@acme.test account"},
		{line: "alias set all@acme.test --senders ann@acme.test,bob@acme.test"},
		{line: "alias senders remove all@acme.test ann@acme.test"},
		{line: "user remove --with-aliases bob@acme.test"},
		{line: "alias show all@acme.test", out: "named senders: bob@acme.test (missing)", warning: "nobody can post"},
		{line: "alias senders add all@acme.test ann@acme.test"},
		{line: "alias list", out: "(everyone in the domain) (named senders only)"},
		{line: "alias set all@acme.test --no-everyone --no-senders --no-members-only"},
		{line: "alias show all@acme.test", out: "members 1 who can post anyone"},
	} {
		r := covey(t, "secret-1\n", append(strings.Fields(step.line), "--data", data)...)
		if r.code != 0 || !strings.Contains(strings.Join(strings.Fields(r.out), " "), step.out) || !strings.Contains(r.err, step.warning) {
			t.Fatalf("covey %s: %+v", step.line, r)
		}
	}
}

func TestListOfEveryoneWithExceptions(t *testing.T) {
	f := newApplyFixture(t)
	const all, support = "all@example.org", "support@example.org"
	const file = applyBase + `[[account]]
address = "support@example.org"
[[alias]]
address = "all@example.org"
targets = ["@example.org"]
`
	expectExcepted := func(want bool) {
		t.Helper()
		shown := f.run("alias", "show", all)
		members := f.run("alias", "members", "list", all, "--expand")
		if strings.Contains(shown, "except "+support) != want || strings.Contains(members, support) == want {
			t.Errorf("want an exception: %v; got\n%s%s", want, shown, members)
		}
	}
	f.converge(file + `except = ["Support@example.org"]`)
	f.converge(file)
	expectExcepted(true)
	wantText(t, f.converge(file+`except = []`), "drop exceptions "+support)
	expectExcepted(false)
	f.run("alias", "members", "remove", all, support)
	expectExcepted(true)
	f.run("alias", "set", all, "--no-except")
	expectExcepted(false)
	f.run("alias", "set", all, "--except", support)
	expectExcepted(true)
	wantText(t, f.run("alias", "set", all, "@example.org", support), "still reaches")

	invalid := file + `except = ["nobody@example.org"]
[[account]]
address = "info-*@example.org"
[[alias]]
address = "shop%@example.org"
targets = ["admin@example.org"]
`
	r := covey(t, "", "apply", f.write("setup.toml", invalid), "--dry-run", "--data", f.data)
	wantText(t, r.err, "nobody@example.org is not an account", "info-*@example.org looks like", "shop%@example.org looks like")
}
