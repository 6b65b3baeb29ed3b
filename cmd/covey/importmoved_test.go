package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestCatchUpPassSkipsMovedAccounts(t *testing.T) {
	t.Parallel()
	const alice, bob = "alice@example.org", "bob@example.org"
	data := "--data=" + serve(t)
	file := filepath.Join(t.TempDir(), "inbox")
	if err := os.WriteFile(file, []byte("From a@example.org Thu Jan  1 00:00:01 2015\nSubject: 1\n\ntext\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ok(t, "", "domain", "add", "example.org", data)
	ok(t, alice+" {PLAIN}long-password\n"+bob+" {PLAIN}long-password\n", "user", "import", "-", data)
	pass := func(aliceClosed bool, args ...string) string {
		t.Helper()
		list := fmt.Sprintf("%s %s\n%s %[2]s\n", alice, file, bob)
		r := covey(t, list, append([]string{"import", "mbox", data}, args...)...)
		u := decoded[admin.User](t, "", "user", "show", alice, data, "--json")
		if r.code != 0 || u.Migrating != aliceClosed {
			t.Fatalf("after %q, migrating is %v: %+v", args, u.Migrating, r)
		}
		return r.out
	}
	pass(true, "--list=-", "--more")
	pass(false, alice, file)
	wantText(t, pass(false, "--list=-", "--more"), alice+": skipped", bob+": 1 found", "1 account already moved", "name it instead of --list, without --more")
	wantText(t, pass(false, "--list=-", "--more", "--dry-run"), alice+": skipped")
	wantText(t, pass(false, "--list=-", "--more", "--json"), `"alreadyMoved": true`, `"alreadyMoved": 1`)
	wantText(t, ok(t, "", "status", data), "Healthy")

	pass(true, alice, file, "--more")
	wantText(t, ok(t, "", "status", data), "NEEDS ATTENTION", "no import is running ("+alice+")")
	wantText(t, pass(true, "--list=-", "--more"), alice+": 1 found")
	pass(false, "--list=-")
	wantText(t, pass(false, "--list=-"), alice+": 1 found")
	wantText(t, ok(t, "", "status", data), "Healthy")
}
