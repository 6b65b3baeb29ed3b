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

// A job is a message that a node must send to some of its recipients. The JSON names are part of
// the protocol between nodes.
type job struct {
	Shard   covey.ShardID           `json:"shard"`
	Begun   time.Time               `json:"begun"` // on the clock of the shard's leader
	Message storage.OutgoingMessage `json:"message"`
	Route   routeKey                `json:"route,omitempty"`
	Arrival bool                    `json:"arrival,omitempty"` // see dueMail
	Pinned  bool                    `json:"pinned,omitempty"`  // the leader chose the node by the receiver; see pin.go

	site      *site
	lane      string    // see laneOf
	author    string    // see authorDomain
	received  time.Time // arrival time on the local clock
	unclaimed bool      // only offered: no attempt is open, and Begun is the time of the offer
	requeues  int       // turns that have ended without a result; its attempt has stayed open

	security    string    // of the connection in use, for the log; see client.Conn.Security
	isRepeat    bool      // another server has already failed in this attempt
	pausedUntil time.Time // the end of the pause that defers it, on the local clock
}

// leaderTime converts a local time to the clock of the shard's leader.
func (j *job) leaderTime(local time.Time) time.Time { return j.Begun.Add(local.Sub(j.received)) }

// A recipientID identifies a recipient of a message within a shard.
type recipientID struct {
	Message   uint64 `json:"message"`
	Recipient uint32 `json:"recipient"`
}

// An openAttempt identifies a delivery attempt that has been claimed but has no recorded result.
type openAttempt struct {
	recipientID
	Begun int64  `json:"begun"` // in Unix seconds
	Tries uint32 `json:"tries"` // including this attempt
}

// A request is sent from one node to another. Exactly one of its lists is set.
type request struct {
	Demands []demand      `json:"room,omitempty"`   // how much of this mail can the node accept?
	Jobs    []job         `json:"jobs,omitempty"`   // jobs that the leader has already claimed for the node
	Offers  []job         `json:"offers,omitempty"` // jobs that the node must claim itself; only if it has set response.Claims
	Reopen  []string      `json:"reopen,omitempty"` // domains to unpause
	Shard   covey.ShardID `json:"shard,omitempty"`  // the shard that Open or Demands refers to
	Open    []openAttempt `json:"open,omitempty"`   // which of these attempts are not in flight?

	SitesOnly bool `json:"sites_only,omitempty"` // Reopen leaves the pauses of receivers alone
}

// A demand is the number of one lane's due recipients in a domain, or for the route with that key.
type demand struct {
	Domain     string `json:"domain"`
	Recipients int    `json:"recipients"`
	Retry      bool   `json:"retry"`             // all of them have been attempted before
	Arrival    bool   `json:"arrival,omitempty"` // see dueMail
	Lane       string `json:"lane,omitempty"`    // see laneOf
	Pinned     bool   `json:"pinned,omitempty"`  // see job
}

// An allowance is the number of recipients in a demand that the sending node can accept now.
type allowance struct {
	Recipients int           `json:"recipients"`
	Pause      time.Duration `json:"pause"` // how long to wait before the next offer; a duration, because clocks differ

	// Bottleneck names the reason for accepting less than the demand, if it applies to other domains too.
	Bottleneck string `json:"bottleneck,omitempty"`

	// Pin names the domain's receiver if one node sends all of its mail, and that is not this one.
	Pin string `json:"pin,omitempty"`
}

type response struct {
	Allowances []allowance   `json:"room,omitempty"` // one for each of request.Demands
	Lost       []openAttempt `json:"lost,omitempty"` // the attempts in request.Open that are not in flight

	// Claims is set along with Allowances if the node supports request.Offers. Old versions do not.
	Claims bool `json:"claims,omitempty"`
}

// Serve handles a request that another node sent with Config.Ask.
func (s *Service) Serve(ctx context.Context, b []byte) ([]byte, error) {
	var req request
	if err := json.Unmarshal(b, &req); err != nil {
		return nil, covey.Errorf(covey.Invalid, "outbound request: %w", err)
	}
	if err := ctx.Err(); err != nil { // the caller has given up
		return nil, covey.Errorf(covey.Unavailable, "outbound request: %w", err)
	}
	resp, err := s.handle(req)
	if err != nil {
		return nil, err
	}
	return json.Marshal(resp)
}

func (s *Service) handle(req request) (resp response, err error) {
	switch {
	case len(req.Demands) > 0:
		resp.Allowances, err = s.sender.allowances(req.Shard, req.Demands)
		resp.Claims = true
	case len(req.Offers) > 0:
		err = s.sender.acceptOffers(req.Offers)
	case len(req.Jobs) > 0:
		err = s.sender.acceptJobs(req.Jobs)
	case len(req.Open) > 0:
		resp.Lost = s.sender.lost(req.Shard, req.Open)
	case len(req.Reopen) > 0:
		s.sender.reopen(req.Reopen, req.SitesOnly)
		s.dispatcher.reopen()
	}
	return resp, err
}

// Reopen unpauses the sites and receivers of the given domains on all nodes, so that the next message is
// attempted even after a recent failure. A node that does not respond keeps its pause.
func (s *Service) Reopen(ctx context.Context, domains []string) {
	s.reopen(ctx, request{Reopen: domains})
}

// ReopenSites is like Reopen, but receivers stay paused. It is for a customer's admin, who must not make
// everybody's nodes ignore a throttle.
func (s *Service) ReopenSites(ctx context.Context, domains []string) {
	s.reopen(ctx, request{Reopen: domains, SitesOnly: true})
}

func (s *Service) reopen(ctx context.Context, req request) {
	if len(req.Reopen) == 0 {
		return
	}
	var wg sync.WaitGroup
	for _, node := range s.cfg.Senders() {
		wg.Go(func() {
			if _, err := s.call(ctx, node, req); err != nil {
				s.cfg.Logger.Warn("sending node is not responding", "sender", node.String(), "err", err)
			}
		})
	}
	wg.Wait()
}

const (
	// callTimeout is the timeout for a request to another node.
	callTimeout = 5 * time.Second
	// unresponsiveFactor sets how long an unresponsive node is skipped, as a multiple of the time
	// that the failed request took. A quick failure often means that the node is merely restarting.
	unresponsiveFactor = 6
)

// call sends a request to a node, which may be this one. covey.Unavailable means that the request
// certainly had no effect.
func (s *Service) call(ctx context.Context, node covey.NodeID, req request) (resp response, err error) {
	if node == s.cfg.Node {
		return s.handle(req)
	}
	b, err := json.Marshal(req)
	if err != nil {
		return resp, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if b, err = s.cfg.Ask(ctx, node, b); err == nil {
		err = json.Unmarshal(b, &resp)
	}
	return resp, err
}

// chooseSenders assigns each domain's due mail to a sending node, up to the amount that the node
// can accept. If a node does not respond, another is chosen.
func (s *Service) chooseSenders(t *leaderTerm, due []dueMail) map[covey.NodeID][]dueMail {
	now := s.cfg.Now()
	unresponsive := func(id covey.NodeID) bool { return t.unresponsive[id].After(now) }
	nodes, self := slices.DeleteFunc(slices.Clone(s.cfg.Senders()), unresponsive), slices.DeleteFunc([]covey.NodeID{s.cfg.Node}, unresponsive)
	chosen := make(map[covey.NodeID][]dueMail)
	for len(due) > 0 {
		byNode := make(map[covey.NodeID][]dueMail)
		senders := s.cfg.staying(nodes)
		for _, mail := range due {
			candidates := senders
			if s.cfg.Local(mail.domain) || mail.route.isLocal() { // this node has the message and delivers it locally
				candidates = self
			}
			if len(candidates) == 0 {
				t.applyAllowance(&mail, 0, allowance{Pause: busyPause, Bottleneck: awaitsSender}, now)
				continue
			}
			node := senderOf(candidates, cmp.Or(mail.pin, mail.domain))
			byNode[node] = append(byNode[node], mail)
		}
		due = nil
		for node, batches := range byNode {
			resp, err := s.queryCapacity(t, node, batches)
			if err != nil { // fall back to the next node
				t.markUnresponsive(s.cfg.Now(), now, node)
				nodes, self = slices.DeleteFunc(nodes, unresponsive), slices.DeleteFunc(self, unresponsive)
				due = append(due, batches...)
				continue
			}
			t.lastContact[node] = now
			for i, mail := range batches {
				if pin := resp.Allowances[i].Pin; pin != "" && mail.pin == "" {
					mail.pin = pin
					due = append(due, mail)
					continue
				}
				t.applyAllowance(&mail, node, resp.Allowances[i], now)
				mail.messages, mail.offer = firstRecipients(mail.messages, resp.Allowances[i].Recipients), resp.Claims
				chosen[node] = append(chosen[node], mail)
			}
		}
	}
	return chosen
}

// applyAllowance plans a domain's next check according to a sending node's response.
func (t *leaderTerm) applyAllowance(mail *dueMail, node covey.NodeID, a allowance, now time.Time) {
	pause := min(a.Pause, maxPause)
	switch {
	case mail.overdue:
	case mail.arrival: // no pause, or a stream of new mail could starve the backlog
		if a.Recipients < mail.recipients {
			t.timetable.wake(mail.domain, now)
		}
	case pause <= 0:
	case a.Bottleneck != "":
		t.timetable.block(mail.domain, node.String()+" "+a.Bottleneck, now, pause)
	default:
		t.timetable.pause(mail.domain, now.Add(pause))
	}
}

// markUnresponsive records that a node did not respond to a request, so that it is skipped.
func (t *leaderTerm) markUnresponsive(now, start time.Time, node covey.NodeID) {
	t.unresponsive[node] = now.Add(time.Second + unresponsiveFactor*now.Sub(start))
}

// queryCapacity asks a node how much of each domain's mail it can accept.
func (s *Service) queryCapacity(t *leaderTerm, node covey.NodeID, batches []dueMail) (response, error) {
	req := request{Shard: t.shard}
	for _, mail := range batches {
		req.Demands = append(req.Demands, demand{
			Domain: cmp.Or(string(mail.route), mail.domain), Recipients: mail.recipients, Lane: mail.lane,
			Retry: mail.messages[0].Recipients[0].Tries > 0, Arrival: mail.arrival, Pinned: mail.pin != "",
		})
	}
	resp, err := s.call(t.ctx, node, req)
	if err == nil && len(resp.Allowances) != len(batches) {
		err = covey.Errorf(covey.Invalid, "got %d allowances for %d domains", len(resp.Allowances), len(batches))
	}
	return resp, err
}

// firstRecipients truncates a list of messages to n recipients in total.
func firstRecipients(list []storage.OutgoingMessage, n int) (out []storage.OutgoingMessage) {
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

// senderOf picks the node that sends a domain's mail, using rendezvous hashing: all nodes agree on
// the result, and most domains stay with the same node when another joins or leaves.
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
