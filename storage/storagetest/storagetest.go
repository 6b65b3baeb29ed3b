// Package storagetest is the conformance suite for implementations of storage.State. It tests the
// effects and errors of each command and the results of each query, and verifies that the running
// hash and all readable state match the in-memory reference.
//
// Each test applies commands to a state through its own Log. At the end, the state's invariants are
// checked, and the state is compared with the result of applying the same commands to
// storage.OpenMemory.
package storagetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
)

// An Opener opens the state at cfg.Path. A persistent implementation must return the same data when
// it is given the same path again.
type Opener func(t testing.TB, cfg storage.Config) storage.State

// A Carrier transfers a state to another node through a snapshot and closes the original. It
// returns the restored state, whose bodies must be in the given log.
type Carrier func(t testing.TB, s storage.State, log *Log) storage.State

// A section is a named group of tests.
type section struct {
	name string
	run  func(*testing.T, Opener)
}

// Run runs the suite against an implementation.
func Run(t *testing.T, open Opener) {
	for _, p := range append(sections(), section{"locations", testLocations}) {
		t.Run(p.name, func(t *testing.T) { p.run(t, open) })
	}
}

// RunCarried runs the suite while repeatedly transferring the state through snapshots. It skips the
// tests of body locations, because a transfer changes those. Short mode also skips the random
// tests.
func RunCarried(t *testing.T, open Opener, carry Carrier) {
	carried := func(t testing.TB, cfg storage.Config) storage.State {
		return &carriedState{State: open(t, cfg), carry: carry}
	}
	for _, p := range sections() {
		if !strings.HasPrefix(p.name, "random") || !testing.Short() {
			t.Run(p.name, func(t *testing.T) { p.run(t, carried) })
		}
	}
}

// A carriedState is a state that is occasionally transferred between two commands.
type carriedState struct {
	storage.State
	carry Carrier
	n     int // commands so far
}

// maybeCarry transfers a carriedState after its 5th, 50th and 500th command. Transfers are rare
// because each one syncs the disk many times.
func maybeCarry(t testing.TB, s storage.State, log *Log) {
	c, ok := s.(*carriedState)
	if !ok {
		return
	}
	if c.n++; c.n == 5 || c.n == 50 || c.n == 500 {
		c.State = c.carry(t, c.State, log)
	}
}

func sections() []section {
	return []section{
		{"deliver", testDeliver}, {"repeat", testRepeat}, {"ask about resends", testAskAboutResends}, {"append", testAppend}, {"chunks", testChunks},
		{"flags", testFlags}, {"keywords", testKeywords}, {"expunge", testExpunge}, {"copy", testCopy},
		{"names", testNames}, {"create", testCreate}, {"delete", testDelete}, {"rename", testRename},
		{"subscribe", testSubscribe}, {"drop", testDropAccount}, {"clocks", testClocks},
		{"read", testRead}, {"view", testView}, {"changes", testChanges}, {"queue", testQueue}, {"any mailbox", testAnyMailbox}, {"outgoing", testOutgoing}, {"forwarded once", testForwardedOnce}, {"owners", testOwners}, {"records", testRecords},
		{"records after a wrong clock", testRecordsAfterWrongClock},
		{"filters", testFiled}, {"actions", testActions}, {"scheduled", testScheduled}, {"recalled", testRecalled}, {"random scheduled", testRandomScheduled},
		{"conversations", testConversations}, {"conversation cleanup", testConversationCleanup}, {"describe", testDescribe}, {"recent", testSaveRecent},
		{"retention", testRetention}, {"retained folders", testRetainedFolders}, {"retention limits", testRetentionLimits},
		{"identical retained messages", testRetainedTwins},
		{"removal", testRemoval}, {"removal and deleted mail", testRemovalAndDeletedMail}, {"removal and folders", testRemovalAndFolders},
		{"snoozes", testSnoozes},
		{"import", testImport}, {"adoption", testAdoption}, {"renew validity", testRenewValidity}, {"fingerprints", testFingerprints}, {"account pages", testAccountPages},
		{"account changes", testAccountChanges}, {"backup mark", testBackupMark},
		{"random", testRandom},
		{"random outgoing", testRandomOutgoing},
	}
}

// Shard is the shard ID that the suite uses.
const Shard covey.ShardID = 3

// noon is the time of the first command of a test.
var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// numAccounts is the number of accounts that the suite's commands use.
const numAccounts = 4

// A driver applies commands to a state.
type driver struct {
	t     testing.TB
	open  Opener
	cfg   storage.Config
	log   *Log
	state storage.State
	now   time.Time
	seq   uint64
}

func newDriver(t testing.TB, open Opener) *driver {
	t.Helper()
	d := makeDriver(t, open)
	t.Cleanup(d.finish)
	return d
}

// makeDriver is like newDriver, but the caller must call finish.
func makeDriver(t testing.TB, open Opener) *driver {
	t.Helper()
	d := &driver{
		t: t, open: open, log: &Log{}, now: noon,
		cfg: storage.Config{Shard: Shard, Path: filepath.Join(t.TempDir(), "shard")},
	}
	d.state = open(t, d.cfg)
	return d
}

// finish checks the state and compares it with the reference.
func (d *driver) finish() {
	d.t.Helper()
	if !d.t.Failed() {
		d.compare(d.reference())
	}
	if err := d.state.Close(); err != nil {
		d.t.Errorf("close: %v", err)
	}
}

// reference returns an in-memory state with the same commands applied.
func (d *driver) reference() storage.State {
	ref := storage.OpenMemory(d.cfg)
	ref.Apply(d.log.After(0))
	return ref
}

func (d *driver) compare(ref storage.State) {
	d.t.Helper()
	for _, err := range d.state.Check(context.Background()) {
		d.t.Errorf("check: %v", err)
	}
	for _, err := range storage.CheckBodies(context.Background(), d.state, d.log) {
		d.t.Errorf("check bodies: %v", err)
	}
	i, h := d.state.Hash()
	wantI, wantH := ref.Hash()
	if i != wantI || h != wantH {
		d.t.Errorf("hash is %d/%x, want %d/%x as in the reference", i, h, wantI, wantH)
	}
	if diff := quickDiff(dump(d.t, ref), dump(d.t, d.state)); diff != "" {
		d.t.Errorf("state differs from the reference (-want +got):\n%s", diff)
	}
}

func (d *driver) apply(c storage.Command) *storage.Result {
	r := d.state.Apply([]seglog.Command{d.log.Append(c)})[0].(*storage.Result)
	maybeCarry(d.t, d.state, d.log)
	return r
}

func (d *driver) must(c storage.Command) *storage.Result {
	d.t.Helper()
	r := d.apply(c)
	if r.Err != nil {
		d.t.Fatalf("%T: %v", c, r.Err)
	}
	return r
}

// mustFail applies a command that must fail with the given kind of error and change nothing.
func (d *driver) mustFail(c storage.Command, kind covey.Kind) {
	d.t.Helper()
	before := dump(d.t, d.state)
	r := d.apply(c)
	if !errors.Is(r.Err, kind) {
		d.t.Errorf("%+v: error %v, want kind %q", c, r.Err, kind)
	}
	if diff := quickDiff(before, dump(d.t, d.state)); diff != "" {
		d.t.Errorf("%T failed but changed the state (-before +after):\n%s", c, diff)
	}
}

func (d *driver) id() covey.DeliveryID {
	d.seq++
	return covey.DeliveryID{Node: 1, Boot: 1, Seq: d.seq}
}

// delivery returns a Deliver of text to one mailbox.
func (d *driver) delivery(a covey.AccountID, mailbox, text string) storage.Deliver {
	return storage.Deliver{
		ID: d.id(), Time: d.now, Summary: []byte("summary of " + text),
		Recipients: []storage.Recipient{{Account: a, Mailbox: mailbox}},
		Body:       inline(text),
	}
}

// deliver delivers n messages to a mailbox and returns the mailbox's ID.
func (d *driver) deliver(a covey.AccountID, mailbox string, n int) covey.MailboxID {
	d.t.Helper()
	var id covey.MailboxID
	for i := range n {
		id = d.must(d.delivery(a, mailbox, fmt.Sprintf("message %d\r\n", i))).Placed[0].Mailbox
	}
	return id
}

func inline(text string) storage.Body {
	return storage.Body{Inline: []byte(text), Size: int64(len(text))}
}

func (d *driver) create(a covey.AccountID, name string) storage.Mailbox {
	d.t.Helper()
	return d.must(storage.CreateMailbox{Account: a, Name: name, Time: d.now}).Mailbox
}

// mailbox returns a mailbox that must exist.
func (d *driver) mailbox(a covey.AccountID, name string) storage.Mailbox {
	d.t.Helper()
	mb, err := d.state.Mailbox(a, name)
	if err != nil {
		d.t.Fatalf("mailbox %q of account %d: %v", name, a, err)
	}
	return mb
}

// wantMissing reports an error if the mailbox exists.
func (d *driver) wantMissing(a covey.AccountID, name string) {
	d.t.Helper()
	if mb, err := d.state.Mailbox(a, name); !errors.Is(err, covey.NotFound) {
		d.t.Errorf("mailbox %q of account %d: %+v, error %v; want it not found", name, a, mb, err)
	}
}

// messages returns the messages that q selects.
func (d *driver) messages(q storage.Query) []storage.Message {
	d.t.Helper()
	return messages(d.t, d.state, q)
}

func messages(t testing.TB, state storage.State, q storage.Query) []storage.Message {
	t.Helper()
	var list []storage.Message
	err := state.Messages(context.Background(), q, func(m *storage.Message) error {
		list = append(list, *m)
		return nil
	})
	if err != nil {
		t.Fatalf("messages %+v: %v", q, err)
	}
	return list
}

// uids returns the individual UIDs in a mailbox.
func (d *driver) uids(id covey.MailboxID) []covey.UID {
	d.t.Helper()
	var list []covey.UID
	for _, m := range d.messages(storage.Query{Mailbox: id}) {
		list = append(list, m.UID)
	}
	return list
}

// equal reports an error if got differs from want.
func (d *driver) equal(label string, got, want any) {
	d.t.Helper()
	if diff := quickDiff(want, got); diff != "" {
		d.t.Errorf("%s (-want +got):\n%s", label, diff)
	}
}

// runs builds ranges from pairs of first and last UIDs.
func runs(pairs ...covey.UID) []storage.UIDRange {
	var list []storage.UIDRange
	for i := 0; i < len(pairs); i += 2 {
		list = append(list, storage.UIDRange{First: pairs[i], Last: pairs[i+1]})
	}
	return list
}

var all = runs(1, 1<<32-1)

// A stateDump holds everything that readers can see of a state, except body locations.
type stateDump struct {
	Accounts  []storage.Account
	Mailboxes []storage.Mailbox
	Views     map[covey.MailboxID]mailboxDump
	Bodies    map[covey.BodyID]int64 // body sizes
	Queue     []storage.Queued
	Summaries []string // of the queued deliveries
	Outgoing  outboundDump

	Conversations map[uint64][]storage.Located
	Undescribed   []covey.BodyID
	Records       []storage.Record
	Letters       []storage.Letter
	Fingerprints  []storage.Fingerprint
	Retained      retainedDump
}

type mailboxDump struct {
	Mailbox  storage.Mailbox
	UIDs     []storage.UIDRange
	Unseen   covey.UID
	Messages []storage.Message
	Headings [][]byte
	Expunged []storage.UIDRange
}

func dump(t testing.TB, state storage.State) stateDump {
	t.Helper()
	p := stateDump{Views: map[covey.MailboxID]mailboxDump{}, Bodies: map[covey.BodyID]int64{}, Conversations: map[uint64][]storage.Located{}}
	for a := covey.AccountID(1); a <= numAccounts; a++ {
		account, err := state.Account(a)
		if err != nil {
			t.Fatalf("account %d: %v", a, err)
		}
		p.Accounts = append(p.Accounts, account)
		p.Records = append(p.Records, recordsOf(t, state, a)...)
		scheduled, err := state.Letters(a, 0, 1000)
		if err != nil {
			t.Fatalf("scheduled messages of account %d: %v", a, err)
		}
		p.Letters = append(p.Letters, scheduled...)
		list, err := allMailboxes(state, a)
		if err != nil {
			t.Fatalf("mailboxes of account %d: %v", a, err)
		}
		p.Mailboxes = append(p.Mailboxes, list...)
		for _, mb := range list {
			if mb.ID > 0 && !mb.NoSelect {
				p.Views[mb.ID] = dumpMailbox(t, state, mb, p.Bodies)
			}
		}
	}
	p.readConversations(t, state)
	p.Fingerprints = fingerprints(t, state, 0, 1000)
	p.Queue = queueOf(t, state)
	for _, q := range p.Queue {
		summary, err := state.Summary(q.Body)
		if err != nil {
			t.Fatalf("summary of body %d: %v", q.Body, err)
		}
		p.Summaries = append(p.Summaries, string(summary))
	}
	p.Outgoing = dumpOutbound(t, state)
	p.Retained = dumpRetained(t, state)
	return p
}

func dumpMailbox(t testing.TB, state storage.State, mb storage.Mailbox, bodies map[covey.BodyID]int64) mailboxDump {
	t.Helper()
	var v mailboxDump
	var err error
	if v.Mailbox, v.UIDs, v.Unseen, err = state.View(mb.Account, mb.ID); err != nil {
		t.Fatalf("view of mailbox %d: %v", mb.ID, err)
	}
	v.Messages = messages(t, state, storage.Query{Mailbox: mb.ID, Summary: true, Identity: true})
	changes, err := state.Changes(mb.Account, mb.ID, 0)
	if err != nil {
		t.Fatalf("changes of mailbox %d: %v", mb.ID, err)
	}
	v.Expunged = changes.Expunged
	located := messages(t, state, storage.Query{Mailbox: mb.ID, Extents: true})
	both := messages(t, state, storage.Query{Mailbox: mb.ID, Summary: true, Extents: true})
	for _, m := range messages(t, state, storage.Query{Mailbox: mb.ID, Heading: true}) {
		v.Headings = append(v.Headings, m.Heading)
	}
	for i, m := range v.Messages {
		extents, err := state.Body(m.Body)
		if err != nil {
			t.Fatalf("body %d: %v", m.Body, err)
		}
		if !slices.Equal(located[i].Extents, extents) || !slices.Equal(both[i].Extents, extents) || !bytes.Equal(both[i].Summary, m.Summary) {
			t.Errorf("body %d is at %v, with its message %v; with the summary too: %+v", m.Body, extents, located[i].Extents, both[i])
		}
		bodies[m.Body] = 0
		for _, e := range extents {
			bodies[m.Body] += int64(e.Length)
		}
	}
	return v
}
