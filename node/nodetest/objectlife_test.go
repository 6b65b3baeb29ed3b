package nodetest

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/collection/objecttest"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// storedObjects is valid until the account moves.
func storedObjects(t *testing.T, n *Node, user string) objecttest.Account {
	t.Helper()
	client := admin.NewClient(n.Config.Node.Data)
	t.Cleanup(func() { client.Close() })
	a := MustRun(t, n, ops.FindAccount, admin.Name{Name: user}).Current
	objects := transfer.Objects{Client: transfer.NewClient(client.Transfer), Account: transfer.Account{ID: a.ID, Shard: a.Shard}}
	objects.Retain.Time = time.Now() // as in a user's session
	return objecttest.Open(t, objects)
}

func TestRejoinMergesObjects(t *testing.T) {
	beside(t)
	simtime.Test(t, func(t *testing.T) {
		p, u := newSplitPair(t, nil), Users()
		old := storedObjects(t, p.old, u[0])
		old.Set("work/ours=1", "work/theirs=1", "work/both=1", "work/deleted=1", "work/kept=1", "work/again=1", "work/purged=1")
		old.Remove("work/again")
		p.split()
		sendToAll(p.old, "alone")
		old.Set("work/ours=old", "work/both=old", "work/deleted=old", "work/again=old", "trip/new=old", "contacts/new=old", "contacts/brief=old")
		old.Remove("work/kept", "contacts/brief")
		storedObjects(t, p.old, u[1]).Set("contacts/unowned=old")
		storedObjects(t, p.old, u[2]).Set("contacts/moved=old")

		p.takeOver()
		current := storedObjects(t, p.survivor, u[0])
		current.Remove("work/purged")
		MustRun(t, p.survivor, ops.DeletedPurge, admin.DeletedRequest{Name: u[0]})
		current.Set("work/theirs=2", "work/both=2")
		current.Remove("work/deleted")
		MustRun(t, p.survivor, ops.UserPurge, admin.Name{Name: u[1]})
		p.moveAway(p.survivor, u[2])

		r := p.rejoin()
		want := []string{"work/ours=old", "work/theirs=2", "work/both=2", "work/kept=1", "work/again=old", "trip/new=old"}
		current.Expect(append(want, "contacts/new=old")...)
		storedObjects(t, p.survivor, u[2]).Expect("contacts/moved=old")
		p.expect(u[0], "INBOX", "before", "alone")
		deletion := admin.UnmergedChange{Address: u[0], Subject: "deletion of events or contacts"}
		if r.Objects != 6 || len(r.Unowned) != 1 || r.Unowned[0].Objects != 1 || !slices.Contains(r.Changes, deletion) {
			t.Errorf("report: %+v", r)
		}
		var saved []string
		for _, s := range r.SavedObjects {
			files, _ := filepath.Glob(filepath.Join(s.Dir, "*"))
			for _, path := range files {
				data, err := os.ReadFile(path)
				if err != nil || !bytes.HasPrefix(data, []byte("BEGIN:")) || !bytes.Contains(data, []byte(":old\r\n")) {
					t.Errorf("%s has %q, %v", path, data, err)
				}
				saved = append(saved, string(s.Reason)+filepath.Ext(path))
			}
		}
		if !slices.Equal(saved, []string{"deleted.vcf", "conflicting.ics", "conflicting.ics"}) {
			t.Errorf("saved %q", saved)
		}

		current.Remove("contacts/new")
		MustRun(t, p.survivor, ops.DeletedPurge, admin.DeletedRequest{Name: u[0]})
		p.rejoin()
		current.Expect(want...)
	})
}

func TestObjectsSurviveMoveRemovalAndDeletion(t *testing.T) {
	t.Parallel()
	n, user := Started(t, 1, Options{Shards: 2, Replicas: 1}).Nodes()[0], Users()[0]
	all := []string{"work/a=1", "contacts/b=1", "contacts/c=1"}
	objects := storedObjects(t, n, user)
	objects.Set(all...)
	objects.Remove("work", "contacts/b")
	MustRun(t, n, ops.UserMove, admin.MoveRequest{Address: user, Shard: 3 - n.Shard(user)})
	objects = storedObjects(t, n, user)

	var kinds []string
	for req, more := (admin.DeletedRequest{Name: user}), true; more; more = req.After != 0 {
		page := MustRun(t, n, ops.DeletedList, req)
		for _, item := range page.Items {
			kinds = append(kinds, item.Kind)
		}
		req.After = page.Next
	}
	if !slices.Equal(kinds, []string{"calendar", "event", "contact"}) {
		t.Errorf("the deleted items are %q", kinds)
	}
	want := admin.DeletedTotal{Objects: 3}
	if list := MustRun(t, n, ops.DeletedAccounts, admin.DeletedAccountsRequest{}); len(list) != 1 || list[0].DeletedTotal != want || list[0].ObjectBytes == 0 {
		t.Errorf("accounts with deleted items: %+v", list)
	}

	for _, r := range []admin.UndeleteRequest{
		{ToInbox: true}, {Into: Users()[1]}, {DryRun: true},
		{DeletedRequest: admin.DeletedRequest{Folder: "INBOX"}},
		{DeletedRequest: admin.DeletedRequest{Since: time.Now().Add(time.Hour)}},
	} {
		r.Name = user
		if got := MustRun(t, n, ops.Undelete, r); got.Messages > 0 || (got.Objects > 0) != r.DryRun {
			t.Errorf("%+v recovered %+v", r, got)
		}
	}
	objects.Expect("contacts/c=1")
	MustRun(t, n, ops.UserRemove, admin.Name{Name: user})
	if got := MustRun(t, n, ops.Undelete, undeleteRequest(user, "")); !got.Revived || got.DeletedTotal != want {
		t.Errorf("recovered %+v", got)
	}
	objects.Expect(all...)
	if shown := MustRun(t, n, ops.UserShow, admin.Name{Name: user}); shown.Messages != 0 || shown.Bytes == 0 || shown.Deleted != nil {
		t.Errorf("the account is %+v", shown)
	}
}

func TestIMAPShowsNoCollection(t *testing.T) {
	t.Parallel()
	n, user := Started(t, 1, Options{Shards: 1, Replicas: 1}).Nodes()[0], Users()[0]
	objects := storedObjects(t, n, user)
	c, err := n.Login(user)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for i, cmd := range []string{
		"NOTIFY SET STATUS (PERSONAL (MessageNew MessageExpunge MailboxName))", "NOOP",
		`LIST "" * RETURN (STATUS (MESSAGES MAILBOXID))`, `LSUB "" *`,
	} {
		objects.Set(fmt.Sprintf("hidden%d/a=1", i))
		if lines, err := c.IMAP(cmd); err != nil || strings.Contains(fmt.Sprint(lines), "hidden") {
			t.Errorf("%s: %v, %v", cmd, lines, err)
		}
	}
	for _, cmd := range []string{"SELECT %s", "STATUS %s (MESSAGES)", "RENAME %s shown", "DELETE %s"} {
		if _, err := c.IMAP(fmt.Sprintf(cmd, "&AAI-chidden0")); err == nil {
			t.Errorf("%s has reached a collection", cmd)
		}
	}
}

func TestEraseObjects(t *testing.T) {
	t.Parallel()
	n, u := Started(t, 1, Options{Shards: 1, Replicas: 1}).Nodes()[0], Users()
	objects := storedObjects(t, n, u[0])
	objects.Set("contacts/a=zqreplaced", "contacts/a=zqlive", "contacts/zqname=zqdeleted", "zqcalendar/b=zqevent")
	objects.Remove("contacts/zqname", "zqcalendar")
	storedObjects(t, n, u[1]).Set("contacts/a=zqaccount")
	MustRun(t, n, ops.UserPurge, admin.Name{Name: u[1]})
	if got := MustRun(t, n, ops.DeletedPurge, admin.DeletedRequest{Name: u[0]}); got != (admin.DeletedTotal{Objects: 3}) {
		t.Errorf("purged %+v", got)
	}
	wantJobs(t, compact(t, n, admin.CompactRequest{Erase: true}), 1)
	for _, marker := range []string{"zqlive", "zqreplaced", "zqname", "zqdeleted", "zqcalendar", "zqevent", "zqaccount"} {
		if files := filesWith(t, n, marker); (len(files) > 0) != (marker == "zqlive") {
			t.Errorf("%s is in %q", marker, files)
		}
	}
	objects.Expect("contacts/a=zqlive")
}

func TestLeaveCopiesCollectionsOnRequest(t *testing.T) {
	t.Parallel()
	c := Started(t, 1, Options{Shards: 2, Replicas: 1})
	n, leaver, colleague := c.Nodes()[0], Users()[0], Users()[1]
	from, to := storedObjects(t, n, leaver), storedObjects(t, n, colleague)
	from.Set("work/meeting=1", "contacts/b=1")
	to.Set("work/meeting=own")
	settings := MustRun(t, n, ops.UserLeaving, admin.Name{Name: leaver}).Settings
	if !strings.Contains(fmt.Sprint(settings), `"work" with 1 item`) {
		t.Errorf("the calendar is not in %+v", settings)
	}
	leave := func(r admin.LeaveRequest, want admin.CopyState) {
		t.Helper()
		r.Address, r.CopyTo = leaver, colleague
		job := MustRun(t, n, ops.UserLeave, r)
		c.WaitFor("the copy ends", func() bool {
			job = MustRun(t, n, ops.UserCopy, admin.Name{Name: fmt.Sprintf("id:%d", job.Account)})
			return !job.Running()
		})
		if job.State != want {
			t.Fatalf("got %+v, want %s", job, want)
		}
	}
	leave(admin.LeaveRequest{}, admin.CopyVerified)
	MustRun(t, n, ops.UserSet, admin.UserRequest{Address: colleague, Quota: new(int64(500))})
	leave(admin.LeaveRequest{WithCalendars: true, Remove: true}, admin.CopyFailed)
	to.Expect("work/meeting=own")

	MustRun(t, n, ops.UserSet, admin.UserRequest{Address: colleague, Quota: new(int64(0))})
	leave(admin.LeaveRequest{WithCalendars: true}, admin.CopyVerified)
	from.Set("work/meeting=2")
	leave(admin.LeaveRequest{WithCalendars: true, Remove: true}, admin.CopyRemoved)
	to.Expect("work/meeting=own", leaver+": work/meeting=2", leaver+"/b=1")
}

func TestLeaveCopiesUnconvertedContacts(t *testing.T) {
	t.Parallel()
	c := Started(t, 1, Options{Shards: 2, Replicas: 1})
	n, leaver, colleague := c.Nodes()[0], Users()[0], Users()[1]
	client := admin.NewClient(n.Config.Node.Data)
	defer client.Close()
	a := MustRun(t, n, ops.FindAccount, admin.Name{Name: leaver}).Current
	record := storage.RecordChange{Kind: storage.PersonRecord, Key: "old", Value: []byte("\x01\x03Ann\x00\x00\x00")}
	cmd := storage.ChangeRecords{Account: a.ID, Time: time.Now(), Changes: []storage.RecordChange{record}}
	if _, err := transfer.NewClient(client.Transfer).ApplyIdempotent(t.Context(), a.Shard, cmd); err != nil {
		t.Fatal(err)
	}
	for _, remove := range []bool{false, true} {
		settings := MustRun(t, n, ops.UserLeaving, admin.Name{Name: leaver}).Settings
		if !strings.Contains(fmt.Sprint(settings), `"default" with 1 item`) {
			t.Errorf("the contact is not counted once in %+v", settings)
		}
		MustRun(t, n, ops.UserLeave, admin.LeaveRequest{Address: leaver, CopyTo: colleague, WithCalendars: true, Remove: remove})
		c.WaitFor("the copy ends", func() bool {
			return !MustRun(t, n, ops.UserCopy, admin.Name{Name: fmt.Sprintf("id:%d", a.ID)}).Running()
		})
		books, err := storedObjects(t, n, colleague).List(t.Context(), collection.AddressBook)
		if err != nil || len(books) != 2 || books[1].Len() != 1 {
			t.Fatalf("the colleague has %+v, %v", books, err)
		}
	}
}
