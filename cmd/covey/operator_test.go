package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/node/admin"
)

// says runs a command line that succeeds and has something to say besides.
func says(t *testing.T, want string, args ...string) string {
	t.Helper()
	r := covey(t, "secret\n", args...)
	if r.code != 0 || !strings.Contains(r.err, want) {
		t.Errorf("covey %s: status %d, %q; want 0 and %q", strings.Join(args, " "), r.code, r.err, want)
	}
	return r.out
}

func TestAliasesOfAnAccount(t *testing.T) {
	t.Parallel()
	dir := serve(t)
	setenv(t, "COVEY_NODE_DATA", dir)
	ok(t, "", "domain", "add", "example.org")
	for _, name := range []string{"ann", "bea", "kai"} {
		ok(t, "secret\n", "user", "add", name+"@example.org")
	}
	ok(t, "", "alias", "add", "info@example.org", "ann@example.org,bea@example.org,", "kai@example.org")
	ok(t, "", "alias", "add", "sales@example.org", "bea@example.org")
	if got := fails(t, "", "alias", "add", "*@example.org", "ann@example.org"); !strings.Contains(got, "as @example.org") {
		t.Errorf("catch-all with a star: %q", got)
	}
	if got := says(t, "is an alias, not an account", "user", "show", "sales@example.org"); !strings.Contains(got, "sales@example.org  bea@example.org") {
		t.Errorf("user show of an alias: %q", got)
	}
	says(t, "alias info@example.org still points to the removed account kai@example.org", "user", "remove", "kai@example.org")
	list := decoded[[]admin.Alias](t, "", "alias", "list", "inf")
	want := []admin.Alias{{Address: "info@example.org", Targets: []string{"ann@example.org", "bea@example.org", "kai@example.org"}, Missing: []string{"kai@example.org"}}}
	if d := cmp.Diff(want, list); d != "" {
		t.Errorf("alias list of a prefix (-want +got):\n%s", d)
	}
	if got := ok(t, "", "alias", "list"); !strings.Contains(got, "kai@example.org (missing)") {
		t.Errorf("alias list does not mark who is gone: %s", got)
	}
	ok(t, "", "user", "remove", "bea@example.org", "--with-aliases")
	list = decoded[[]admin.Alias](t, "", "alias", "list")
	want[0].Targets = []string{"ann@example.org", "kai@example.org"} // kai can still be recovered
	if d := cmp.Diff(want, list); d != "" {
		t.Errorf("aliases at the end (-want +got):\n%s", d)
	}
}

func TestWhatOperatorsAskFirst(t *testing.T) {
	t.Parallel()
	dir := serve(t)
	setenv(t, "COVEY_NODE_DATA", dir)
	if got := fails(t, "", "domain", "remove", "example.org"); strings.Contains(got, "add") {
		t.Errorf("domain remove of what is not there: %q", got)
	}
	ok(t, "", "domain", "add", "example.org")
	ok(t, "secret\n", "user", "add", "ann@example.org", "--quota", "-1")
	says(t, "5 bytes is too small for most mail", "user", "set", "ann@example.org", "--quota", "5")
	if got := fails(t, "", "passwd", "nobody@example.org"); !strings.Contains(got, "unknown account nobody@example.org") {
		t.Errorf("passwd of nobody: %q", got)
	}
	if got := says(t, "each shard has 1 replica until", "cluster", "set", "--replicas", "3", "--rebuild-after", "1200"); !strings.Contains(got, "20m0s") {
		t.Errorf("cluster set: %q", got)
	}
	says(t, "whenever a node is down for 5s", "cluster", "set", "--rebuild-after", "5")
	nodes := decoded[[]admin.Peer](t, "", "node", "list")
	if len(nodes) != 1 || nodes[0].Hostname != "mail.example.org" {
		t.Fatalf("node list: %+v", nodes)
	}
	for _, name := range []string{nodes[0].Node, nodes[0].Node[:5], "mail", "MAIL.example.org"} {
		ok(t, "", "node", "drain", "--undo", name)
	}
	for _, name := range []string{"", "xyz", "example.org"} {
		if got := fails(t, "", "node", "drain", "--undo", name); !strings.Contains(got, "covey node list") {
			t.Errorf("node %q: %q", name, got)
		}
	}
	if got := ok(t, "", "--version"); got != ok(t, "", "version") {
		t.Errorf("--version: %q", got)
	}
}

func TestWhatIsKnownOfAUser(t *testing.T) {
	t.Parallel()
	dir := serve(t)
	setenv(t, "COVEY_NODE_DATA", dir)
	ok(t, "", "domain", "add", "example.org")
	ok(t, "secret\n", "user", "add", "ann@example.org")
	ok(t, "", "user", "set", "ann@example.org", "--name", "Ann Övik", "--phone", "+358 1", "--address", "Street 1, Town", "--field", "room=7; left", "--field", "a=b=c")
	if got := ok(t, "", "user", "show", "ann@example.org"); !strings.HasSuffix(got, "\n\nname     Ann Övik\naddress  Street 1, Town\nphone    +358 1\na        b=c\nroom     7; left\n") {
		t.Errorf("user show:\n%s", got)
	}
	ok(t, "", "user", "set", "ann@example.org", "--phone", "", "--field", "a=")
	want := map[string]string{"name": "Ann Övik", "address": "Street 1, Town", "room": "7; left"}
	if d := cmp.Diff(want, decoded[admin.User](t, "", "user", "show", "ann@example.org").Info); d != "" {
		t.Errorf("user show --json (-want +got):\n%s", d)
	}
	if got := misused(t, "user", "set", "ann@example.org", "--field", "room"); !strings.Contains(got, "expected KEY=VALUE") {
		t.Errorf("a field without a value: %q", got)
	}
	if got := fails(t, "", "user", "set", "ann@example.org", "--address", "two\nlines"); !strings.Contains(got, "a single line") {
		t.Errorf("an address on two lines: %q", got)
	}
	if list := decoded[[]admin.User](t, "", "user", "list"); len(list) != 1 || list[0].Info != nil || list[0].Origin != "" {
		t.Errorf("user list: %+v", list)
	}
}

func TestDryRun(t *testing.T) {
	t.Parallel()
	const list = "E-Mail;Passwort;Name\nann@example.org;full moon;Ann\nkai@example.org;" + hash + ";Kai\n"
	want := "LINE  ADDRESS          PASSWORD           QUOTA    NAME\n2     ann@example.org  9 characters       default  Ann\n3     kai@example.org  hash SHA512-CRYPT  default  Kai\n"
	if got := ok(t, list, "user", "import", "-", "--dry-run"); got != want {
		t.Errorf("got %q", got)
	}
	if r := covey(t, "ann@example.org x Ann\n", "user", "import", "-", "--dry-run"); r.code != 1 || !strings.Contains(r.err, "--columns address,password,-") {
		t.Errorf("two ways: %+v", r)
	}
	if r := covey(t, list+"kai;x;Kai\n", "user", "import", "-", "--dry-run", "--json"); r.code != 1 || !strings.Contains(r.out, `"line 4: `) {
		t.Errorf("a bad line: %+v", r)
	}
}
