package history

import (
	"time"

	"github.com/covey-mail/covey"
)

// Latest returns when each of the accounts last logged in at this node. It omits those without a
// recorded login. Logins by delegates do not count.
func (l *Log) Latest(ids []covey.AccountID) (map[covey.AccountID]time.Time, error) {
	l.dbMu.Lock()
	defer l.dbMu.Unlock()
	latest, wanted := make(map[covey.AccountID]time.Time), make(map[covey.AccountID]bool, len(ids))
	note := func(r row, t time.Time) {
		if wanted[r.account] && !r.failed && r.client(r.place.Addr()).Delegate == "" && t.After(latest[r.account]) {
			latest[r.account] = t
		}
	}
	rows := make(map[row]change)
	for _, id := range ids {
		wanted[id] = true
		clear(rows)
		if err := l.withDB(func(db *database) error { return db.read(id, rows) }); err != nil {
			return nil, err
		}
		for r, c := range rows {
			note(r, time.UnixMilli(c.last))
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for r, c := range l.pending {
		note(r, time.UnixMilli(c.last))
	}
	for _, id := range ids {
		for _, s := range l.open[id] { // a session can outlast its row
			note(s.row, s.since)
		}
	}
	return latest, nil
}
