package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
	"github.com/covey-mail/covey/transfer/transfertest"
)

var (
	noon    = time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC) // a Monday
	allUIDs = []storage.UIDRange{{First: 1, Last: storage.MaxUID}}
)

const testKey = "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A memStore is a Store in memory.
type memStore struct {
	mu      sync.Mutex
	objects map[string][]byte
	gets    int
	fail    func(op, name string) error // called before each change
}

func newMemStore() *memStore     { return &memStore{objects: map[string][]byte{}} }
func (*memStore) String() string { return "memory" }

func (s *memStore) change(op, name string, apply func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fail != nil {
		if err := s.fail(op, name); err != nil {
			return err
		}
	}
	apply()
	return nil
}

func (s *memStore) Put(_ context.Context, name string, data []byte) error {
	return s.change("put", name, func() { s.objects[name] = bytes.Clone(data) })
}

func (s *memStore) Delete(_ context.Context, name string) error {
	return s.change("delete", name, func() { delete(s.objects, name) })
}

func (s *memStore) Get(_ context.Context, name string, offset, length int64) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gets++
	data, ok := s.objects[name]
	if !ok {
		return nil, covey.Errorf(covey.NotFound, "no object %s", name)
	}
	size := int64(len(data))
	return bytes.Clone(data[min(offset, size):min(offset+length, size)]), nil
}

func (s *memStore) List(_ context.Context, prefix string, fn func(Object) error) error {
	s.mu.Lock()
	objects := maps.Clone(s.objects)
	s.mu.Unlock()
	for name, data := range objects {
		if strings.HasPrefix(name, prefix) {
			if err := fn(Object{name, int64(len(data))}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *memStore) names(prefix string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.objects)), func(name string) bool { return !strings.HasPrefix(name, prefix) })
}

func (s *memStore) size(prefix string) (n int) {
	for _, name := range s.names(prefix) {
		n += len(s.objects[name])
	}
	return n
}

func (s *memStore) flip(name string, at int) {
	s.objects[name] = bytes.Clone(s.objects[name])
	s.objects[name][at] ^= 1
}

// A fixture is a cluster and a repository with small pages and packs.
type fixture struct {
	t        testing.TB
	ctx      context.Context
	shards   int
	accounts int
	id       covey.ClusterID
	parents  []directory.Ancestor
	domains  []directory.DumpedDomain
	rules    []mailrule.Rule
	texts    map[string][]byte
	audit    []directory.AuditEntry
	cluster  *mailboxtest.Cluster
	direct   *transfer.Client // bypasses beforeCall
	history  []applied
	store    *memStore
	repo     *Repository
	clock    time.Time
	clockMu  sync.Mutex
	rand     *rand.Rand
	serial   uint64
	damage   *shardDamage // of shard 1, as runs see it

	callMu     sync.Mutex
	beforeCall func() error // called before each of a run's requests to the cluster
}

type applied struct {
	shard covey.ShardID
	cmd   storage.Command
}

func newFixture(t testing.TB, shards, accounts int) *fixture {
	f := &fixture{t: t, ctx: t.Context(), shards: shards, accounts: accounts, id: covey.ClusterID{1}, store: newMemStore(), clock: noon, rand: rand.New(rand.NewPCG(1, 2))}
	f.rollBack(0)
	f.repo = must(Create(f.ctx, f.store, must(ParseKey([]byte(testKey)))))
	f.repo.now = func() time.Time { return f.advance(time.Millisecond) }
	s := &f.repo.sizes
	s.piece, s.listBlock, s.pack, s.firstRead, s.pageMessages, s.pageAccounts, s.atomicMessages = 8<<10, 8<<10, 32<<10, 0, 4, 2, 2
	return f
}

func (f *fixture) advance(d time.Duration) time.Time {
	f.clockMu.Lock()
	defer f.clockMu.Unlock()
	f.clock = f.clock.Add(d)
	return f.clock
}

// rollBack replaces the cluster with one that has applied only the first n commands.
func (f *fixture) rollBack(n int) {
	history := f.history[:n]
	f.cluster, f.history = mailboxtest.New(f.t, f.shards), nil
	f.direct = transfertest.Client(f.cluster)
	f.cluster.Lose(func(shard covey.ShardID, cmd storage.Command) bool {
		f.history = append(f.history, applied{shard, cmd})
		return false
	})
	for _, a := range history {
		_, _ = f.cluster.Propose(f.ctx, a.shard, a.cmd) // some failed the first time too
	}
}

func (f *fixture) account(id covey.AccountID) transfer.Account {
	return transfer.Account{ID: id, Shard: directory.ShardFor(id, uint32(f.shards))}
}

func address(id covey.AccountID) string { return fmt.Sprintf("user%d@example.org", id) }

func (f *fixture) dump(_ context.Context, fn func(*directory.Dump) error) error {
	head := &directory.DumpHead{Cluster: f.id.String(), Shards: uint32(f.shards), Version: fmt.Sprint(f.accounts + len(f.domains) + len(f.rules)), Secrets: [][]byte{[]byte("cluster secret")}}
	head.Ancestors, head.Texts = f.parents, f.texts
	err := fn(&directory.Dump{Head: head})
	if err == nil && f.domains != nil {
		err = fn(&directory.Dump{Domains: f.domains})
	}
	for first := 1; first <= f.accounts && err == nil; first += 256 {
		var page directory.Dump
		for id := covey.AccountID(first); int(id) <= min(f.accounts, first+255); id++ {
			page.Accounts = append(page.Accounts, directory.DumpedAccount{
				ID: id, Shard: f.account(id).Shard, Address: directory.DumpedAddress{Local: fmt.Sprint("user", id), Domain: "example.org"}, Created: noon,
			})
		}
		err = fn(&page)
	}
	if err == nil && f.rules != nil {
		err = fn(&directory.Dump{Rules: f.rules})
	}
	if err == nil && f.audit != nil {
		err = fn(&directory.Dump{Audit: f.audit})
	}
	return err
}

func (f *fixture) tryRun() (*RunResult, error) {
	server := transfertest.Server(f.cluster)
	damaged := transfer.NewServer(transfer.ServerConfig{Shards: damagedShards{f.cluster, f.damage}, Mailboxes: f.cluster.Service})
	mail := transfer.NewClient(func(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
		f.callMu.Lock()
		defer f.callMu.Unlock()
		if f.beforeCall != nil {
			if err := f.beforeCall(); err != nil {
				return nil, err
			}
		}
		if f.damage != nil && shard == 1 {
			if f.damage.stopped {
				return nil, errDamaged
			}
			if response, err := damaged.Serve(ctx, shard, request); !errors.Is(err, covey.Denied) { // it is read-only
				return response, err
			}
		}
		return server.Serve(ctx, shard, request)
	})
	mail.RetryTimeout = 0
	return f.repo.Run(f.ctx, Cluster{Mail: mail, Directory: f.dump}, RunOptions{})
}

// run backs up a cluster that does not change meanwhile, and checks that the backup equals it.
func (f *fixture) run() *RunResult {
	f.t.Helper()
	result := must(f.tryRun())
	f.expect(result.ID, f.live())
	return result
}

func (f *fixture) expect(run string, want contents) {
	f.t.Helper()
	if got := f.backedUp(run); !maps.Equal(want, got) {
		f.t.Fatalf("run %s (-want +got):\n%s", run, cmp.Diff(want, got))
	}
}

func (f *fixture) verify() *Report { return must(f.repo.Verify(f.ctx, VerifyOptions{})) }

func (f *fixture) expectIntact() {
	f.t.Helper()
	if problems := f.verify().Problems; len(problems) > 0 {
		f.t.Fatalf("verify: %+v", problems)
	}
}

func (f *fixture) apply(id covey.AccountID, cmd storage.Command) *storage.Result {
	return must(f.cluster.Propose(f.ctx, f.account(id).Shard, cmd))
}

// text returns a unique message that does not compress.
func (f *fixture) text(size int) []byte {
	f.serial++
	b := fmt.Appendf(nil, "Subject: %08d\r\n\r\n", f.serial)
	for len(b) < size {
		b = append(b, byte(f.rand.Uint32()))
	}
	return b
}

func (f *fixture) delivery(text []byte, to ...covey.AccountID) storage.Deliver {
	f.serial++
	d := storage.Deliver{ID: covey.DeliveryID{Node: 1, Boot: 1, Seq: f.serial}, Time: noon, Body: storage.Body{Inline: text, Size: int64(len(text))}}
	for _, id := range to {
		d.Recipients = append(d.Recipients, storage.Recipient{Account: id, Mailbox: storage.Inbox, Prefix: []byte("Delivered-To: " + address(id) + "\r\n")})
	}
	return d
}

func (f *fixture) deliver(id covey.AccountID, n, size int) {
	for range n {
		f.apply(id, f.delivery(f.text(size), id))
	}
}

// mailbox returns the ID of a mailbox, or 0.
func (f *fixture) mailbox(id covey.AccountID, name string) covey.MailboxID {
	box, _ := must(f.cluster.Local(f.account(id).Shard)).Mailbox(id, name)
	return box.ID
}

func (f *fixture) move(id covey.AccountID, from, to string, uids []storage.UIDRange) {
	f.apply(id, storage.Copy{Account: id, Mailbox: f.mailbox(id, from), UIDs: uids, To: to, Time: noon, Move: true})
}

// contents describes each folder, message, record and queue entry by its location.
type contents map[string]string

const damagedText = "damaged"

func summarize(r io.Reader) string {
	data, err := io.ReadAll(r)
	if errors.Is(err, covey.Corrupt) {
		return damagedText
	}
	return fmt.Sprintf("body %x", sha256.Sum256(must(data, err)))
}

func (c contents) addSource(ctx context.Context, id covey.AccountID, s transfer.Source) error {
	folders, err := s.Folders(ctx)
	if err != nil {
		return err
	}
	return forEach(func(f transfer.Folder) error {
		shown := f
		shown.Ref = ""
		c[fmt.Sprintf("%d/%s", id, f.Name)] = fmt.Sprintf("%+v", shown)
		return s.Messages(ctx, f, func(m *transfer.Message) error {
			key := fmt.Sprintf("%d/%s/%s", id, f.Name, m.Key)
			if c[key] = damagedText; m.Err == nil {
				c[key] = fmt.Sprint(m.UID, m.Flags, m.Date.Unix(), m.UIDL, m.Size, " ", summarize(must(m.Open())))
			}
			return nil
		})
	})(folders)
}

func (c contents) addRecord(id covey.AccountID) func(storage.Record) error {
	return func(r storage.Record) error {
		c[fmt.Sprintf("%d record %d %s", id, r.Kind, r.Key)] = fmt.Sprint(r.Value, r.Time.Unix(), r.Expires.IsZero(), r.Expires.Unix())
		return nil
	}
}

func (f *fixture) live() contents {
	c := contents{}
	var errs []error
	for id := covey.AccountID(1); int(id) <= f.accounts; id++ {
		a := f.account(id)
		c[fmt.Sprint(id, " hidden")] = fmt.Sprint(must(f.direct.Folders(f.ctx, a)).Hidden)
		errs = append(errs, c.addSource(f.ctx, id, f.direct.Source(a)), f.direct.Records(f.ctx, a, func(r storage.Record) error {
			if r.Kind == storage.PushRecord { // a backup must not have it
				return nil
			}
			return c.addRecord(id)(r)
		}))
	}
	for shard := covey.ShardID(1); int(shard) <= f.shards; shard++ {
		add := func(key, envelope string, id covey.BodyID) error {
			return f.direct.Bodies(f.ctx, shard, []covey.BodyID{id}, func(_ covey.BodyID, r io.Reader) error {
				c[fmt.Sprint(key, shard, id)] = envelope + summarize(r)
				return nil
			})
		}
		errs = append(errs,
			f.direct.Queue(f.ctx, shard, func(q *storage.Queued) error { return add("queued ", fmt.Sprint(*q), q.Body) }),
			f.direct.Outgoing(f.ctx, shard, func(m *storage.OutgoingMessage) error {
				return add("outgoing ", fmt.Sprint(*m), covey.BodyID(m.Number))
			}))
	}
	return must(c, errors.Join(errs...))
}

func (f *fixture) backedUp(run string) contents {
	return readRun(f.ctx, must(f.repo.OpenRunID(f.ctx, run)), f.accounts)
}

func readRun(ctx context.Context, r *Reader, accounts int) contents {
	c := contents{}
	check := func(err error) {
		if errors.Is(err, covey.Corrupt) {
			c["list"] = damagedText
		} else if err != nil {
			panic(err)
		}
	}
	for id := covey.AccountID(1); int(id) <= accounts; id++ {
		at := transfer.Account{ID: id, Shard: directory.ShardFor(id, uint32(r.Shards()))}
		a, err := r.Account(ctx, at)
		if check(err); err == nil {
			c[fmt.Sprint(id, " hidden")] = fmt.Sprint(a.Hidden)
			check(c.addSource(ctx, id, r.Source(at)))
			check(r.Records(ctx, a, c.addRecord(id)))
		}
	}
	for shard := covey.ShardID(1); int(shard) <= r.Shards(); shard++ {
		check(r.Queue(ctx, shard, func(q *storage.Queued, b Body) error {
			c[fmt.Sprint("queued ", shard, b.ID)] = fmt.Sprint(*q) + summarize(r.OpenBody(ctx, b))
			return nil
		}))
		check(r.Outgoing(ctx, shard, func(m *Outgoing, b Body) error {
			c[fmt.Sprint("outgoing ", shard, b.ID)] = fmt.Sprint(m.OutgoingMessage) + summarize(r.OpenBody(ctx, b))
			return nil
		}))
	}
	return c
}

// bodies counts the messages by account and content.
func (c contents) bodies() map[string]int {
	counts := map[string]int{}
	for key, value := range c {
		if _, sum, ok := strings.Cut(value, "body "); ok {
			owner, _, _ := strings.Cut(key, "/")
			counts[owner+" "+sum]++
		}
	}
	return counts
}

var folderNames = []string{storage.Inbox, storage.Inbox, "Archive", "Trash", "A", "A/B", "C"}

// rearrange makes a random change that neither adds nor removes a message. Many fail, for example
// because a folder does not exist.
func (f *fixture) rearrange() {
	id, name, other, uids := f.pick()
	_, _ = f.cluster.Propose(f.ctx, f.account(id).Shard, []storage.Command{
		storage.Copy{Account: id, Mailbox: f.mailbox(id, name), UIDs: uids, To: other, Time: noon, Move: true},
		storage.Copy{Account: id, Mailbox: f.mailbox(id, name), UIDs: allUIDs, To: other, Time: noon, Move: true},
		storage.StoreFlags{Account: id, Mailbox: f.mailbox(id, name), UIDs: uids, Flags: covey.NewFlags(covey.SystemFlags(f.rand.IntN(32)), "k"+other[:1])},
		storage.CreateMailbox{Account: id, Name: name, Time: noon},
		storage.RenameMailbox{Account: id, From: name, To: other, Time: noon},
		storage.Subscribe{Account: id, Name: name, On: f.rand.IntN(2) == 0},
		storage.RenewValidity{Account: id, Time: noon},
		storage.ChangeRecords{Account: id, Time: noon, Changes: []storage.RecordChange{{Kind: storage.RecordKinds()[f.rand.IntN(5)], Key: name, Value: f.text(30)}}},
		storage.ChangeRecords{Account: id, Time: noon, Changes: []storage.RecordChange{{Op: storage.DropRecords, Kind: storage.SessionRecord}}},
	}[f.rand.IntN(9)])
}

func (f *fixture) pick() (id covey.AccountID, name, other string, uids []storage.UIDRange) {
	id, name = covey.AccountID(1+f.rand.IntN(f.accounts)), folderNames[f.rand.IntN(len(folderNames))]
	box, _ := must(f.cluster.Local(f.account(id).Shard)).Mailbox(id, name)
	first := covey.UID(1 + f.rand.IntN(int(box.UIDNext)+1))
	return id, name, folderNames[f.rand.IntN(len(folderNames))], []storage.UIDRange{{First: first, Last: first + covey.UID(f.rand.IntN(6))}}
}

// change makes any random change.
func (f *fixture) change() {
	id, name, other, uids := f.pick()
	var cmd storage.Command
	switch n := f.rand.IntN(100); {
	case n < 30:
		f.deliver(id, 1+f.rand.IntN(5), 100)
		return
	case n < 33:
		cmd = f.delivery(f.text(f.rand.IntN(20<<10)), id)
	case n < 35:
		cmd = f.outgoing(id)
	case n < 40:
		cmd = storage.Copy{Account: id, Mailbox: f.mailbox(id, name), UIDs: uids, To: other, Time: noon}
	case n < 52:
		cmd = storage.Expunge{Account: id, Mailbox: f.mailbox(id, name), UIDs: uids, Retain: []storage.Retention{{}, {Time: noon}}[n%2]}
	case n < 55:
		cmd = storage.DeleteMailbox{Account: id, Name: name}
	case n < 56:
		cmd = storage.DropAccount{Account: id}
	default:
		f.rearrange()
		return
	}
	_, _ = f.cluster.Propose(f.ctx, f.account(id).Shard, cmd)
}

// outgoing returns a message for both queues.
func (f *fixture) outgoing(from covey.AccountID) storage.Deliver {
	d := f.delivery(f.text(200))
	d.Sender, d.Rest = address(from), []storage.Rest{{Shard: f.account(from + 1).Shard, Account: from + 1, Mailbox: storage.Inbox, Address: address(from + 1)}}
	d.Outgoing = &storage.Outgoing{
		Envelope:   storage.Envelope{Account: from, Expires: noon.Add(day)},
		Recipients: []storage.Addressee{{Address: "far@example.net", Domain: "example.net"}},
	}
	return d
}
