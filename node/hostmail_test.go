package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/node/admin"
)

func withHostMail(t *testing.T) (*Node, Config) {
	cfg := config(t.TempDir())
	cfg.Node.Drop = filepath.Join(t.TempDir(), "drop")
	n := withUsers(t, cfg)
	if _, err := os.Stat(cfg.Node.Drop); err == nil {
		t.Error("the directory was created before host mail was enabled")
	}
	call(t, n, ops.HostMailEnable, admin.Name{Name: "host@example.org"})
	return n, cfg
}

func dropMessage(t *testing.T, dir string, to ...string) string {
	e := drop.Envelope{Sender: "bob@example.org"}
	for _, address := range to {
		e.Recipients = append(e.Recipients, drop.Recipient{Address: address})
	}
	id, err := drop.Write(dir, e, strings.NewReader("From: Bob <bob@example.org>\r\nMessage-ID: <1@a>\r\n\r\nhi\r\n"), 1000)
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, id+drop.MessageSuffix)
}

func waitForFiles(t *testing.T, dir, pattern string, want int) {
	t.Helper()
	waitFor(t, "files named "+pattern, func() bool {
		names, _ := filepath.Glob(filepath.Join(dir, pattern))
		return len(names) == want
	})
}

func TestHostMailReachesRecipientsOrPostmaster(t *testing.T) {
	t.Parallel()
	n, cfg := withHostMail(t)
	dir := cfg.Node.Drop
	dropMessage(t, dir, "root")
	dropMessage(t, dir, "root")
	waitForFiles(t, dir, "*.*", 0)
	dropMessage(t, dir, "nobody@example.org", "not an address", "bob@localhost")
	waitForFiles(t, dir, "*.*", 0)
	bob := call(t, n, ops.UserShow, admin.Name{Name: "bob@example.org"}).Messages
	if alice := messages(t, n); alice != 3 || bob != 1 {
		t.Errorf("the postmaster has %d messages and bob %d, want 3 and 1", alice, bob)
	}
	imap(t, n, "imap").say(`a SEARCH FROM "Bob" FROM "host@example.org" HEADER Return-Path "host@"`, "* SEARCH 1 2")
	imap(t, n, "imap").say(`b SEARCH BODY "5.1.1" BODY "5.1.3"`, "* SEARCH 3")

	if _, err := try(t, n, ops.HostMailEnable, admin.Name{Name: "bob@example.org"}); !errors.Is(err, covey.Exists) {
		t.Errorf("with a person's account: %v", err)
	}
	if _, err := try(t, n, ops.HostMailEnable, admin.Name{Name: "Postmaster@example.org"}); err == nil || !strings.Contains(err.Error(), "choose a new address") {
		t.Errorf("with the postmaster: %v", err)
	}
	call(t, n, ops.HostMailDisable, admin.Empty{})
	if _, err := drop.ReadSettings(dir); !errors.Is(err, drop.ErrDisabled) {
		t.Errorf("after disabling: %v", err)
	}
}

func TestHostMailSetsInvalidFilesAside(t *testing.T) {
	t.Parallel()
	n, cfg := withHostMail(t)
	dir := cfg.Node.Drop
	err := errors.Join(
		os.Symlink(dropMessage(t, t.TempDir(), "alice"), dir+"/1.msg"),
		os.Link(dropMessage(t, t.TempDir(), "alice"), dir+"/2.msg"),
		os.Rename(dropMessage(t, t.TempDir(), "alice"), dir+"/3\nFrom: x.msg"),
		syscall.Mkfifo(dir+"/4.msg", 0o666),
		os.Mkdir(dir+"/5.msg", 0o777),
		os.WriteFile(dir+"/6.msg", nil, 0o666))
	if err != nil {
		t.Fatal(err)
	}
	dropMessage(t, dir, "alice")
	waitForFiles(t, dir, "*.msg", 0)
	waitForFiles(t, dir, "*.bad", 6)
	if got := messages(t, n); got != 1 {
		t.Errorf("%d messages, want 1", got)
	}
}

// The file stays after bob's copy is stored, because the postmaster rejects the bounce.
func TestHostMailIsSentOnceAcrossRestarts(t *testing.T) {
	t.Parallel()
	n, cfg := withHostMail(t)
	call(t, n, ops.AliasAdd, admin.Alias{Address: "postmaster@example.org", Targets: []string{"alice@example.org"}, MembersOnly: new(true)})
	path := dropMessage(t, cfg.Node.Drop, "bob", "nobody@example.org")
	waitForFiles(t, cfg.Node.Drop, "*.deferred", 1)
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	// A crash before the rename would have left the file under its first name.
	deferred, _ := filepath.Glob(cfg.Node.Drop + "/*.deferred")
	if err := os.Rename(deferred[0], path); err != nil {
		t.Fatal(err)
	}
	n = run(t, cfg)
	waitFor(t, "the backlog in the status", func() bool {
		return strings.Contains(strings.Join(call(t, n, ops.NodeStatus, admin.Empty{}).Problems, "\n"), "messages waiting in")
	})
	call(t, n, ops.AliasRemove, admin.Name{Name: "postmaster@example.org"})
	waitForFiles(t, cfg.Node.Drop, "*.*", 0)
	bob := call(t, n, ops.UserShow, admin.Name{Name: "bob@example.org"}).Messages
	if alice := messages(t, n); alice != 1 || bob != 1 {
		t.Errorf("the postmaster has %d messages and bob %d, want 1 each", alice, bob)
	}
}
