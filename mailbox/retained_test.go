package mailbox_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

func TestOnlyDeletionsByTheUserAreRetained(t *testing.T) {
	const text = "Subject: x\r\n\r\nx\r\n"
	c, ctx := mailboxtest.New(t, 1), t.Context()
	c.Keep.Store(int64(time.Hour))
	a := c.Service.Account(1, 1, 5*int64(len(text)))
	add := func() storage.Placed {
		t.Helper()
		p, err := a.Append(ctx, storage.Inbox, mailbox.AppendMessage{}, strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	wantRetained := func(after string, want int, err error) {
		t.Helper()
		if list, lerr := a.Retained(ctx, 0, 10); errors.Join(err, lerr) != nil || len(list) != want {
			t.Fatalf("after %s: %d retained, want %d; %v", after, len(list), want, errors.Join(err, lerr))
		}
	}
	uids := func(first, last covey.UID) []storage.UIDRange { return []storage.UIDRange{{First: first, Last: last}} }

	wantRetained("a rollback", 0, a.Withdraw(ctx, []storage.Placed{add()}))
	for range 5 {
		add()
	}
	v, err := a.Open(ctx, storage.Inbox)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	_, err = v.Discard(ctx, uids(2, 2))
	wantRetained("Discard", 0, err)
	c.Full.Store(true)
	_, err = v.Remove(ctx, uids(3, 3))
	wantRetained("a deletion on a full disk", 0, err)
	c.Full.Store(false)
	_, err = v.Remove(ctx, uids(4, 6))
	wantRetained("a deletion", 3, err)

	for range 4 {
		add()
	}
	changeLock := func(op storage.RecordOp) {
		lock := storage.RecordChange{Op: op, Kind: storage.ImportRecord, Key: fixedtext.CopyLockKey}
		if _, err := c.Propose(ctx, 1, storage.ChangeRecords{Account: 1, Time: c.Now(), Changes: []storage.RecordChange{lock}}); err != nil {
			t.Fatal(err)
		}
	}
	changeLock(storage.PutRecord)
	if _, err := a.Undelete(ctx, func(*storage.Retained) bool { return true }); !errors.Is(err, covey.InUse) {
		t.Errorf("undelete during a restore: %v", err)
	}
	changeLock(storage.DropRecord)
	done, err := a.Undelete(ctx, func(*storage.Retained) bool { return true })
	if done.Messages != 1 || !errors.Is(err, covey.OverQuota) {
		t.Errorf("recovered %+v, error %v; want one message and then OverQuota", done, err)
	}
	wantRetained("a partial recovery", 2, nil)
	wantRetained("Drop", 0, a.Drop(ctx))
}
