package storage

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/testenv/inspecttest"
	"github.com/covey-mail/covey/storage/seglog"
)

// A packedShard applies commands to a database and to the reference.
type packedShard struct {
	t   *testing.T
	s   *shard
	ref State
	log []seglog.Command
	now time.Time
}

// newPackedShard returns an unconverted shard with n messages in mailbox 1.
func newPackedShard(t *testing.T, n int) *packedShard {
	p := &packedShard{t: t, ref: OpenMemory(Config{}), now: noon}
	p.s = open(t, Config{Path: filepath.Join(t.TempDir(), "shard"), Clock: func() time.Time { return p.now }})
	p.deliver(n, 1)
	return p
}

func (p *packedShard) db() *database { return p.s.m.t.(*database) }

func (p *packedShard) apply(c Command) {
	p.t.Helper()
	e := []seglog.Command{entry(uint64(len(p.log)+1), c)}
	p.log = append(p.log, e...)
	p.ref.Apply(e)
	if r := p.s.Apply(e)[0].(*Result); r.Err != nil {
		p.t.Fatal(r.Err)
	}
}

func (p *packedShard) deliver(n int, to ...covey.AccountID) {
	for range n {
		seq := uint64(len(p.log) + 1)
		h := message.Heading{ID: message.Key(seq)}
		c := Deliver{
			ID: covey.DeliveryID{Node: 1, Seq: seq}, Time: p.now,
			Heading: h.Encode(), Summary: fmt.Appendf(nil, "summary<%d>", seq), Body: Body{Inline: []byte("x"), Size: 1},
		}
		for _, a := range to {
			c.Recipients = append(c.Recipients, Recipient{Account: a, Mailbox: Inbox, Prefix: fmt.Appendf(nil, "prefix<%d>", seq)})
		}
		p.apply(c)
	}
}

func (p *packedShard) expunge(uids ...UIDRange) { p.apply(Expunge{Account: 1, Mailbox: 1, UIDs: uids}) }

func finish(step func() (bool, error)) error {
	for {
		if done, err := step(); done || err != nil {
			return err
		}
	}
}

func (p *packedShard) tryPack(opts PackOptions) error {
	if err := finish(func() (bool, error) { return Convert(p.s) }); err != nil {
		return err
	}
	return finish(NewPacker(p.s, opts).Step)
}

// pack runs a pass, and compares the numbers of slots in the packs afterward.
func (p *packedShard) pack(opts PackOptions, want ...int) {
	p.t.Helper()
	if err := p.tryPack(opts); err != nil {
		p.t.Fatal(err)
	}
	var got []int
	for q := p.db().query("SELECT slots FROM pack ORDER BY mailbox, last"); q.next(); {
		got = append(got, int(q.intAt(0)))
	}
	if !slices.Equal(got, want) {
		p.t.Errorf("got packs of %v, want %v", got, want)
	}
	p.verify()
}

func (p *packedShard) query(st State, q Query) (list []Message, err error) {
	err = st.Messages(p.t.Context(), q, func(m *Message) error {
		list = append(list, *m)
		return nil
	})
	return list, err
}

// verify checks the invariants, and compares every kind of query with the reference.
func (p *packedShard) verify() {
	p.t.Helper()
	if found := p.s.Check(p.t.Context()); found != nil {
		p.t.Fatal(found)
	}
	for i := range 64 {
		q := Query{OmitPrefix: i&1 == 0, Summary: i&2 != 0, Extents: i&4 != 0, Heading: i&8 != 0, Fields: i&16 != 0, Mailbox: covey.MailboxID(1 + i/32)}
		want, wantErr := p.query(p.ref, q)
		got, err := p.query(p.s, q)
		if (err == nil) != (wantErr == nil) || !reflect.DeepEqual(want, got) {
			p.t.Fatalf("%+v: error %v, want %v (-reference +got):\n%s", q, err, wantErr, cmp.Diff(want, got))
		}
	}
}

func (p *packedShard) wantRows(want map[string]int64) {
	p.t.Helper()
	for table, n := range want {
		if got := p.db().query("SELECT count(*) FROM " + table).scalar(); got != n {
			p.t.Errorf("%s has %d rows, want %d", table, got, n)
		}
	}
}

func TestOnlyConvertLeavesReleasedSchema(t *testing.T) {
	t.Parallel()
	p := newPackedShard(t, 40)
	if err := errors.Join(finish(NewPacker(p.s, PackOptions{}).Step), Vacuum(t.Context(), p.s)); err != nil {
		t.Fatal(err)
	}
	p.verify()
	if v := p.db().query("PRAGMA user_version").scalar(); v != 10 {
		t.Errorf("got schema %d, want 10", v)
	}
}

func TestCommandsDuringConversion(t *testing.T) {
	t.Parallel()
	p := newPackedShard(t, convertRows+10)
	if done, err := Convert(p.s); done || err != nil {
		t.Fatal(done, err)
	}
	around := []UIDRange{{convertRows - 20, convertRows + 2}}
	p.apply(StoreFlags{Account: 1, Mailbox: 1, UIDs: around, Op: AddFlags, Flags: covey.Flags{System: covey.Seen, Keywords: []string{"work"}}})
	p.verify()
	p.expunge(UIDRange{convertRows - 4, convertRows + 10})
	p.deliver(2, 1) // with arrival numbers that the conversion has passed
	p.apply(Copy{Account: 1, Mailbox: 1, UIDs: []UIDRange{{1, 10}}, To: "Archive", Move: true, Time: noon})
	p.verify()
	p.s.Close()
	p.s = open(t, p.s.cfg)
	p.pack(PackOptions{}, 64, 51)
	p.wantRows(map[string]int64{"message_old": 10, "summary": 10, "prefix": 0})
}

func TestReleasedDatabasesConvert(t *testing.T) {
	pagesize.Set(t, 2)
	for _, version := range []string{"3", "4", "9", "10"} {
		cfg := ofVersion(t, version)
		s := open(t, cfg)
		want := inspecttest.Digest(t, inspector{s})
		verify := func(done bool, err error) (bool, error) {
			if got := inspecttest.Digest(t, inspector{s}); got.Sum() != want.Sum() {
				t.Errorf("schema %s: %s", version, cmp.Diff(want, got))
			}
			return done, errors.Join(append(s.Check(t.Context()), err)...)
		}
		packer := NewPacker(s, PackOptions{MinMessages: 1})
		err := errors.Join(
			finish(func() (bool, error) { return verify(Convert(s)) }),
			finish(func() (bool, error) { return verify(packer.Step()) }))
		if _, n := packer.Progress(); err != nil || n == 0 {
			t.Errorf("schema %s: packed %d messages, error %v", version, n, err)
		}
	}
}

func TestPackingWaitsForEnoughOldMail(t *testing.T) {
	t.Parallel()
	p := newPackedShard(t, 30)
	p.apply(Append{Account: 1, Mailbox: Inbox, Time: noon, Date: noon.AddDate(70, 0, 0), Body: Body{Inline: []byte("x"), Size: 1}})
	p.now = noon.Add(time.Hour)
	p.deliver(1, 1)
	p.now = noon.Add(2 * time.Hour)
	p.deliver(150, 1)
	p.pack(PackOptions{Before: noon.Add(time.Minute)})
	p.pack(PackOptions{Before: p.now}, 32)
	p.pack(PackOptions{Before: p.now.Add(time.Minute)}, 32, 64, 86)
	p.deliver(3, 1, 2)
	p.pack(PackOptions{Before: p.now.Add(time.Minute)}, 32, 64, 86)
	p.pack(PackOptions{}, 32, 64, 86, 3)
	p.deliver(1, 1)
	p.pack(PackOptions{}, 32, 64, 86, 4)
	p.wantRows(map[string]int64{"message_old": 0, "prefix": 3, "summary": 4}) // three shared summaries and an empty one
}

func TestPackerSearchesEveryPage(t *testing.T) {
	pagesize.Set(t, 2)
	p := newPackedShard(t, 0)
	for i, n := range []int{1, 1, 3, 1, 1, 1, 3, 3, 1, 1, 1, 1, 3} {
		p.deliver(n, covey.AccountID(i+1))
	}
	p.pack(PackOptions{MinMessages: 3}, 3, 3, 3, 3)
	p.apply(DropAccount{Account: 8})
	p.pack(PackOptions{MinMessages: 3}, 3, 3, 3)
}

func TestHalfDeadPacksAreRewritten(t *testing.T) {
	t.Parallel()
	p := newPackedShard(t, 192)
	p.pack(PackOptions{}, 64, 64, 64)
	p.expunge(UIDRange{1, 31})
	p.pack(PackOptions{}, 64, 64, 64)
	p.expunge(UIDRange{32, 32})
	p.pack(PackOptions{}, 32, 64, 64)
	p.apply(Copy{Account: 1, Mailbox: 1, UIDs: []UIDRange{{65, 124}}, To: "Archive", Move: true, Time: noon})
	p.verify()
	p.pack(PackOptions{}, 36, 64, 60)
	p.apply(Expunge{Account: 1, Mailbox: 1, UIDs: []UIDRange{{129, 192}}, Retain: Retention{Time: noon}})
	p.pack(PackOptions{}, 36, 60)
	if got, err := p.s.Summary(130); string(got) != "summary<130>" {
		t.Errorf("a retained message has summary %q, error %v", got, err)
	}
	p.apply(DropAccount{Account: 1})
	p.pack(PackOptions{})
	p.wantRows(map[string]int64{"pack_data": 0, "packed_body": 0, "summary": 0, "prefix": 0})
}

func TestLargeSummariesStayInTheirRows(t *testing.T) {
	t.Parallel()
	p := newPackedShard(t, 0)
	for i := range 70 {
		summary := bytes.Repeat([]byte{byte(i)}, maxPackedDetail+max(1-i, 0))
		p.apply(Append{Account: 1, Mailbox: Inbox, Time: noon, Date: noon, Summary: summary, Body: Body{Inline: []byte("x"), Size: 1}})
	}
	p.pack(PackOptions{}, 70)
	p.wantRows(map[string]int64{"packed_body": maxPackedDetails / maxPackedDetail, "summary WHERE body = 1": 1})
}

func TestTraceFieldsAreOnlyForAccountsThatAsk(t *testing.T) {
	t.Parallel()
	p := newPackedShard(t, 0)
	p.deliver(40, 1, 2, 3)
	p.pack(PackOptions{}, 40, 40, 40)
	p.query(p.s, Query{Mailbox: 2, TraceFields: true})
	p.query(p.s, Query{Mailbox: 3, TraceFields: true})
	p.apply(DropAccount{Account: 3})
	p.pack(PackOptions{}, 40, 40)
	for q := p.db().query("SELECT id FROM pack"); q.next(); {
		if got := (packReader{p.db()}).load(packID(q.intAt(0))); got.Trace != (got.Mailbox == 2) {
			t.Errorf("mailbox %d has trace fields: %v", got.Mailbox, got.Trace)
		}
	}
	changes := p.db().packs.changes
	p.query(p.s, Query{Mailbox: 2, TraceFields: true})
	p.pack(PackOptions{}, 40, 40)
	if p.db().packs.changes != changes {
		t.Error("a second request rewrote the pack again")
	}
	p.apply(DropAccount{Account: 2})
	p.wantRows(map[string]int64{"trace_account": 0})
}

func TestOutdatedPlanChangesNothing(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(*packedShard){
		"expunge": func(p *packedShard) { p.expunge(UIDRange{7, 7}) },
		"another packer": func(p *packedShard) {
			p.deliver(5, 1)
			p.pack(PackOptions{}, 45)
		},
	} {
		p := newPackedShard(t, 40)
		p.pack(PackOptions{MinMessages: 41})
		plan := packSelector{d: p.db()}.planNew(1)
		builder := packBuilder{upkeep: upkeep{p.s}}
		contents, err := builder.build(plan)
		if err != nil {
			t.Fatal(err)
		}
		meanwhile(p)
		if plan.store(contents, []byte("unused")) {
			t.Errorf("%s: the pack was stored", name)
		}
		p.verify()
	}
}

func TestVacuumErasesInEveryLayout(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*packedShard){
		"converting": func(p *packedShard) { Convert(p.s) },
		"converted":  func(p *packedShard) { p.pack(PackOptions{MinMessages: 1000}) },
		"packed":     func(p *packedShard) { p.pack(PackOptions{}, 64, 86) },
		"moved": func(p *packedShard) {
			p.pack(PackOptions{}, 64, 86)
			p.apply(Copy{Account: 1, Mailbox: 1, UIDs: []UIDRange{{77, 77}}, To: Inbox, Move: true, Time: noon})
		},
	} {
		p := newPackedShard(t, 150)
		prepare(p)
		p.expunge(UIDRange{77, 77}, UIDRange{151, 151})
		if err := Vacuum(t.Context(), p.s); err != nil {
			t.Fatal(err)
		}
		p.verify()
		stored, err := os.ReadFile(p.s.cfg.Path)
		if err != nil {
			t.Fatal(err)
		}
		for q := p.db().query("SELECT id FROM pack_data"); q.next(); {
			for _, s := range (packReader{p.db()}).load(packID(q.intAt(0))).Slots {
				stored = append(append(stored, s.Prefix...), s.Summary...)
			}
		}
		for text, want := range map[string]bool{"prefix<77>": false, "summary<77>": false, "prefix<78>": true} {
			if got := bytes.Contains(stored, []byte(text)); got != want {
				t.Errorf("%s: contains %s: %v", name, text, got)
			}
		}
	}
}

func TestCorruptPack(t *testing.T) {
	t.Parallel()
	for _, sql := range []string{
		"UPDATE pack_data SET data = unhex(hex(substr(data, 1, 99)) || 'ffff' || hex(substr(data, 102))) WHERE id = 1",
		"UPDATE pack_data SET data = (SELECT data FROM pack_data WHERE id = 2) WHERE id = 1",
		"DELETE FROM pack_data WHERE id = 1",
	} {
		p := newPackedShard(t, 128)
		p.pack(PackOptions{}, 64, 64)
		p.db().change(sql).run()
		p.s.Close()
		p.s = open(t, p.s.cfg)
		wantCorrupt := func(what string, err error) {
			t.Helper()
			if !errors.Is(err, ErrCorruptPack) || !errors.Is(err, covey.Corrupt) || !strings.Contains(err.Error(), "UIDs 1 to 64") {
				t.Errorf("%s: %s: got %v, want a corrupt pack", sql, what, err)
			}
		}
		for range 2 { // the failed read must not be cached
			_, err := p.query(p.s, Query{Mailbox: 1, UIDs: []UIDRange{{5, 5}}})
			wantCorrupt("read", err)
		}
		_, err := p.s.Summary(5)
		wantCorrupt("summary", err)
		wantCorrupt("check", errors.Join(p.s.Check(t.Context())...))
		for want, q := range map[int]Query{128: {Mailbox: 1, OmitPrefix: true}, 64: {Mailbox: 1, UIDs: []UIDRange{{65, 128}}, Summary: true}} {
			if list, err := p.query(p.s, q); len(list) != want || err != nil {
				t.Errorf("%+v: %d messages, error %v", q, len(list), err)
			}
		}

		all := []UIDRange{{1, 128}}
		p.apply(StoreFlags{Account: 1, Mailbox: 1, UIDs: all, Op: AddFlags, Flags: covey.Flags{System: covey.Seen}})
		if changes, err := ChangesWithoutPrefix(p.s, 1, 1, 1); len(changes.Changed) != 128 || err != nil {
			t.Errorf("%d changes, error %v", len(changes.Changed), err)
		}
		p.apply(Expunge{Account: 1, Mailbox: 1, UIDs: all, OnlyDeleted: true, Retain: Retention{Time: noon}})
		retain := Retention{Time: noon}
		for _, c := range []Command{
			Copy{Account: 1, Mailbox: 1, UIDs: all}, Expunge{Account: 1, Mailbox: 1, UIDs: all, Retain: retain},
			DeleteMailbox{Account: 1, Name: Inbox, Retain: retain}, RenameMailbox{Account: 1, From: "inbox"},
			RemoveMessages{Account: 1, Mailbox: 1, UIDs: all},
		} {
			wantCorrupt(fmt.Sprintf("%T", c), CheckPacksFor(p.s, c))
		}
		for _, c := range []Command{
			Copy{Account: 1, Mailbox: 1, UIDs: []UIDRange{{65, 200}}}, Copy{Account: 1, Mailbox: 9, UIDs: all},
			Expunge{Account: 1, Mailbox: 1, UIDs: all}, Expunge{Account: 1, Mailbox: 1, UIDs: all, Retain: retain, OnlyDeleted: true},
		} {
			if err := CheckPacksFor(p.s, c); err != nil {
				t.Errorf("%+v: %v", c, err)
			}
		}
		p.expunge(UIDRange{10, 96})
		wantCorrupt("pass", p.tryPack(PackOptions{}))
		p.wantRows(map[string]int64{"pack WHERE slots = 32": 1})
		wantCorrupt("vacuum", Vacuum(t.Context(), p.s))

		p.deliver(1, 1)
		p.now = noon.Add(time.Hour) // a commit is due
		wantCorrupt("copy", panics(p.s, entry(1000, Copy{Account: 1, Mailbox: 1, UIDs: all, To: "Archive", Time: noon})))
		p.s.Close()
		if open(t, p.s.cfg).Applied() == 1000 {
			t.Errorf("%s: the incomplete copy was committed", sql)
		}
	}
}

func TestCheckFindsInNewLayouts(t *testing.T) {
	t.Parallel()
	for _, sql := range []string{
		"DELETE FROM message_new WHERE uid = 3", "UPDATE message_new SET system = 1 WHERE uid = 3", "UPDATE conversion SET arrival = 5",
		"DELETE FROM prefix", "INSERT INTO prefix VALUES (99, x'00')", "UPDATE prefix SET prefix = x'00'", "DELETE FROM message_old",
		"UPDATE pack SET dead = 1", "UPDATE pack SET slots = slots + 1, dead = 1", "UPDATE pack SET last = 63 WHERE id = 1",
		"DELETE FROM pack WHERE id = 2", "UPDATE message SET pack = 2 WHERE uid = 3", "INSERT INTO pack_data VALUES (9, x'00')",
		"DELETE FROM packed_body WHERE body = 3", "UPDATE packed_body SET pack = 2 WHERE body = 3", "INSERT INTO summary VALUES (3, x'00')",
	} {
		p := newPackedShard(t, 130)
		p.deliver(1, 2)
		_, err := Convert(p.s)
		if !strings.Contains(sql, "message_new") && !strings.Contains(sql, "conversion") {
			err = p.tryPack(PackOptions{})
			p.deliver(1, 2)
		}
		if p.db().change(sql).count() == 0 || err != nil {
			t.Fatal(sql, err, p.db().err)
		}
		if p.s.Check(t.Context()) == nil {
			t.Errorf("Check finds nothing after %s", sql)
		}
	}
}

func TestConversionOnFullDisk(t *testing.T) {
	t.Parallel()
	p := newPackedShard(t, 150)
	fillDisk(p.s)
	if err := p.tryPack(PackOptions{}); !errors.Is(err, covey.DiskFull) {
		t.Fatalf("got %v, want a full disk", err)
	}
	err := p.s.Recover(func(after uint64, apply func([]seglog.Command) []any) error {
		apply(p.log[after:])
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Convert(p.s); !errors.Is(err, covey.DiskFull) {
		t.Errorf("right after the recovery: got %v, want a full disk", err)
	}
	p.verify()
	p.now = p.now.Add(commitRetryDelay)
	p.pack(PackOptions{}, 64, 86)
}

func TestCorruptPackIsDroppedOnceUnused(t *testing.T) {
	t.Parallel()
	p := newPackedShard(t, 128)
	p.pack(PackOptions{}, 64, 64)
	p.apply(Expunge{Account: 1, Mailbox: 1, UIDs: []UIDRange{{1, 1}}, Retain: Retention{Time: noon}})
	p.expunge(UIDRange{2, 65})
	p.db().change("UPDATE pack_data SET data = x'00' WHERE id = 1").run()
	p.db().packs.open = nil

	if err := Vacuum(t.Context(), p.s); !errors.Is(err, ErrCorruptPack) {
		t.Errorf("while a retained message needs its summary: got %v, want a corrupt pack", err)
	}
	if free := p.db().query("PRAGMA freelist_count").scalar(); free != 0 {
		t.Errorf("the database was not rewritten: it has %d free pages", free)
	}
	p.wantRows(map[string]int64{"pack": 2, "pack WHERE slots = 63": 1})

	p.apply(Purge{IDs: []uint64{1}})
	p.pack(PackOptions{}, 63)
}

func TestDeletingDraftReadsNoOtherPrefix(t *testing.T) {
	t.Parallel()
	p := newPackedShard(t, 40)
	p.pack(PackOptions{}, 40)
	reply := message.Heading{ID: 1000, Parents: []message.Key{1}, Answer: true}
	p.apply(Append{
		Account: 1, Mailbox: Inbox, Flags: covey.Flags{System: covey.Draft}, Time: noon,
		Heading: reply.Encode(), Summary: []byte("draft"), Body: Body{Inline: []byte("x"), Size: 1},
	})
	defer CorruptPacks(p.s)()
	p.apply(Expunge{Account: 1, Mailbox: 1, UIDs: []UIDRange{{41, 41}}, Retain: Retention{Time: noon}})
}
