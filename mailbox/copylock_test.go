package mailbox_test

import (
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

func TestUndeleteKeepsTheLockForAnOverlappingOne(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	for _, overlaps := range []bool{false, true} {
		c := mailboxtest.New(t, 1)
		c.Keep.Store(int64(time.Hour))
		a := c.Service.Account(1, 1, 0)
		_, err := a.Append(ctx, storage.Inbox, mailbox.AppendMessage{}, strings.NewReader("Subject: x\r\n\r\nx\r\n"))
		check(err)
		v, err := a.Open(ctx, storage.Inbox)
		check(err)
		_, err = v.Remove(ctx, []storage.UIDRange{{First: 1, Last: 1}})
		check(err)
		v.Close()
		if overlaps {
			lock := storage.RecordChange{Kind: storage.ImportRecord, Key: fixedtext.CopyLockKey, Value: []byte("undelete other")}
			_, err = c.Propose(ctx, 1, storage.ChangeRecords{Account: 1, Time: c.Now(), Changes: []storage.RecordChange{lock}})
			check(err)
		}
		_, err = a.Undelete(ctx, func(*storage.Retained) bool { return true })
		check(err)
		_, err = a.Record(ctx, storage.ImportRecord, fixedtext.CopyLockKey)
		if locked := err == nil; locked != overlaps {
			t.Errorf("overlapping %v: locked %v afterwards (%v)", overlaps, locked, err)
		}
	}
}
