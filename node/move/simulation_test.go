package move

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
	"github.com/covey-mail/covey/transfer/transfertest"
)

var seeds = flag.Int("seeds", 2, "number of histories in TestSimulation")

const (
	user       covey.AccountID = 7
	modelShard covey.ShardID   = 4 // has a copy of the account that never moves
)

// A world has an account that moves between shards 1 to 3, and a model that gets the same commands.
type world struct {
	t      *testing.T
	c      *mailboxtest.Cluster
	server *transfer.Server

	quiet      bool // the account does not change between a mover's requests
	maxChanges int  // after which it is quiet; 0 for no limit

	mu      sync.Mutex // guards the fields below, and makes each change atomic
	rand    *rand.Rand
	home    covey.ShardID
	version uint64
	n       int               // changes so far
	objects map[string]string // every object ID that has been seen
}

func (w *world) Level() uint32 { return directory.LevelGrow }

func (w *world) Shards() covey.ShardID { return 3 }

func (w *world) Locate(context.Context, covey.AccountID) (directory.Account, uint64, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return directory.Account{ID: user, Shard: w.home}, w.version, nil
}

func (w *world) ByID(ctx context.Context, id covey.AccountID) (directory.Account, error) {
	a, _, err := w.Locate(ctx, id)
	return a, err
}

func (w *world) MoveAccount(_ context.Context, c directory.MoveAccount) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.home == c.From && w.version <= c.Version {
		w.home, w.version = c.To, c.Version+1
	}
	return nil
}

func (w *world) reader(shard covey.ShardID) storage.Reader { return must(w.c.Local(shard)) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// mover returns a Mover that loses requests and responses, and crashes after the given number of
// requests. The account changes between them.
func (w *world) mover(requests int) *Mover {
	call := func(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if requests--; requests < 0 {
			return nil, covey.Errorf(covey.Internal, "crashed")
		}
		if w.rand.IntN(4) == 0 && !w.quiet && (w.maxChanges == 0 || w.n < w.maxChanges) {
			w.change()
		}
		response, err := w.server.Serve(ctx, shard, request)
		if w.rand.IntN(16) == 0 {
			return nil, covey.Errorf(covey.Unknown, "the leader changed")
		}
		return response, err
	}
	return New(Config{Directory: w, Mail: transfer.NewClient(call), Led: func() map[covey.ShardID]storage.Reader {
		return map[covey.ShardID]storage.Reader{1: w.reader(1), 2: w.reader(2), 3: w.reader(3)}
	}})
}

// change applies a random command to the account and to the model, unless the account is frozen.
func (w *world) change() {
	if must(w.reader(w.home).MoveState(user)).Phase > storage.Leaving {
		if _, err := w.c.Propose(w.t.Context(), w.home, storage.Subscribe{Account: user, Name: "x", On: true}); !errors.Is(err, storage.ErrMoved) {
			w.t.Errorf("changing a frozen account: got %v, want ErrMoved", err)
		}
		return
	}
	w.n++
	seed := w.rand.Uint64()
	var kinds [2]covey.Kind
	for i, shard := range []covey.ShardID{w.home, modelShard} {
		if _, err := w.c.Propose(w.t.Context(), shard, w.command(rand.New(rand.NewPCG(seed, 0)), shard)); err != nil {
			kinds[i] = covey.KindOf(err)
		}
	}
	if kinds[0] != kinds[1] {
		w.t.Errorf("change %d: got %v, but the model got %v", w.n, kinds[0], kinds[1])
	}
}

func (w *world) command(r *rand.Rand, shard covey.ShardID) storage.Command {
	names := []string{storage.Inbox, storage.Inbox, "Drafts", "a", "a/b", "c"}
	name, other, now := names[r.IntN(len(names))], names[r.IntN(len(names))], time.Unix(1_800_000_000+int64(w.n), 0)
	box, _ := w.reader(shard).Mailbox(user, name)
	uid := covey.UID(1 + r.IntN(int(box.UIDNext)+1))
	uids := []storage.UIDRange{{First: uid, Last: uid + 1}}
	text := fmt.Appendf(nil, "Subject: %d\r\n\r\n", w.n)
	heading := message.Heading{ID: message.Key(1000 + w.n)}
	if r.IntN(2) == 0 {
		heading.Parents = []message.Key{message.Key(1 + r.IntN(4))}
	}
	deliver := storage.Deliver{
		ID: w.c.Service.NewDeliveryID(), Time: now, Recipients: []storage.Recipient{{Account: user, Mailbox: name, Prefix: []byte("X: y\r\n")}},
		Hash: [16]byte{byte(w.n), byte(w.n >> 8), 1}, Heading: heading.Encode(), Summary: text, Body: storage.Body{Inline: text, Size: int64(len(text))},
	}
	switch r.IntN(20) {
	case 0, 1:
		return storage.CreateMailbox{Account: user, Name: name, Time: now}
	case 2:
		return storage.DeleteMailbox{Account: user, Name: name, Retain: storage.Retention{Time: now}}
	case 3:
		return storage.RenameMailbox{Account: user, From: name, To: other, Time: now}
	case 4, 5:
		return storage.StoreFlags{Account: user, Mailbox: box.ID, UIDs: uids, Flags: covey.NewFlags(covey.SystemFlags(r.IntN(4)), "k")}
	case 6, 7:
		return storage.Expunge{Account: user, Mailbox: box.ID, UIDs: uids, Retain: storage.Retention{Time: now}}
	case 8, 9:
		return storage.Copy{Account: user, Mailbox: box.ID, UIDs: uids, To: other, Time: now, Move: r.IntN(2) == 0}
	case 10:
		return storage.Subscribe{Account: user, Name: name, On: r.IntN(2) == 0}
	case 11:
		kinds := storage.RecordKinds()
		change := storage.RecordChange{Kind: kinds[r.IntN(len(kinds))], Key: name, Value: text}
		return storage.ChangeRecords{Account: user, Time: now, Changes: []storage.RecordChange{change}}
	case 12:
		ids := storage.RetainedIDs(must(w.reader(shard).Retained(storage.RetainedQuery{Account: user, Limit: 2})))
		if r.IntN(2) == 0 {
			return storage.Purge{IDs: ids}
		}
		return storage.Undelete{Account: user, IDs: ids, Time: now}
	case 13:
		deliver.Outgoing = &storage.Outgoing{
			Envelope: storage.Envelope{Account: user, NotBefore: now.Add(time.Hour)}, Recipients: []storage.Addressee{{Address: "a@example.net", Domain: "example.net"}},
		}
		if drafts, err := w.reader(shard).Mailbox(user, "Drafts"); err == nil {
			deliver.Outgoing.Draft = &storage.Draft{Mailbox: drafts.ID, UID: drafts.UIDNext - 1, To: "Sent"}
		}
	case 14:
		deliver.Hash = [16]byte{byte(r.IntN(w.n)), 0, 1} // a resend
	}
	return deliver
}

func (w *world) text(shard covey.ShardID, id covey.BodyID) string {
	content := must(w.c.Service.StoredBody(w.t.Context(), shard, id))
	return string(must(io.ReadAll(io.NewSectionReader(content, 0, content.Size()))))
}

// describe lists what a client can see of the account, in terms that are the same in every shard.
func (w *world) describe(shard covey.ShardID) (lines []string) {
	r := w.reader(shard)
	add := func(v ...any) { lines = append(lines, fmt.Sprintln(v...)) }
	threads, names := map[uint64]int{}, map[covey.MailboxID]string{}
	for _, box := range must(r.Mailboxes(user)) {
		id := box.ID
		box.ID, names[id] = 0, box.Name
		if add(box); id == 0 || box.NoSelect {
			continue
		}
		for _, since := range []covey.ModSeq{1, box.HighestModSeq / 2, box.HighestModSeq - 1} {
			changes := must(r.Changes(user, id, since))
			add(since, changes.Expunged, len(changes.Changed))
		}
		must(0, r.Messages(w.t.Context(), storage.Query{Mailbox: id, Identity: true, Summary: true}, func(m *storage.Message) error {
			threads[m.Conversation] = cmp.Or(threads[m.Conversation], len(threads)+1)
			add(m.UID, m.ModSeq, m.Flags, m.Date, m.Size, m.Prefix, m.UIDL, m.Summary, threads[m.Conversation], w.text(shard, m.Body))
			if shard != modelShard {
				key := fmt.Sprint(box.Name, box.UIDValidity, m.UID)
				ids := fmt.Sprint(must(r.ObjectID(user, storage.MailboxObject, uint64(id))),
					must(r.ObjectID(user, storage.EmailObject, uint64(m.Body))), must(r.ObjectID(user, storage.ThreadObject, m.Conversation)))
				if w.objects[key] = cmp.Or(w.objects[key], ids); w.objects[key] != ids {
					w.t.Errorf("the object IDs of %s changed from %s to %s", key, w.objects[key], ids)
				}
			}
			return nil
		}))
	}
	add(must(r.Account(user)), must(r.RetainedTotal(user)))
	for _, e := range must(r.Retained(storage.RetainedQuery{Account: user, Limit: 1000})) {
		add(e.Folder, e.Deleted, e.Message.Flags, e.Message.Size, e.Message.UIDL)
	}
	for _, kind := range storage.RecordKinds() {
		for _, record := range must(r.Records(user, kind, "", 100)) {
			add(kind, record.Key, record.Value)
		}
	}
	var queued []string
	for _, m := range must(r.OutgoingAfter(0, 1000)) {
		queued = append(queued, fmt.Sprint(m.Envelope, m.Recipients, w.text(shard, covey.BodyID(m.Number))))
	}
	for _, l := range must(r.Letters(user, 0, 1000)) {
		queued = append(queued, fmt.Sprint(l.Hash, names[l.Copy.Mailbox], l.Copy.UID))
	}
	slices.Sort(queued)
	return append(lines, queued...)
}

// check verifies that the account is whole in its home, and that the other shards have none of it.
func (w *world) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if diff := gocmp.Diff(w.describe(modelShard), w.describe(w.home)); diff != "" {
		w.t.Fatalf("shard %d differs from the model (-model +shard):\n%s", w.home, diff)
	}
	for shard := covey.ShardID(1); shard <= 3; shard++ {
		state := w.reader(shard).(storage.State)
		if errs := state.Check(w.t.Context()); len(errs) > 0 || len(must(state.Moves()).Unfinished) > 0 {
			w.t.Fatalf("shard %d: %v, %+v", shard, errs, must(state.Moves()))
		}
		if live := must(state.Live()); shard != w.home && len(live)+len(must(state.Fingerprints(0, 1))) > 0 {
			w.t.Fatalf("shard %d still has data: %v", shard, live)
		}
	}
}

// TestSimulation moves an account that is in use, with movers that compete and crash.
func TestSimulation(t *testing.T) {
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			open := mailboxtest.New
			if seed%2 == 1 {
				open = mailboxtest.OnDisk
			}
			c := open(t, 4)
			synctest.Test(t, func(t *testing.T) { simulate(t, c, uint64(seed)) })
		})
	}
}

func simulate(t *testing.T, c *mailboxtest.Cluster, seed uint64) {
	w := &world{t: t, c: c, server: transfertest.Server(c), rand: rand.New(rand.NewPCG(seed, 1)), home: 1, objects: map[string]string{}}
	plan := rand.New(rand.NewPCG(seed, 2))
	for range 40 {
		w.change()
	}
	for round := range 5 {
		w.check()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		var nodes sync.WaitGroup
		move := func(requests int, to covey.ShardID) {
			nodes.Go(func() {
				err := w.mover(requests).Move(ctx, Request{Account: user, To: to})
				if err != nil && round%2 == 0 { // in the other rounds, the movers crash
					t.Errorf("round %d: %v", round, err)
				}
			})
		}
		to := w.home%3 + 1
		if round%2 == 0 {
			move(1<<30, to)
		} else {
			move(plan.IntN(90), to)
			move(plan.IntN(90), to%3+1)
		}
		w.mover(1 << 30).Run(ctx)
		nodes.Wait()
		if cancel(); round%2 == 0 && w.home != to {
			t.Fatalf("round %d: the account is in shard %d, want %d", round, w.home, to)
		}
	}
	w.check()
}

func TestMoveInSmallPages(t *testing.T) {
	pagesize.Set(t, 2)
	inWorld(t, func(w *world) {
		for _, to := range []covey.ShardID{2, 3} {
			w.maxChanges = w.n + 50 // the mover would never catch up
			w.moveTo(to)
			w.check()
		}
	})
}

func TestMoveNoticesMissingDeletedMail(t *testing.T) {
	inEmptyWorld(t, func(w *world) {
		ctx := w.t.Context()
		w.deliver(1, "a")
		must(w.c.Propose(ctx, 1, storage.Expunge{
			Account: user, Mailbox: must(w.reader(1).Mailbox(user, storage.Inbox)).ID,
			UIDs: []storage.UIDRange{{First: 1, Last: 1}}, Retain: storage.Retention{Time: time.Now()},
		}))
		lossy := transfer.NewClient(func(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
			must(w.c.Propose(ctx, 2, storage.Purge{IDs: storage.RetainedIDs(must(w.reader(2).OldestRetained(1)))}))
			return w.server.Serve(ctx, shard, request)
		})
		if err := New(Config{Directory: w, Mail: lossy}).Move(ctx, Request{Account: user, To: 2}); !errors.Is(err, covey.Conflict) || w.home != 1 {
			w.t.Errorf("the account is in shard %d; error %v", w.home, err)
		}
	})
}
