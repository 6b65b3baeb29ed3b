package spam

import (
	"context"
	"encoding/json"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/storage"
)

// The operations that need a replica of a shard.
const (
	opList  = "list"  // → Entries
	opRead  = "read"  // Account, Keys → Values
	opTrain = "train" // Account → Counts
	opSeed  = "seed"  // Account, Limit → Learned; since directory.LevelProtection
	opReset = "reset" // Account, or 0 for all → Counts
)

// Limits on one operation.
const (
	readTimeout   = 20 * time.Second
	changeTimeout = 5 * time.Minute
)

type request struct {
	Op      string          `json:"op"`
	Shard   covey.ShardID   `json:"shard"`
	Account covey.AccountID `json:"account,omitempty"`
	Keys    []string        `json:"keys,omitempty"`
	Limit   quota           `json:"limit,omitzero"`
}

type response struct {
	Entries []entry  `json:"entries,omitempty"`
	Values  [][]byte `json:"values,omitempty"`
	Counts  [2]int   `json:"counts"`
	Learned quota    `json:"learned,omitzero"`
}

// call runs an operation on this node's replica of a shard, or else on another replica.
func (s *Service) call(ctx context.Context, req request) (resp response, err error) {
	if !s.cfg.Supported() {
		return resp, feature.SpamFilter.Err()
	}
	timeout := readTimeout
	if req.Op == opTrain || req.Op == opSeed || req.Op == opReset {
		timeout = changeTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if _, err = s.cfg.Shards.Local(req.Shard); err == nil {
		return s.handle(ctx, req)
	}
	s.forgetCatalog(req.Shard)
	encoded, encodeErr := json.Marshal(req)
	if encodeErr != nil {
		return resp, encodeErr
	}
	for _, node := range s.cfg.Replicas(req.Shard) {
		var b []byte
		if b, err = s.cfg.Call(ctx, node, encoded); err != nil {
			continue
		}
		if err = json.Unmarshal(b, &resp); err == nil && len(resp.Values) != len(req.Keys) {
			err = covey.Errorf(covey.Invalid, "node %s returned %d spam lessons instead of %d", node, len(resp.Values), len(req.Keys))
		}
		break
	}
	return resp, err
}

// Serve handles a request from another node's Config.Call.
func (s *Service) Serve(ctx context.Context, _ covey.NodeID, encoded []byte) ([]byte, error) {
	var req request
	if err := json.Unmarshal(encoded, &req); err != nil {
		return nil, covey.Errorf(covey.Invalid, "invalid request for spam lessons: %v", err)
	}
	resp, err := s.handle(ctx, req)
	if err != nil {
		return nil, err
	}
	return json.Marshal(resp)
}

func (s *Service) handle(ctx context.Context, req request) (resp response, err error) {
	r, err := s.cfg.Shards.Local(req.Shard)
	switch {
	case err != nil:
	case req.Op == opList:
		resp.Entries, err = s.list(ctx, req.Shard)
	case req.Op == opTrain:
		resp.Counts, err = s.train(ctx, req.Shard, req.Account)
	case req.Op == opSeed:
		resp.Learned, err = s.seed(ctx, req.Shard, req.Account, req.Limit)
	case req.Op == opReset:
		resp.Counts, err = s.reset(ctx, req.Shard, req.Account)
	case req.Op == opRead && len(req.Keys) <= fetchBatch:
		for _, key := range req.Keys {
			rec, err := optional(r.Record(req.Account, storage.LessonRecord, key))
			if err != nil {
				return resp, err
			}
			resp.Values = append(resp.Values, rec.Value)
		}
	default:
		err = covey.Errorf(covey.Invalid, "unknown operation %.20q on %d spam lessons", req.Op, len(req.Keys))
	}
	return resp, err
}

// fetch is a FetchFunc.
func (s *Service) fetch(ctx context.Context, t *Teacher, ids []LessonID) ([][]byte, error) {
	req := request{Op: opRead, Shard: t.Shard, Account: t.Account}
	for _, id := range ids {
		req.Keys = append(req.Keys, id.key())
	}
	resp, err := s.call(ctx, req)
	return resp.Values, err
}
