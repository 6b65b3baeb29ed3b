package storage

import (
	"time"

	"github.com/covey-mail/covey"
)

// The outbox is the collection that holds the changes of meetings that have yet to be announced. While it
// has anything but tombstones, its account has a marker: a ReplyRecord, so that RecordReader.Owed finds
// the account. Neither the quota nor MaxRecords can reject them.
const (
	OutboxName   = CollectionMark + "odefault"
	OutboxMarker = "meeting outbox" // the key of the record

	pendingOutbox = 5 // its value; delivery/filter has the others
)

// markOutbox adds or deletes the marker, according to the state of the outbox.
func markOutbox(m *machine, account covey.AccountID, now time.Time) {
	mb := m.named(account, OutboxName)
	if mb == nil {
		return
	}
	if mb.Messages == mb.Deleted {
		m.t.dropRecord(recordID{account, ReplyRecord, OutboxMarker})
		return
	}
	m.t.putRecord(account, &Record{
		Kind: ReplyRecord, Key: OutboxMarker, Value: []byte{pendingOutbox}, Time: fromSeconds(seconds(now)), Version: m.entry.Index,
	})
}

func (e CollectionEdit) inOutbox() bool { return e.Name == OutboxName }
