package storage

import (
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
)

// SnoozeFolderKey is the key of the SnoozeRecord whose value is the name of the folder that holds the
// account's snoozed mail. It follows the folder through a RenameMailbox. It has a name instead of an ID
// because a restore assigns new IDs. Every other SnoozeRecord stands for a message; see NewSnooze.
const SnoozeFolderKey = "folder"

// snoozeLead is how many seconds (136 years) after its due time a message's SnoozeRecord expires. The
// record thus never expires in practice, and the index on expiry times finds the due records of all
// accounts, in a range that no other record uses.
const snoozeLead = 1 << 32

// NewSnooze returns the change that stores when a snoozed message is due.
func NewSnooze(key string, due time.Time) RecordChange {
	return RecordChange{Kind: SnoozeRecord, Key: key, Expires: fromSeconds(due.Unix() + snoozeLead)}
}

// SnoozedUntil returns the time that was passed to NewSnooze.
func (r *Record) SnoozedUntil() time.Time { return fromSeconds(r.Expires.Unix() - snoozeLead) }

func (s *shard) SnoozesDue(now time.Time) (due []covey.AccountID, err error) {
	err = s.read(func() error {
		first := poll(s, &s.empty.snoozes, true, func() []covey.AccountID { return s.m.t.snoozing(maxSnoozeExpiry, 1) })
		if len(first) > 0 {
			due = s.m.t.snoozing(now.Unix()+snoozeLead, maxDueSnoozes)
		}
		slices.Sort(due)
		due = slices.DeleteFunc(slices.Compact(due), func(id covey.AccountID) bool { return s.m.checkChangeable(id) != nil })
		return nil
	})
	return due, err
}

const (
	maxSnoozeExpiry = 1 << 62

	// maxDueSnoozes limits the records that SnoozesDue examines. It is far above MaxRecords, so that a few
	// accounts whose mail cannot return do not hold up the others.
	maxDueSnoozes = 25 * MaxRecords
)

func (d *database) snoozing(upto int64, limit int) (list []covey.AccountID) {
	q := d.query(`SELECT account FROM record INDEXED BY record_expires
		WHERE expires > 0 AND expires BETWEEN ?+0 AND ?+0 AND kind = ?+0 ORDER BY expires LIMIT ?+0`)
	for q = q.int(snoozeLead).int(upto).int(int64(SnoozeRecord)).int(int64(limit)); q.next(); {
		list = append(list, covey.AccountID(q.intAt(0)))
	}
	return list
}

func (t *memory) snoozing(upto int64, limit int) (list []covey.AccountID) {
	for id, r := range t.recordsByID {
		if at := r.Expires.Unix(); id.kind == SnoozeRecord && snoozeLead <= at && at <= upto && len(list) < limit {
			list = append(list, id.account)
		}
	}
	return list
}

// renameSnoozeFolder updates the name of the account's snooze folder if it or an ancestor is being
// renamed. Earlier versions do not, but the record exists only once no replica runs one.
func (m *machine) renameSnoozeFolder(id covey.AccountID, from, to string) {
	r := m.t.record(recordID{id, SnoozeRecord, SnoozeFolderKey}, m.meta.clock)
	if r == nil {
		return
	}
	if name := string(r.Value); name == from || strings.HasPrefix(name, from+"/") {
		r.Value, r.Version = []byte(to+name[len(from):]), m.entry.Index
		m.t.putRecord(id, r)
	}
}
