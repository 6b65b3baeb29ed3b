package node

import (
	"encoding/base64"
	"errors"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func TestMigratingAccountDefersEverything(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	call(t, n, ops.AliasAdd, admin.Alias{Address: "all@example.org", Targets: []string{"bob@example.org", "alice@example.org"}})
	session, b, late := imap(t, n, "imap"), browse(t, n, "http"), dial(t, n, "smtp")
	b.logIn("alice@example.org", "secret")
	late.say("EHLO client.example.net", "250 ", "MAIL FROM:<carol@example.net>", "250", "RCPT TO:<alice@example.org>", "250", "DATA", "354")

	call(t, n, ops.UserSet, admin.UserRequest{Address: "alice@example.org", Migrating: new(true)})
	late.say("Subject: late\r\n\r\nbody\r\n.", "451 4.2.1")
	for service, hello := range map[string]string{"smtp": "EHLO", "lmtp": "LHLO"} {
		dial(t, n, service).say(hello+" client.example.net", "250 ", "MAIL FROM:<carol@example.net>", "250",
			"RCPT TO:<alice+x@example.org>", "451 4.2.1", "RCPT TO:<all@example.org>", "250", "RCPT TO:<bob@example.org>", "250")
	}
	plain := func(user string) string {
		return "AUTH PLAIN " + base64.StdEncoding.EncodeToString([]byte("\x00"+user+"@example.org\x00secret"))
	}
	dial(t, n, "submission").say("EHLO client.example.net", "250 ", plain("alice"), "454", plain("bob"), "235",
		"MAIL FROM:<bob@example.org>", "250", "RCPT TO:<alice@example.org>", "250")
	dial(t, n, "imap").say("a1 LOGIN alice@example.org secret", "a1 NO [UNAVAILABLE]")
	dial(t, n, "pop3").say("USER alice@example.org", "+OK", "PASS secret", "-ERR [SYS/TEMP]")
	_ = session.Write("a3 NOOP") // the node may have closed the connection already
	session.expect("* BYE")

	call(t, n, ops.UserSet, admin.UserRequest{Address: "alice@example.org", Migrating: new(false)})
	b.get("/").expect(t, "Log in")
	send(t, n, "after")
	pop(t, n).say("STAT", "+OK 1 ")
}

func TestRemovedAccountIsKept(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	send(t, n, "one")
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	removed := call(t, n, ops.UserRemove, admin.Name{Name: "alice@example.org"})
	dial(t, n, "smtp").say("EHLO client.example.net", "250 ", "MAIL FROM:<carol@example.net>", "250", "RCPT TO:<alice@example.org>", "550 5.1.1")

	var dumped []directory.DumpedAccount
	secrets := 0
	client := admin.NewClient(n.cfg.Node.Data)
	defer client.Close()
	err := client.DumpDirectory(t.Context(), func(d *directory.Dump) error {
		if dumped = append(dumped, d.Accounts...); d.Head != nil {
			secrets = len(d.Head.Secrets)
		}
		return nil
	})
	if err != nil || len(dumped) != 2 || dumped[0].Removed.IsZero() || secrets != 1 {
		t.Fatalf("dump: %+v, %d secrets, %v", dumped, secrets, err)
	}

	a := call(t, n, ops.UserRevive, admin.ReviveRequest{ID: removed.ID})
	b.get("/").expect(t, "Log in")
	pop(t, n).say("STAT", "+OK 1 ", "QUIT", "+OK")

	call(t, n, ops.UserRename, admin.RenameRequest{Address: "alice@example.org", To: "ann@example.org"})
	send(t, n, "two")
	dial(t, n, "pop3").say("USER ann@example.org", "+OK", "PASS secret", "+OK", "STAT", "+OK 2 ", "QUIT", "+OK")

	call(t, n, ops.UserRemove, admin.Name{Name: "ann@example.org"})
	call(t, n, ops.UserPurge, admin.Name{Name: "ann@example.org"})
	if _, err := try(t, n, ops.UserRevive, admin.ReviveRequest{ID: a.ID}); !errors.Is(err, covey.NotFound) {
		t.Errorf("revive after a purge: %v", err)
	}
	call(t, n, ops.AliasRemove, admin.Name{Name: "alice@example.org"})
	call(t, n, ops.RestoreAccount, admin.RestoreAccountRequest{Account: dumped[0]})
	pop(t, n).say("STAT", "+OK 0 ")
}
