package outbound

import (
	"cmp"
	"context"
	"encoding/json"
	"hash/fnv"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// A job is a message that a node is to send to some of its recipients. The JSON names are part
// of the protocol between nodes.
type job struct {
	Shard   covey.ShardID           `json:"shard"`
	Begun   time.Time               `json:"begun"` // by the clock of the shard's leader
	Message storage.OutgoingMessage `json:"message"`

	taken     time.Time // when it came, by our own clock
	unclaimed bool      // it was offered: no attempt is open, and Begun is the time of the offer
}

// now returns what the clock of the shard's leader shows when ours shows a time.
func (j *job) now(ours time.Time) time.Time { return j.Begun.Add(ours.Sub(j.taken)) }

// A place is a recipient of a message of a shard.
type place struct {
	Message   uint64 `json:"message"`
	Recipient uint32 `json:"recipient"`
}

// attempted is a recipient to whom an attempt is open.
type attempted struct {
	place
	Begun int64  `json:"begun"` // in Unix seconds
	Tries uint32 `json:"tries"` // that attempt among them
}

// A request is what nodes ask each other. One of the lists is there.
type request struct {
	Room   []wish   `json:"room,omitempty"`   // may this mail come?
	Jobs   []job    `json:"jobs,omitempty"`   // to be sent; the leader has claimed them for the node
	Offers []job    `json:"offers,omitempty"` // to be claimed and sent; only for nodes that answered Claims
	Reopen []string `json:"reopen,omitempty"` // domains whose servers are to be tried at once

	Shard covey.ShardID `json:"shard,omitempty"` // of Open
	Open  []attempted   `json:"open,omitempty"`  // which of them are not under way?
}

// A wish is how many recipients of a domain are due.
type wish struct {
	Domain     string `json:"domain"`
	Recipients int    `json:"recipients"`
	Retry      bool   `json:"retry"` // it was tried to send to all of them before
}

// A room is how many of them may come now.
type room struct {
	Recipients int           `json:"recipients"`
	Pause      time.Duration `json:"pause"` // before more are offered; as clocks differ, no time
}

// An answer answers a request.
type answer struct {
	Room []room      `json:"room,omitempty"` // for each of Room
	Lost []attempted `json:"lost,omitempty"` // those of Open that are not under way

	// Claims, with Room, means that the node understands Offers. Earlier versions do not.
	Claims bool `json:"claims,omitempty"`
}

// Serve answers another node's Config.Ask.
func (s *Service) Serve(ctx context.Context, b []byte) ([]byte, error) {
	var req request
	if err := json.Unmarshal(b, &req); err != nil {
		return nil, covey.Errorf(covey.Invalid, "question about mail that leaves: %w", err)
	}
	if err := ctx.Err(); err != nil { // nobody waits for the answer
		return nil, covey.Errorf(covey.Unavailable, "question about mail that leaves: %w", err)
	}
	a, err := s.answer(req)
	if err != nil {
		return nil, err
	}
	return json.Marshal(a)
}

func (s *Service) answer(req request) (a answer, err error) {
	switch {
	case len(req.Room) > 0:
		a.Room, err = s.sender.room(req.Room)
		a.Claims = true
	case len(req.Offers) > 0:
		err = s.sender.acceptOffers(req.Offers)
	case len(req.Jobs) > 0:
		err = s.sender.take(req.Jobs)
	case len(req.Open) > 0:
		a.Lost = s.sender.lost(req.Shard, req.Open)
	case len(req.Reopen) > 0:
		s.sender.reopen(req.Reopen)
		s.dispatcher.reopen()
	}
	return a, err
}

// Reopen has the servers of domains tried with the next message for them, even if they
// are left alone after a failure. A node that does not answer leaves them alone for longer.
func (s *Service) Reopen(ctx context.Context, domains []string) {
	if len(domains) == 0 {
		return
	}
	var asked sync.WaitGroup
	for _, node := range s.cfg.Senders() {
		asked.Go(func() {
			if _, err := s.ask(ctx, node, request{Reopen: domains}); err != nil {
				s.cfg.Logger.Warn("a node that sends mail does not answer", "sender", node.String(), "err", err)
			}
		})
	}
	asked.Wait()
}

const (
	// askTime bounds a question to another node.
	askTime = 5 * time.Second
	// silentTimes is for how many times as long as that took a node that did not answer is
	// not asked again: one that refuses at once may be back in a moment.
	silentTimes = 6
)

// ask has a node, this one or another, answer a request. covey.Unavailable: it certainly
// did nothing.
func (s *Service) ask(ctx context.Context, node covey.NodeID, req request) (a answer, err error) {
	if node == s.cfg.Node {
		return s.answer(req)
	}
	b, err := json.Marshal(req)
	if err != nil {
		return a, err
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	if b, err = s.cfg.Ask(ctx, node, b); err == nil {
		err = json.Unmarshal(b, &a)
	}
	return a, err
}

// choose returns what is to go to which node now: for each domain to the first that is
// there, and no more than it takes.
func (s *Service) choose(t *tenure, due []lot) map[covey.NodeID][]lot {
	now := s.cfg.Now()
	silent := func(id covey.NodeID) bool { return t.silent[id].After(now) }
	nodes, here := slices.DeleteFunc(slices.Clone(s.cfg.Senders()), silent), slices.DeleteFunc([]covey.NodeID{s.cfg.Node}, silent)
	chosen := make(map[covey.NodeID][]lot)
	for len(due) > 0 {
		asked := make(map[covey.NodeID][]lot)
		senders := nodes
		if stay := slices.DeleteFunc(slices.Clone(nodes), s.cfg.Leaving); len(stay) > 0 {
			senders = stay // what a node has in hand when it goes may be sent twice
		}
		for _, one := range due {
			from := senders
			if s.cfg.Local(one.domain) { // this node has the message, and sends it nowhere
				from = here
			}
			if len(from) == 0 {
				t.closed[one.domain] = now.Add(busyPause)
				continue
			}
			node := senderOf(from, one.domain)
			asked[node] = append(asked[node], one)
		}
		due = nil
		for node, lots := range asked {
			a, err := s.rooms(t.ctx, node, lots)
			if err != nil { // the next one sends, as long as that one is not there
				t.noAnswer(s.cfg.Now(), now, node)
				nodes, here = slices.DeleteFunc(nodes, silent), slices.DeleteFunc(here, silent)
				due = append(due, lots...)
				continue
			}
			for i, one := range lots {
				if pause := a.Room[i].Pause; pause > 0 {
					t.closed[one.domain] = now.Add(min(pause, longestPause))
				}
				one.messages, one.offer = first(one.messages, a.Room[i].Recipients), a.Claims
				chosen[node] = append(chosen[node], one)
			}
		}
	}
	return chosen
}

// noAnswer notes that a node did not answer a question of a time.
func (t *tenure) noAnswer(now, asked time.Time, node covey.NodeID) {
	t.silent[node] = now.Add(time.Second + silentTimes*now.Sub(asked))
}

// rooms asks a node how much of each lot it takes.
func (s *Service) rooms(ctx context.Context, node covey.NodeID, lots []lot) (answer, error) {
	var req request
	for _, one := range lots {
		req.Room = append(req.Room, wish{one.domain, one.recipients, one.messages[0].Recipients[0].Tries > 0})
	}
	a, err := s.ask(ctx, node, req)
	if err == nil && len(a.Room) != len(lots) {
		err = covey.Errorf(covey.Invalid, "%d answers to %d questions", len(a.Room), len(lots))
	}
	return a, err
}

// first returns the first so many recipients, with their messages.
func first(list []storage.OutgoingMessage, n int) (out []storage.OutgoingMessage) {
	for _, m := range list {
		if n <= 0 {
			break
		}
		m.Recipients = m.Recipients[:min(n, len(m.Recipients))]
		n -= len(m.Recipients)
		out = append(out, m)
	}
	return out
}

// senderOf returns which of some nodes sends mail for a domain: the same on all nodes, and
// for most domains the same when one more comes or goes.
func senderOf(nodes []covey.NodeID, domain string) covey.NodeID {
	weight := func(id covey.NodeID) uint64 {
		h := fnv.New64a()
		_, _ = h.Write([]byte(domain))
		_, _ = h.Write([]byte(id.String()))
		return h.Sum64()
	}
	return slices.MaxFunc(nodes, func(a, b covey.NodeID) int {
		return cmp.Or(cmp.Compare(weight(a), weight(b)), cmp.Compare(b, a))
	})
}
