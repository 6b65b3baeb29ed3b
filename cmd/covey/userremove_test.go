package main

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func TestRemovalFromAliasKeepsConcurrentMember(t *testing.T) {
	t.Parallel()
	setenv(t, "COVEY_NODE_DATA", serve(t))
	ok(t, "", "domain", "add", "example.org")
	ok(t, "secret\n", "user", "add", "ann@example.org")
	ok(t, "", "alias", "add", "info@example.org", "ann@example.org", "old@example.net")
	c := userRemoveCmd{Address: "ann@example.org"}
	c.Data = environOf(t).get("COVEY_NODE_DATA")
	before, err := call(t.Context(), c.dataFlags, ops.AliasesTo, admin.Name{Name: c.Address})
	if err != nil {
		t.Fatal(err)
	}
	ok(t, "", "alias", "members", "add", "info@example.org", "new@example.net")
	if err := c.removeFromAlias(t.Context(), stdio{}, before[0]); err != nil {
		t.Fatal(err)
	}
	if got := decoded[[]admin.Alias](t, "", "alias", "list")[0].Targets; strings.Join(got, " ") != "old@example.net new@example.net" {
		t.Errorf("the alias has the targets %v", got)
	}
}

func TestAccountLifecycle(t *testing.T) {
	t.Parallel()
	setenv(t, "COVEY_NODE_DATA", serve(t))
	has := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	load := func(name string) string {
		return ok(t, "name,email,hash\n"+name+",ann@example.org,{SSHA}pP1KoEialoLMQf9SXknTaNdMYFkSDL0K\n", "user", "import", "-")
	}
	ok(t, "", "domain", "add", "example.org")
	has(load("Ann Müller"), "1 name stored")
	load("Someone Else")
	has(ok(t, "", "user", "rename", "ann@example.org", "anna@example.org"), "renamed to anna@example.org")
	has(ok(t, "", "user", "show", "anna@example.org"), "Ann Müller")
	ok(t, "", "user", "rename", "anna@example.org", "ann@example.org")

	ok(t, "", "user", "set", "ann@example.org", "--migrating")
	has(ok(t, "", "user", "show", "ann@example.org"), "--no-migrating")
	has(ok(t, "", "status"), "1 account migrating")
	ok(t, "", "user", "set", "ann@example.org", "--no-migrating")
	if s := decoded[admin.Status](t, "", "status"); s.Migrating != nil {
		t.Errorf("still migrating: %+v", s.Migrating)
	}

	has(ok(t, "", "cluster", "set"), "7d")
	has(covey(t, "", "cluster", "set", "--keep-deleted", "30").err, "as in 30d")
	has(ok(t, "", "user", "remove", "ann@example.org", "--with-aliases"), "covey undelete ann@example.org")
	has(fails(t, "", "user", "remove", "ann@example.org"), "already been removed")
	load("Second Owner")
	ok(t, "", "user", "remove", "id:2")
	has(ok(t, "", "user", "list", "--removed", "example.org"), "ann@example.org  id:2")
	has(fails(t, "", "user", "remove", "--purge", "ann@example.org"), "2 removed accounts")
	has(ok(t, "", "user", "remove", "--purge", "id:1"), "purged")
	load("Third Owner")
	says(t, "--purge id:2", "user", "remove", "--purge", "ann@example.org")
	if list := decoded[[]admin.Account](t, "", "user", "list", "--removed"); len(list) != 1 || list[0].ID != 2 {
		t.Errorf("removed accounts: %+v", list)
	}
	has(ok(t, "", "cluster", "set", "--keep-deleted", "0"), "off")
	load("Fourth Owner")
	if r := covey(t, "", "user", "remove", "ann@example.org"); r.out != "account ann@example.org removed\n" || !strings.Contains(r.err, "deleted permanently") {
		t.Errorf("without a grace period: %+v", r)
	}
	has(covey(t, "", "undelete", "nobody@example.org").err, "undelete is off")
}
