package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage/seglog"
)

// A damagedShard is a packedShard whose file a test damages.
type damagedShard struct {
	*packedShard
	reports int
}

func newDamagedShard(t *testing.T, cfg Config) *damagedShard {
	p := &damagedShard{packedShard: &packedShard{t: t, ref: OpenMemory(Config{}), now: noon}}
	cfg.Path = filepath.Join(t.TempDir(), "shard")
	cfg.Clock = func() time.Time { return p.now }
	cfg.Damaged = func(err error) {
		p.reports++
		if !damage.Is(err) {
			t.Errorf("reported without the mark: %v", err)
		}
	}
	p.s = open(t, cfg)
	return p
}

func (p *damagedShard) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *damagedShard) restart() {
	p.t.Helper()
	p.must(p.s.Close())
	p.s = open(p.t, p.s.cfg)
}

func (p *damagedShard) rootOf(table string) int64 {
	return p.db().query("SELECT rootpage FROM sqlite_schema WHERE name = ?").text(table).scalar()
}

// flip inverts the first byte of a page, and evicts the clean pages from the cache. A second call undoes it.
func (p *damagedShard) flip(page int64) {
	p.t.Helper()
	f, err := os.OpenFile(p.s.cfg.Path, os.O_RDWR, 0)
	p.must(err)
	defer f.Close()
	b := []byte{0}
	_, err = f.ReadAt(b, (page-1)*pageSize)
	p.must(err)
	_, err = f.WriteAt([]byte{^b[0]}, (page-1)*pageSize)
	p.must(err)
	p.db().query("PRAGMA shrink_memory").run()
}

// failedReads counts the reads that fail on damage. All others must match the reference.
func (p *damagedShard) failedReads() (failed int) {
	p.t.Helper()
	for i, read := range []func(State) (any, error){
		func(s State) (any, error) { return s.Mailbox(1, Inbox) },
		func(s State) (any, error) { return s.Account(1) },
		func(s State) (any, error) { return s.Mailboxes(1) },
		func(s State) (any, error) { return s.OldestRetained(5) },
		func(s State) (any, error) { return s.RetainingAccounts(0, 5) },
		func(s State) (any, error) { return s.Changes(1, 1, 1) },
		func(s State) (any, error) { return s.Summary(1) },
		func(s State) (any, error) { return p.query(s, Query{Mailbox: 1, Summary: true, Extents: true}) },
		func(s State) (any, error) {
			box, uids, unseen, err := s.View(1, 1)
			return []any{box, uids, unseen}, err
		},
	} {
		want, _ := read(p.ref)
		reports := p.reports
		got, err := read(p.s)
		if damage.Is(err) && p.reports > reports {
			failed++
		} else if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			p.t.Fatalf("read %d: got %v and error %v, want %v", i, got, err, want)
		}
	}
	return failed
}

func TestDamagedPageFailsOnlyItsReads(t *testing.T) {
	t.Parallel()
	p := newDamagedShard(t, Config{Checksums: true})
	p.deliver(40, 1)
	p.must(p.tryPack(PackOptions{}))
	p.deliver(2, 1)
	p.apply(Expunge{Account: 1, Mailbox: 1, UIDs: []UIDRange{{3, 4}}, Retain: Retention{Time: noon}})
	for _, table := range []string{
		"account", "mailbox", "mailbox_name", "count", "message", "expunged", "body", "summary", "prefix",
		"pack_data", "packed_body", "retained", "retained_total",
	} {
		p.restart()
		p.db().change("INSERT INTO trace_account SELECT 100 + count(*) FROM trace_account").run()
		uncommitted := p.db().query("SELECT count(*) FROM trace_account").scalar()
		page := p.rootOf(table)
		p.flip(page)
		failed := p.failedReads()
		if again := p.failedReads(); again == 0 || DamagedReads(p.s) != uint64(failed+again) {
			t.Errorf("%s: %d and then %d reads failed, of which %d were counted", table, failed, again, DamagedReads(p.s))
		}
		_, err := p.s.Checkpoint()
		p.must(err)
		p.wantRows(map[string]int64{"trace_account": uncommitted})
		p.flip(page)
		if failed := p.failedReads(); failed != 0 {
			t.Errorf("%s: %d reads still fail without the damage", table, failed)
		}
	}
}

func TestFailedReadKeepsUnwrittenRows(t *testing.T) {
	t.Parallel()
	p := newDamagedShard(t, Config{Checksums: true})
	p.restart()
	page := p.rootOf("expunged")
	p.flip(page)
	for id, read := range []func(d *database){
		func(d *database) { d.mailboxes(1, ""); d.expunged(1, 0) },
		func(d *database) { d.expunged(1, 0); d.mailboxes(1, "") },
		func(d *database) { d.query("SELECT * FROM meta").next(); _ = d.expunged(1, 0)[0] },
	} {
		p.deliver(1, covey.AccountID(id+1))
		if err := (upkeep{p.s}).read(read); !damage.Is(err) {
			t.Fatalf("read %d: got %v, want damage", id, err)
		}
	}
	p.flip(page)
	p.restart()
	p.verify()
}

func TestDamageThatStopsShard(t *testing.T) {
	t.Parallel()
	for name, meet := range map[string]func(*damagedShard) error{
		"command": func(p *damagedShard) error {
			return panics(p.s, entry(9, Expunge{Account: 1, Mailbox: 1, UIDs: []UIDRange{{1, 1}}}))
		},
		"half-done change": func(p *damagedShard) error {
			return upkeep{p.s}.write(func(d *database) int {
				d.change("DELETE FROM summary").run()
				return len(d.expunged(1, 0))
			})
		},
		"rollback": func(p *damagedShard) error {
			return upkeep{p.s}.read(func(d *database) {
				d.query("ROLLBACK").run()
				d.expunged(1, 0)
			})
		},
		"no checksums": func(p *damagedShard) error {
			_, _, _, err := p.s.View(1, 1)
			return err
		},
	} {
		p := newDamagedShard(t, Config{Checksums: name != "no checksums"})
		p.deliver(1, 1)
		p.restart()
		p.deliver(1, 1)
		p.flip(p.rootOf("expunged"))
		if err := meet(p); !damage.Is(err) || p.reports == 0 {
			t.Errorf("%s: got %v and %d reports, want damage", name, err, p.reports)
		}
		if err := p.s.Close(); !damage.Is(err) {
			t.Errorf("%s: the last checkpoint returned %v, want damage", name, err)
		}
		if got := open(t, p.s.cfg).Applied(); got != 1 {
			t.Errorf("%s: command %d was committed", name, got)
		}
	}
}

func TestOpenMarksOnlyDamage(t *testing.T) {
	t.Parallel()
	for sql, want := range map[string]bool{
		"PRAGMA user_version = 99":                false,
		"PRAGMA application_id = 1":               true,
		"DROP TABLE expunged":                     true,
		"INSERT INTO delivered VALUES (1, x'ff')": true,
	} {
		p := newDamagedShard(t, Config{})
		p.db().change(sql).run()
		p.must(p.s.Close())
		if _, err := openMachine(p.s.cfg.staged(p.s.cfg.Path)); !damage.IsBadItem(err) || p.reports > 0 {
			t.Errorf("%s: a snapshot got %v and %d reports, want no damage", sql, err, p.reports)
		}
		if _, err := Open(p.s.cfg); !errors.Is(err, covey.Corrupt) || damage.Is(err) != want || (p.reports > 0) != want {
			t.Errorf("%s: got %v and %d reports, want damage: %v", sql, err, p.reports, want)
		}
	}
}

func TestUndecodableCommandIsNotDamage(t *testing.T) {
	t.Parallel()
	p := newDamagedShard(t, Config{})
	if err := panics(p.s, seglog.Command{Index: 1, Data: []byte{255}}); !damage.IsBadItem(err) || p.reports > 0 {
		t.Errorf("got %v and %d reports", err, p.reports)
	}
}

func TestUndecodableRowIsNotCached(t *testing.T) {
	t.Parallel()
	p := newDamagedShard(t, Config{})
	p.deliver(1, 1)
	for _, table := range []string{"count", "message"} {
		p.restart()
		p.db().change("UPDATE " + table + " SET keywords = x'ff'").run()
		if first, second := p.failedReads(), p.failedReads(); first == 0 || second != first {
			t.Errorf("%s: %d and then %d reads failed", table, first, second)
		}
		p.db().change("UPDATE " + table + " SET keywords = NULL").run()
	}
}

func TestUndecodableSummaryIsReported(t *testing.T) {
	t.Parallel()
	p := newShardWithBodies(t, 2)
	p.db().change("UPDATE summary SET summary = x'ff' WHERE body = 2").run()
	var got []bool
	for uid := range covey.UID(2) {
		err := p.s.Messages(t.Context(), Query{Mailbox: 1, UIDs: []UIDRange{{uid + 1, uid + 1}}, Summary: true}, func(m *Message) error {
			_, err := message.Decode(m.Summary)
			return errors.Join(err, covey.Errorf(covey.Corrupt, "bad body"))
		})
		got = append(got, damage.Is(err))
	}
	if !reflect.DeepEqual(got, []bool{false, true}) || p.reports != 1 {
		t.Errorf("got damage %v and %d reports, want it only for the second message", got, p.reports)
	}
}
