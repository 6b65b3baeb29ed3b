package queues

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
)

// Limits of a queue listing. maxQueueBytes is well below the size limit of a frame between nodes.
const (
	DefaultQueued      = 1000 // deliveries
	MaxQueued          = 10_000
	maxRecipientsShown = 100 // per delivery
	maxQueueBytes      = 4 << 20
	maxErrorText       = 500 // bytes of an error message
)

// LocalQueue returns the local deliveries that are waiting for an unavailable shard, from the
// queues of all shards.
func (s *Service) LocalQueue(ctx context.Context, r admin.QueueRequest) (admin.QueueAnswer, error) {
	if r.Limit < 0 || r.Limit > MaxQueued {
		return admin.QueueAnswer{}, covey.Errorf(covey.Invalid, "limit %d is out of range: the maximum is %d", r.Limit, MaxQueued)
	}
	r.Limit = cmp.Or(r.Limit, DefaultQueued)
	result := admin.QueueAnswer{Deliveries: []admin.Queued{}, Silent: []covey.ShardID{}}
	reported := make(map[covey.ShardID]bool)
	for _, report := range append([]queueReport{s.localQueues(r.Limit)}, s.fetchQueues(ctx, r.Limit)...) {
		result.Deliveries = append(result.Deliveries, slices.DeleteFunc(report.Deliveries, func(q admin.Queued) bool {
			return reported[q.Shard]
		})...)
		for _, t := range report.Totals {
			if !reported[t.Shard] { // two nodes may report a shard while leadership moves
				result.Total += t.Deliveries
			}
			reported[t.Shard] = true
		}
	}
	for id := covey.ShardID(1); id <= s.cfg.Directory.Shards(); id++ {
		if !reported[id] {
			result.Silent = append(result.Silent, id)
		}
	}
	result.Deliveries = Oldest(result.Deliveries, r.Limit)
	return result, nil
}

// Oldest returns up to limit deliveries, oldest first.
func Oldest(list []admin.Queued, limit int) []admin.Queued {
	slices.SortStableFunc(list, func(a, b admin.Queued) int { return a.Since.Compare(b.Since) })
	return list[:min(len(list), limit)]
}

// A queueReport describes the queues of the shards that one node leads.
type queueReport struct {
	Totals     []queueTotal   `json:"totals"`     // one per shard
	Deliveries []admin.Queued `json:"deliveries"` // the oldest deliveries
}

type queueTotal struct {
	Shard      covey.ShardID `json:"shard"`
	Deliveries int           `json:"deliveries"`
}

// localQueues reports on the queues of the shards that this node leads.
func (s *Service) localQueues(limit int) (report queueReport) {
	q := s.cfg.Queue
	if q == nil {
		return report
	}
	for id := covey.ShardID(1); id <= s.cfg.Directory.Shards(); id++ {
		st, here := s.cfg.Replicas.Get(id)
		waiting, err := q.List(id, limit)
		if !here || err != nil {
			continue // another node reports this shard
		}
		total, _, err := st.QueueLength()
		if err != nil {
			continue
		}
		report.Totals = append(report.Totals, queueTotal{id, total})
		for i := range waiting {
			report.Deliveries = append(report.Deliveries, describeQueued(id, &waiting[i]))
		}
	}
	report.Deliveries = Oldest(report.Deliveries, limit)
	size := 0
	for i := range report.Deliveries {
		size += queuedSize(&report.Deliveries[i])
		if size > maxQueueBytes {
			report.Deliveries = report.Deliveries[:i]
			break
		}
	}
	return report
}

// queuedSize estimates the size of a delivery in a response, in bytes.
func queuedSize(q *admin.Queued) int {
	n := 400 + len(q.Sender) + len(q.Error)
	for _, r := range q.Recipients {
		n += 40 + len(r.Address)
	}
	return n
}

func describeQueued(id covey.ShardID, w *delivery.Waiting) admin.Queued {
	q := admin.Queued{
		Shard:      id,
		Delivery:   w.ID.String(),
		Sender:     w.Sender,
		Since:      w.Time,
		Left:       len(w.Rest),
		Recipients: []admin.QueuedRecipient{},
		Tries:      w.Tries,
	}
	for _, r := range w.Rest[:min(len(w.Rest), maxRecipientsShown)] {
		q.Recipients = append(q.Recipients, admin.QueuedRecipient{Address: r.Address, Shard: r.Shard})
	}
	if w.Err != nil {
		text := w.Err.Error()
		q.Error = text[:min(len(text), maxErrorText)]
		q.Next = &w.Next
	}
	return q
}

// fetchQueues queries every other node for the queues of the shards that it leads.
func (s *Service) fetchQueues(ctx context.Context, limit int) []queueReport {
	return slices.Collect(maps.Values(peers.QueryOthers(ctx, s.cfg.Peers, func(ctx context.Context, m directory.Node) (queueReport, error) {
		if !feature.LocalQueue.On(m.Level) {
			return queueReport{}, peers.ErrSkipped
		}
		return peers.Fetch[queueReport](ctx, s.cfg.Peers, m.ID, cluster.MethodQueue, wire.AppendUint(nil, uint64(limit)))
	})))
}

// serveQueue handles the request that fetchQueues sends.
func (s *Service) serveQueue(_ context.Context, _ covey.NodeID, req []byte) ([]byte, error) {
	r := wire.NewReader(req)
	limit := r.Uint()
	if err := r.End(); err != nil {
		return nil, err
	}
	return json.Marshal(s.localQueues(int(min(limit, MaxQueued))))
}
