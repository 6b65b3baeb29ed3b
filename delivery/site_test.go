package delivery_test

import (
	"context"
	"crypto/ed25519"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

// A site is a Service with a real directory and two shards. The test plays the part of package
// outbound. Each account has a name, by which the test knows it whatever its address is.
type site struct {
	fixture
	t      *testing.T
	dir    *directory.Service
	state  *directory.State
	people map[string]directory.Account
	down   map[covey.ShardID]error // what Config.Reachable returns
	memory *memory.Budget
	verify func(context.Context, covey.Address) error // ForwardConfig.VerifyRecipient

	keys            map[string]string // names of DKIM keys, by domain
	marksSubmitters bool              // what Config.RejectSupported returns; no filter.Sorter removes the field here
}

const siteShards = 2

func newSite(t *testing.T, level uint32) *site {
	c := mailboxtest.New(t, siteShards)
	s := &site{t: t, people: make(map[string]directory.Account)}
	state, err := directory.OpenState(directory.Config{Path: filepath.Join(t.TempDir(), "directory.db")})
	s.must(err)
	s.state = state
	t.Cleanup(func() { s.must(state.Close()) })
	s.dir, err = directory.New(directory.ServiceConfig{State: state, Proposer: directorytest.Direct(state), Now: c.Now})
	s.must(err)
	s.must(s.dir.Found(t.Context(), directory.Found{Cluster: covey.ClusterID{1}, Shards: siteShards, First: &directory.AddNode{
		ID: 1, Key: make(ed25519.PublicKey, ed25519.PublicKeySize),
		NodeInfo: directory.NodeInfo{Peer: "127.0.0.1:7947", Gossip: "127.0.0.1:7946", Version: "test", Level: level},
	}}))
	for _, name := range []string{"a.test", "b.test"} {
		s.must(s.dir.AddDomain(t.Context(), name))
	}
	s.memory = memory.New(64<<20, 0)
	yes := func() bool { return true }
	s.fixture = fixture{delivery.New(delivery.Config{
		Directory: s.dir, Mailboxes: c.Service, Shards: c, Now: c.Now, Node: 1, Boot: 1, CheckMigrating: s.dir.CheckMigrating,
		ExpansionMemory: s.memory,
		RejectSupported: func() bool { return s.marksSubmitters },
		Reachable:       func(_ context.Context, id covey.ShardID) error { return s.down[id] },
		Forward: &delivery.ForwardConfig{
			Directory: s.dir, Logger: slog.New(slog.DiscardHandler), Hostnames: func() []string { return []string{"mx1.host.test", "mx2.other.test"} },
			VerifyRecipient: func(ctx context.Context, to covey.Address) error { return s.verify(ctx, to) },
		},
		Outgoing: &delivery.OutgoingConfig{
			Supported: yes, Holds: yes, Lifetime: time.Hour, Key: func(domain string) string { return s.keys[domain] }, Ready: func(covey.ShardID) {},
		},
	}), c}
	return s
}

// atBothLevels runs a test as in an upgraded cluster, and as in one that queues mail in the previous
// format.
func atBothLevels(t *testing.T, fn func(*testing.T, *site)) {
	for name, level := range map[string]uint32{"upgraded": directory.LevelOwners, "upgrading": directory.LevelTeam} {
		t.Run(name, func(t *testing.T) { fn(t, newSite(t, level)) })
	}
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) at(address string) covey.Address {
	if !strings.Contains(address, "@") {
		return covey.Address{Local: address}
	}
	return directorytest.Address(s.t, address)
}

// add creates an account, a second after whatever came before.
func (s *site) add(name, address string) directory.Account {
	s.c.Advance(time.Second)
	s.people[name] = directorytest.Add(s.t, s.dir, address, "")
	return s.people[name]
}

// alias creates an alias or replaces its targets.
func (s *site) alias(address string, targets ...string) {
	c := directory.EditAlias{Address: s.at(address)}
	if _, err := s.dir.Alias(c.Address); err == nil {
		c.Edit = directory.ReplaceTargets
	}
	for _, to := range targets {
		c.Targets = append(c.Targets, s.at(to))
	}
	s.must(s.dir.EditAlias(s.t.Context(), c))
}

func (s *site) forward(address, to string) {
	s.must(s.dir.SetForwarding(s.t.Context(), s.at(address), directory.Forwarding{To: []covey.Address{s.at(to)}}))
}

func (s *site) remove(address string) directory.Retained {
	s.c.Advance(time.Second)
	r, err := s.dir.RetainAccount(s.t.Context(), s.at(address))
	s.must(err)
	return r
}

func (s *site) purge(address string) {
	_, err := s.dir.PurgeAccount(s.t.Context(), s.remove(address))
	s.must(err)
}

// rename renames an account and frees its old address.
func (s *site) rename(from, to string) {
	_, err := s.dir.RenameAccount(s.t.Context(), s.at(from), s.at(to))
	s.must(err)
	s.must(s.dir.RemoveAlias(s.t.Context(), s.at(from)))
}

// try completes an envelope and delivers a message.
func (s *site) try(e delivery.Envelope, text string, to ...string) error {
	for _, address := range to {
		r, err := s.Recipient(s.t.Context(), s.at(address))
		if covey.KindOf(err) == covey.Denied {
			r, err = s.Outside(0, s.at(address), 0)
		}
		if err != nil {
			return err
		}
		e.Recipients = append(e.Recipients, r)
	}
	e.OneReply = true
	rec, err := s.Deliver(s.t.Context(), e, strings.NewReader(text))
	if err != nil {
		return err
	}
	return rec.Outcomes[0]
}

// receive delivers a message from an unverified remote sender.
func (s *site) receive(to ...string) {
	s.t.Helper()
	s.must(s.try(delivery.Envelope{From: s.at("eve@far.test")}, text, to...))
}

func (s *site) submission(name, from string) delivery.Envelope {
	return delivery.Envelope{From: s.at(from), Submission: &delivery.Submission{Account: s.people[name]}}
}

func checked(from covey.Address, v inbound.Verdict) delivery.Envelope {
	v.AuthservID = "mx.test"
	return delivery.Envelope{From: from, Verdict: func(context.Context) (*inbound.Verdict, error) { return &v, nil }}
}

// An entry is a message in an outbound queue.
type entry struct {
	storage.OutgoingMessage
	shard covey.ShardID
}

func (s *site) outgoing() (list []entry) {
	for id := covey.ShardID(1); id <= siteShards; id++ {
		r, err := s.c.Local(id)
		s.must(err)
		messages, err := r.OutgoingAfter(0, 100)
		s.must(err)
		for _, m := range messages {
			list = append(list, entry{m, id})
		}
	}
	return list
}

// queued returns the only message in the outbound queues.
func (s *site) queued() entry {
	s.t.Helper()
	list := s.outgoing()
	if len(list) != 1 {
		s.t.Fatalf("the outbound queues have %d messages, want 1", len(list))
	}
	return list[0]
}

// deliverQueued attempts the local delivery of the queued message.
func (s *site) deliverQueued() error {
	s.t.Helper()
	m := s.queued()
	return s.DeliverHere(s.t.Context(), m.shard, &m.OutgoingMessage)[0]
}

// bounce fails the queued message and reports that.
func (s *site) bounce() error {
	s.t.Helper()
	ctx, m := s.t.Context(), s.queued()
	about := storage.Report{Selection: storage.Selection{Message: m.Number, Recipients: []uint32{0}}}
	_, err := s.c.Propose(ctx, m.shard, storage.ChangeOutgoing{Selection: about.Selection, Change: storage.GiveUp, Time: s.c.Now()})
	s.must(err)
	if !m.Recipients[0].Forwarded() {
		return s.Report(ctx, m.shard, s.at(m.Sender), []byte(text), about)
	}
	to, err := s.BounceAddress(ctx, s.at(m.Sender), m.Recipients[0].Forward)
	if err != nil {
		return err
	}
	return s.ReportForward(ctx, m.shard, to, strings.NewReader(text), about)
}

// drain runs the cross-shard queues until they are empty.
func (s *site) drain() {
	s.t.Helper()
	tick := make(chan time.Time)
	q := delivery.NewQueue(delivery.QueueConfig{
		Delivery: s.Service, Removed: s.dir.Removed,
		Propose: func(ctx context.Context, id covey.ShardID, _ uint64, cmd storage.Command) error {
			_, err := s.c.Propose(ctx, id, cmd)
			return err
		},
	})
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	done := make(chan struct{})
	go func() { defer close(done); q.Run(ctx, tick) }()
	defer func() { cancel(); <-done }()
	for id := covey.ShardID(1); id <= siteShards; id++ {
		for q.Lead(id, 1); ; {
			list, err := q.List(id, 1)
			if s.must(err); len(list) == 0 {
				break
			}
			select {
			case tick <- time.Time{}:
			case <-ctx.Done():
				s.t.Fatalf("a message stays in the queue of shard %d: %v", id, list[0].Err)
			}
		}
	}
}

// expect checks who has mail. A name is repeated for each message.
func (s *site) expect(want ...string) {
	s.t.Helper()
	s.drain()
	var got []string
	for name, a := range s.people {
		for range s.inbox(s.t, a.ID, a.Shard) {
			got = append(got, name)
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if diff := cmp.Diff(want, got); diff != "" {
		s.t.Errorf("recipients (-want +got):\n%s", diff)
	}
}

// dropQueued removes the queued message, as if it had been sent.
func (s *site) dropQueued() {
	m := s.queued()
	_, err := s.c.Propose(s.t.Context(), m.shard, storage.ChangeOutgoing{Selection: storage.Selection{Message: m.Number}, Change: storage.Remove, Time: s.c.Now()})
	s.must(err)
}
