package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	core "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A mailRig changes the mail of a running node directly.
type mailRig struct {
	t    *testing.T
	data string
	mail *transfer.Client
	from []string // the flags that select the backup
}

func newMailRig(t *testing.T, data string, users ...string) *mailRig {
	client := admin.NewClient(data)
	t.Cleanup(func() { client.Close() })
	r := &mailRig{t: t, data: data, mail: transfer.NewClient(client.Transfer)}
	if len(users) > 0 {
		r.run("domain", "add", "example.org")
	}
	for _, name := range users {
		r.run("user", "add", name+"@example.org", "--hash", cheapHash)
	}
	return r
}

func (r *mailRig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// run runs a command that must succeed, and returns everything that it prints.
func (r *mailRig) run(args ...string) string {
	r.t.Helper()
	res := covey(r.t, "", append(args, "--data", r.data)...)
	if res.code != 0 {
		r.t.Fatalf("covey %s: %s%s", strings.Join(args, " "), res.out, res.err)
	}
	return res.out + res.err
}

func (r *mailRig) backup() {
	files := r.t.TempDir()
	r.from = []string{"restore", "--from", filepath.Join(files, "backup"), "--key-file", filepath.Join(files, "key")}
	r.run("backup", "run", "--to", r.from[2], "--key-file", r.from[4])
}

func (r *mailRig) restore(args ...string) string {
	r.t.Helper()
	return r.run(slices.Concat(r.from, args)...)
}

func (r *mailRig) account(name string) transfer.Account {
	u := decoded[admin.User](r.t, "", "user", "show", name+"@example.org", "--data", r.data)
	return transfer.Account{ID: u.ID, Shard: u.Shard}
}

func (r *mailRig) apply(a transfer.Account, cmd storage.Command) *storage.Result {
	r.t.Helper()
	results, err := r.mail.Apply(r.t.Context(), a.Shard, cmd)
	r.check(err)
	r.check(results[0].Err)
	return results[0]
}

func (r *mailRig) upload(a transfer.Account, subject string) transfer.Upload {
	up, err := r.mail.Upload(r.t.Context(), a.Shard, strings.NewReader("Subject: "+subject+"\r\n\r\nHello.\r\n"))
	r.check(err)
	return up
}

// add appends messages without a Message-ID to INBOX, and returns that mailbox.
func (r *mailRig) add(a transfer.Account, subjects ...string) (box core.MailboxID) {
	for _, subject := range subjects {
		up := r.upload(a, subject)
		box = r.apply(a, storage.Append{Account: a.ID, Mailbox: "INBOX", Time: time.Now(), Date: time.Now(), Summary: up.Summary, Heading: up.Heading, Body: up.Body}).Mailbox.ID
	}
	return box
}

func (r *mailRig) move(name string) {
	r.run("user", "move", name+"@example.org", "--shard", fmt.Sprint(3-int(r.account(name).Shard)))
}

func (r *mailRig) wantFolders(name, want string) {
	r.t.Helper()
	listing, err := r.mail.Folders(r.t.Context(), r.account(name))
	r.check(err)
	var got []string
	for _, f := range listing.Folders {
		if f.ID != 0 {
			got = append(got, fmt.Sprintf("%s:%d", f.Name, f.Messages))
		}
	}
	if strings.Join(got, " ") != want {
		r.t.Errorf("%s has %v, want %s", name, got, want)
	}
}

func uidRange(first, last core.UID) []storage.UIDRange {
	return []storage.UIDRange{{First: first, Last: last}}
}

func TestUndeleteIntoCopiesEachMessageOnce(t *testing.T) {
	t.Parallel()
	r := newMailRig(t, serve(t), "a", "arch")
	into := func() string {
		r.run("user", "remove", "a@example.org", "--yes")
		defer r.run("undelete", "a@example.org")
		return r.run("undelete", "a@example.org", "--into", "arch@example.org")
	}
	r.add(r.account("a"), "twin", "twin", "m1", "m2", "m3", "m4", "m5", "m6")
	wantText(t, into(), "copied 8 messages")
	arch := r.account("arch")
	r.apply(arch, storage.CreateMailbox{Account: arch.ID, Name: "Kept", Time: time.Now()})
	r.apply(arch, storage.Copy{Account: arch.ID, Mailbox: r.add(arch, "own"), UIDs: uidRange(1, 3), To: "Kept", Move: true, Time: time.Now()})
	r.move("a")
	r.add(r.account("a"), "twin", "n1", "n2")
	wantText(t, into(), "copied 3 messages", "skipped 8 messages")
	r.move("arch")
	r.backup()
	wantText(t, r.restore("--account", "a@example.org", "--into", "arch@example.org"), "restored 0 messages")
	wantText(t, into(), "copied 0 messages")
	r.wantFolders("arch", "INBOX:9 Kept:3")
}

func TestRestoreAndUndeleteLeaveOneCopy(t *testing.T) {
	t.Parallel()
	r := newMailRig(t, serve(t), "a")
	a := r.account("a")
	inbox, keep := r.add(a, "trashed", "twin", "twin", "twin"), storage.Retention{Time: time.Now()}
	r.backup()
	trash := r.apply(a, storage.Copy{Account: a.ID, Mailbox: inbox, UIDs: uidRange(1, 1), To: "Trash", Move: true, Time: time.Now()}).Mailbox.ID
	r.apply(a, storage.Expunge{Account: a.ID, Mailbox: trash, UIDs: uidRange(1, 1), Retain: keep})
	r.apply(a, storage.Expunge{Account: a.ID, Mailbox: r.add(a, "twin"), UIDs: uidRange(3, 5), Retain: keep})
	wantText(t, r.restore("--account", "a@example.org"), "restored 3 messages")
	r.move("a")
	wantText(t, r.run("undelete", "a@example.org"), "recovered 1 message")
	wantText(t, r.restore("--account", "a@example.org"), "restored 0 messages")
	r.wantFolders("a", "INBOX:5 Trash:0")

	a = r.account("a")
	inbox = r.add(a, "copied")
	r.apply(a, storage.CreateMailbox{Account: a.ID, Name: "Work", Time: time.Now()})
	for range 2 {
		r.apply(a, storage.Copy{Account: a.ID, Mailbox: inbox, UIDs: uidRange(2, 2), To: "Work", Time: time.Now()})
	}
	r.apply(a, storage.DeleteMailbox{Account: a.ID, Name: "Work", Retain: keep})
	wantText(t, r.run("undelete", "a@example.org"), "recovered 2 messages")
}

// A recovered cluster may be unable to give an account its ID again.
func TestRestoreFindsAnAccountUnderItsNewID(t *testing.T) {
	t.Parallel()
	old, r := newMailRig(t, serve(t), "a", "b"), newMailRig(t, serve(t))
	old.add(old.account("a"), "one", "two")
	old.add(old.account("b"), "other")
	old.backup()
	r.from = old.from
	r.run("domain", "add", "example.org")
	squatter := directory.DumpedAccount{ID: 1, Address: directory.DumpedAddress{Local: "x", Domain: "example.org"}, Created: time.Now().Add(-time.Hour)}
	_, err := call(t.Context(), dataFlags{Data: r.data}, ops.RestoreAccount, admin.RestoreAccountRequest{Account: squatter})
	r.check(err)

	wantText(t, r.restore("--account", "a@example.org", "--folder", "INBOX", "--message", "1"), "restored the account", "restored 1 message")
	r.run("user", "remove", "x@example.org", "--purge", "--yes")
	wantText(t, r.restore("--account", "a@example.org"), "restored 1 message", "1 already there")
	// It now has b's ID, and most likely b's creation time too.
	wantText(t, r.restore("--account", "b@example.org"), "restored the account b@example.org")
	r.run("user", "rename", "a@example.org", "c@example.org")
	for _, name := range []string{"a@example.org", "c@example.org", "id:1"} {
		wantText(t, r.restore("--account", name), "into c@example.org; 2 already there")
	}
	r.wantFolders("c", "INBOX:2")
}

// All accounts of one import have the same creation time.
func TestRestoreTellsApartAccountsOfTheSameAge(t *testing.T) {
	t.Parallel()
	r, created := newMailRig(t, serve(t)), time.Now().Add(-time.Hour)
	r.run("domain", "add", "example.org")
	for i, name := range []string{"a", "b"} {
		a := directory.DumpedAccount{ID: core.AccountID(i + 1), Address: directory.DumpedAddress{Local: name, Domain: "example.org"}, Created: created}
		_, err := call(t.Context(), dataFlags{Data: r.data}, ops.RestoreAccount, admin.RestoreAccountRequest{Account: a})
		r.check(err)
	}
	r.add(r.account("a"), "private")
	r.backup()
	r.run("user", "remove", "a@example.org", "--purge", "--yes")
	r.run("user", "rename", "b@example.org", "a@example.org")
	wantText(t, fails(t, "", slices.Concat(r.from, []string{"--data", r.data, "--account", "id:1"})...), "previous owner")
	wantText(t, r.restore("--account", "id:1", "--into", "c@example.org"), "restored the account", "restored 1 message")
	r.wantFolders("c", "INBOX:1")
}

// send queues an outbound message and returns its delivery ID.
func (r *mailRig) send(a transfer.Account, local string) string {
	id, err := r.mail.NewDeliveryID(r.t.Context(), a.Shard)
	r.check(err)
	up := r.upload(a, local)
	r.apply(a, storage.Deliver{ID: id, Time: time.Now(), Sender: "a@example.org", Summary: up.Summary, Body: up.Body, Outgoing: &storage.Outgoing{
		Envelope: storage.Envelope{Account: a.ID, Expires: time.Now().Add(time.Hour)}, Recipients: []storage.Addressee{{Address: local + "@remote.example", Domain: "remote.example"}},
	}})
	return id.String()
}

func (r *mailRig) wantQueue(want string) {
	r.t.Helper()
	var got []string
	for _, m := range decoded[queueListing](r.t, "", "queue", "list", "--data", r.data).Outgoing {
		local, _, _ := strings.Cut(m.Recipients[0].Address, "@")
		got = append(got, local+":"+m.Recipients[0].State)
	}
	if slices.Sort(got); strings.Join(got, " ") != want {
		r.t.Errorf("the queue has %v, want %s", got, want)
	}
}

func TestHoldsAndSettingsSurviveARestore(t *testing.T) {
	t.Parallel()
	old := newMailRig(t, serve(t), "a")
	old.send(old.account("a"), "plain")
	stopped := old.send(old.account("a"), "stopped")
	old.run("queue", "hold", stopped)
	old.backup()

	r := old.restoredCluster()
	if got, want := r.run("cluster", "set", "--json"), old.run("cluster", "set", "--json"); got != want {
		t.Errorf("settings after the restore:\n%s\nwant:\n%s", got, want)
	}
	wantText(t, r.run("queue", "list"), "held before the backup")
	r.run("queue", "hold", r.send(r.account("a"), "suspect"))
	wantText(t, r.run("queue", "release", "--all"), "still on hold: 2 messages")
	r.wantQueue("plain:waiting stopped:held suspect:held")
	r.run("queue", "release", "--all")
	r.wantQueue("plain:waiting stopped:held suspect:waiting")
	r.run("queue", "release", stopped)
	r.wantQueue("plain:waiting stopped:waiting suspect:waiting")

	old.run("queue", "remove", "--all", "--no-report", "--yes")
	wantText(t, old.restore("--account", "a@example.org"), "restored 2 outbound messages")
	old.move("a")
	old.restore("--account", "a@example.org")
	old.wantQueue("plain:held stopped:held")
	old.run("queue", "release", "--all")
	old.wantQueue("plain:waiting stopped:held")
}

// The console and the API restore through the node, which must not queue mail without saying so.
func TestRestoreByTheNodeReportsOutboundMail(t *testing.T) {
	t.Parallel()
	r, files := newMailRig(t, serve(t), "a"), t.TempDir()
	r.send(r.account("a"), "plain")
	r.run("backup", "set", "--to", filepath.Join(files, "backup"), "--key-file", filepath.Join(files, "key"), "--pause")
	run := decoded[backupRun](t, "", "backup", "run", "--data", r.data)
	r.run("queue", "remove", "--all", "--no-report", "--yes")
	res, err := call(t.Context(), dataFlags{Data: r.data}, ops.BackupRestore, admin.BackupRestoreRequest{Address: "a@example.org", Run: run.ID})
	if err != nil || res.Outbound != 1 {
		t.Errorf("got %+v, %v; want 1 outbound message", res, err)
	}
	r.wantQueue("plain:held")
}
