package storage

import (
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
)

// skipRows limits the rows that SkipOlder examines while it blocks the shard.
const skipRows = 16 << 10

// SkipOlder returns the UID, from first on, at which a search for the messages that arrived at or after a
// time can start. It returns 0 if there are no such messages. Dates are not in UID order, so later
// messages can still be older. It is several times cheaper per message than Reader.Messages.
func SkipOlder(r Reader, box *Mailbox, first covey.UID, since time.Time) (covey.UID, error) {
	s, ok := r.(*shard)
	for done := !ok; !done; {
		err := s.readAccount(box.Account, func() error {
			done = true
			d, ok := s.m.t.(*database)
			if !ok {
				return nil
			}
			end := int64(first) + int64(pagesize.Of(skipRows))
			q := d.query("SELECT uid, date FROM message WHERE mailbox = ?+0 AND uid >= ?+0 AND (date >= ?+0 OR uid >= ?+0) ORDER BY uid LIMIT 1").
				int(int64(box.ID)).int(int64(first)).int(since.Unix()).int(end)
			defer q.end()
			first = 0
			if q.next() {
				first = covey.UID(q.intAt(0))
				done = q.intAt(1) >= since.Unix()
			}
			return nil
		})
		if err != nil {
			return 0, err
		}
	}
	return first, nil
}
