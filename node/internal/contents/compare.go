package contents

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/internal/textedit"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/differing"
	"github.com/covey-mail/covey/node/internal/peers"
)

var errOldVersion = errors.New("the node runs an older version")

// An answer is what one replica contributed to a comparison.
type answer struct {
	node     covey.NodeID
	reserved bool
	digest   inspect.Digest
	err      error
}

// Compare compares the contents of the replicas of every shard, and records which ones differ.
func (s *Service) Compare(ctx context.Context, _ admin.Empty) ([]admin.Comparison, error) {
	hostnames := s.cfg.Peers.Hostnames(ctx)
	var list []admin.Comparison
	for id := covey.DirectoryShard; id <= s.cfg.Directory.Shards(); id++ {
		answers := s.collect(ctx, id, false)
		if err := ctx.Err(); err != nil {
			s.record(ctx, list)
			return nil, covey.Errorf(covey.Unavailable, "the comparison was interrupted: %w", err)
		}
		list = append(list, judge(id, answers, hostnames))
	}
	s.record(ctx, list)
	return list, nil
}

// CompareShard is like Compare for one shard, but is throttled.
func (s *Service) CompareShard(ctx context.Context, id covey.ShardID) (admin.Comparison, error) {
	answers := s.collect(ctx, id, true)
	if err := ctx.Err(); err != nil {
		return admin.Comparison{}, err
	}
	c := judge(id, answers, nil)
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return c, s.updateMarks(ctx, []admin.Comparison{c})
}

// record updates the marks, even if ctx has ended. It only logs a failure, so that the operator still
// gets the results.
func (s *Service) record(ctx context.Context, list []admin.Comparison) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepTimeout)
	defer cancel()
	if err := s.updateMarks(ctx, list); err != nil {
		s.cfg.Logger.Error("cannot record which replicas differ; run covey check --cluster --contents again", "err", err)
	}
}

func (s *Service) updateMarks(ctx context.Context, list []admin.Comparison) error {
	return textedit.Update(ctx, s.cfg.Directory, differing.Text, func(text string) (string, error) {
		marks := differing.Parse(text)
		for _, c := range list {
			marks.Update(c)
		}
		return marks.String(), nil
	})
}

// collect returns the digests of a shard's replicas. It waits as long as one is busy with another
// copy, and retries a few times if the attempt is disturbed, as by an election or a snapshot.
func (s *Service) collect(ctx context.Context, id covey.ShardID, throttle bool) []answer {
	for attempts := 0; ; {
		m := newMarker(id)
		m.Throttle = throttle
		answers, busy := s.reserve(ctx, m)
		retry := busy
		if !busy {
			attempts++
			retry = s.digest(ctx, m, answers) && attempts < inspect.MaxAttempts
		}
		s.release(ctx, m, answers)
		if !retry || !ctxtime.Sleep(ctx, inspect.RetryInterval) {
			return answers
		}
	}
}

// reserve reserves a copy on each replica. It proceeds in the order of their IDs and stops at a busy
// one, so that of two concurrent comparisons, one gets all replicas.
func (s *Service) reserve(ctx context.Context, m marker) (answers []answer, busy bool) {
	for _, node := range slices.Sorted(slices.Values(s.cfg.Members(ctx, m.Shard))) {
		err := s.reserveAt(ctx, node, m)
		answers = append(answers, answer{node: node, reserved: err == nil || errors.Is(err, covey.Unknown), err: err})
		if errors.Is(err, covey.InUse) {
			return answers, true
		}
	}
	return answers, false
}

// reserveAt returns errOldVersion if the node cannot compute digests. It asks the node itself,
// because the directory's entry is stale just after an upgrade or a downgrade.
func (s *Service) reserveAt(ctx context.Context, node covey.NodeID, m marker) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	_, err := s.call(ctx, node, request{stepReserve, m})
	if !isUnknownMethod(err) {
		return err
	}
	// A node that is starting does not know the method either. Once it reports its shards, it does.
	if _, err := peers.Fetch[json.RawMessage](ctx, s.cfg.Peers, node, cluster.MethodShards); err != nil {
		return covey.Errorf(covey.Unavailable, "the node is starting or stopping: %v", err)
	}
	_, err = s.call(ctx, node, request{stepReserve, m})
	if isUnknownMethod(err) {
		return errOldVersion
	}
	return err
}

func isUnknownMethod(err error) bool {
	return errors.Is(err, covey.Unavailable) && strings.Contains(err.Error(), fixedtext.UnknownMethod)
}

// digest proposes the marker and fills in the answers. It reports whether a retry may do better.
func (s *Service) digest(ctx context.Context, m marker, answers []answer) (retry bool) {
	began := time.Now()
	err := s.propose(ctx, m)
	var wg sync.WaitGroup
	for i := range answers {
		a := &answers[i]
		switch {
		case a.err != nil:
		case err != nil:
			a.err = err
		default:
			wg.Go(func() { a.digest, a.err = s.call(ctx, a.node, request{stepDigest, m}) })
		}
	}
	wg.Wait()
	if err != nil {
		return errors.Is(err, covey.Unknown) && time.Since(began) < stepTimeout // the leader has changed
	}
	return slices.ContainsFunc(answers, answer.disturbed)
}

// disturbed reports whether the copy was interrupted, the link broke, or the replica is moving.
func (a answer) disturbed() bool {
	return errors.Is(a.err, covey.InUse) || errors.Is(a.err, covey.Unknown) || errors.Is(a.err, covey.NotFound)
}

// release cancels the copies that have not produced a digest, even if ctx has ended.
func (s *Service) release(ctx context.Context, m marker, answers []answer) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), peers.Timeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, a := range answers {
		if a.reserved && (a.err != nil || a.digest.Version == 0) {
			wg.Go(func() { _, _ = s.call(ctx, a.node, request{stepRelease, m}) }) // otherwise it expires
		}
	}
	wg.Wait()
}

func (s *Service) call(ctx context.Context, node covey.NodeID, req request) (inspect.Digest, error) {
	if node == s.cfg.Self {
		return s.server.serve(ctx, req)
	}
	return method.Call(ctx, s.cfg.Peers, node, req)
}
