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
