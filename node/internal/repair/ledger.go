package repair

import (
	"log/slog"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/node/folder"
)

// minInterval is the time between two repairs of one replica. A failing disk would otherwise keep the
// cluster copying.
const minInterval = 24 * time.Hour

const maxCause = 400 // characters

// A stage is how far a repair has come. The values are stored.
type stage string

const (
	found    stage = "found"
	dropping stage = "dropping" // the replica has stopped, and its removal was confirmed after that
	copying  stage = "copying"
	repaired stage = "repaired"
)

// An entry is the latest damage to one replica.
type entry struct {
	Stage   stage     `json:"stage"`
	Cause   string    `json:"cause"`
	Since   time.Time `json:"since"`            // when it was found, or repaired
	Dropped time.Time `json:"dropped,omitzero"` // when the replica was last given up, maybe for earlier damage

	lastSeen time.Time // the latest finding since the node started
	inUse    bool      // a read or a command has met the damage, and not only a check
	halted   bool      // the repair has stopped the replica
	waiting  string    // why the repair has not started, and what to do about it
}

func (e entry) damaged() bool { return e.Stage == found || e.Stage == dropping }

// tooSoon reports whether the daily limit applies. It does not to a repair that resumes.
func (e entry) tooSoon() bool {
	return e.Stage == found && time.Since(e.Dropped).Abs() < minInterval
}

// A Ledger holds the damage that this node has found in its databases, and the progress of the repairs.
// It is safe for concurrent use, and its exported methods do no I/O.
type Ledger struct {
	log  *slog.Logger
	file ledgerFile
	wake chan struct{}

	mu      sync.Mutex // held while entries is replaced
	entries atomic.Pointer[map[covey.ShardID]entry]
}

// OpenLedger reads the ledger of a data directory. An unreadable one counts as empty, because the checks
// will find the damage again.
func OpenLedger(f *folder.Folder, log *slog.Logger) *Ledger {
	l := &Ledger{log: log, file: ledgerFile{folder: f}, wake: make(chan struct{}, 1)}
	if err := l.file.load(); err != nil {
		log.Warn("cannot read the record of repairs; starting a new one", "err", err)
	}
	l.entries.Store(new(l.file.stored.Shards))
	return l
}

// Report records the finding of a check. It ignores an error that package damage has not marked.
func (l *Ledger) Report(id covey.ShardID, err error) {
	if !damage.Is(err) {
		return
	}
	l.update(id, func(e *entry) {
		if !e.damaged() {
			cause, _, _ := strings.Cut(err.Error(), ": sqlite: ") // the statement means nothing to an operator
			*e = entry{Stage: found, Cause: textclean.Line(cause, maxCause), Since: time.Now(), Dropped: e.Dropped}
			l.log.Error("a database is damaged", "shard", uint32(id), "err", err)
			l.kick()
		}
		e.lastSeen = time.Now()
	})
}

// Failed is Report for damage that has made a read, a command or the opening of the database fail.
func (l *Ledger) Failed(id covey.ShardID, err error) {
	if damage.Is(err) {
		l.Report(id, err)
		l.update(id, func(e *entry) { e.inUse = true })
	}
}

// Passed records that a complete check, which began at the given time, has found nothing. That ends an
// earlier finding, as when the operator has rebuilt a pack.
func (l *Ledger) Passed(id covey.ShardID, began time.Time) {
	if !l.Damaged(id) {
		return
	}
	l.update(id, func(e *entry) {
		if e.Stage == found && !e.halted && e.lastSeen.Before(began) {
			*e = entry{Dropped: e.Dropped}
			l.log.Info("a database that was damaged has passed a check", "shard", uint32(id))
		}
	})
}

// Damaged reports whether this node's replica of a shard is known to be damaged.
func (l *Ledger) Damaged(id covey.ShardID) bool { return l.all()[id].damaged() }

// Unusable is like Damaged, but is also true while the empty replica of a mailbox shard waits for its copy.
// A node does not serve before it has the directory.
func (l *Ledger) Unusable(id covey.ShardID) bool {
	e := l.all()[id]
	return e.damaged() || e.Stage == copying && id != covey.DirectoryShard
}

// all returns the entries, which the caller must not modify.
func (l *Ledger) all() map[covey.ShardID]entry { return *l.entries.Load() }

func (l *Ledger) update(id covey.ShardID, change func(*entry)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.all()[id]
	change(&e)
	if e == l.all()[id] {
		return
	}
	next := make(map[covey.ShardID]entry)
	maps.Copy(next, l.all())
	next[id] = e
	l.entries.Store(&next)
}

// explain records why a repair waits.
func (l *Ledger) explain(id covey.ShardID, reason string) {
	l.update(id, func(e *entry) { e.waiting = reason })
}

// advance moves a repair to its next stage, and stores that.
func (l *Ledger) advance(id covey.ShardID, to stage) error {
	l.move(id, l.all()[id].Stage, to)
	return l.save(l.file.stored.Peers)
}

// move changes the stage of a repair, unless a new finding has done so first.
func (l *Ledger) move(id covey.ShardID, from, to stage) {
	l.update(id, func(e *entry) {
		if e.Stage != from {
			return
		}
		e.Stage = to
		e.waiting = ""
		switch to {
		case dropping:
			e.Dropped = time.Now()
		case repaired:
			e.Since = time.Now()
		}
	})
}

// save stores the entries, and the addresses of the other nodes. Calls must not overlap.
func (l *Ledger) save(peers []string) error {
	return l.file.save(record{Shards: l.all(), Peers: peers})
}

// kick wakes the Service.
func (l *Ledger) kick() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}
