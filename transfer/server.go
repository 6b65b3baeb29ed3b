package transfer

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/keylimit"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A ServerConfig holds the dependencies of a Server.
type ServerConfig struct {
	Shards    mailbox.Shards
	Mailboxes *mailbox.Service

	// ProposeAll proposes commands in order on the shard's leader. If it is nil, the Server is
	// read-only.
	ProposeAll func(context.Context, covey.ShardID, []storage.Command) ([]*storage.Result, error)
}

// A Server answers the requests of a Client. It is safe for concurrent use.
type Server struct {
	cfg    ServerConfig
	fenced *keylimit.Limiter[Account] // keeps a lock from changing between a request's check and its commands
}

// NewServer returns a Server. It does no I/O.
func NewServer(cfg ServerConfig) *Server {
	const waitTimeout = 10 * time.Second
	return &Server{cfg, keylimit.New[Account](1, waitTimeout)}
}

// Serve answers one request. It returns covey.Unavailable, and changes nothing, if this node cannot
// confirm that its replica of the shard is current.
func (s *Server) Serve(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
	if len(request) == 0 || len(request) > MaxRequest {
		return nil, covey.Errorf(covey.Invalid, "transfer request of %d bytes", len(request))
	}
	if op(request[0]) == opLostShard && len(request) > 1 {
		ctx, request = context.WithValue(ctx, lostShardKey{}, true), request[1:]
	}
	r, err := s.cfg.Shards.Read(ctx, shard)
	if err != nil {
		// Whatever the reason, it must not look like a missing mailbox or body.
		return nil, covey.Errorf(covey.Unavailable, "%v", err)
	}
	h := handler{s, shard, r}
	switch fields := request[1:]; op(request[0]) {
	case opFingerprints:
		return answer(ctx, fields, h.fingerprints)
	case opFolders:
		return answer(ctx, fields, h.folders)
	case opUIDs:
		return answer(ctx, fields, h.uids)
	case opMessages:
		return answer(ctx, fields, h.messages)
	case opSalvage:
		return answer(ctx, fields, h.salvage)
	case opRecords:
		return answer(ctx, fields, h.records)
	case opScriptCatalog:
		return answer(ctx, fields, h.scriptCatalog)
	case opQueue:
		return answer(ctx, fields, h.queue)
	case opOutgoing:
		return answer(ctx, fields, h.outgoing)
	case opRetained:
		return answer(ctx, fields, h.retained)
	case opRetaining:
		return answer(ctx, fields, h.retaining)
	case opAccountChanges:
		return answer(ctx, fields, h.accountChanges)
	case opBackupMark:
		return answer(ctx, fields, h.backupMark)
	case opScheduledCopy:
		return answer(ctx, fields, h.scheduledCopy)
	case opMoves, opMoveState, opMoveSource, opMovePage, opMovedBodies, opMissingBodies:
		return h.serveMove(ctx, op(request[0]), fields)
	case opBodies:
		return h.bodies(ctx, fields)
	case opUploadID:
		if err := h.checkWritable(); err != nil {
			return nil, err
		}
		return encode(nil, s.cfg.Mailboxes.NewDeliveryID(), nil)
	case opApply:
		return h.apply(ctx, fields)
	}
	return nil, covey.Errorf(covey.Invalid, "unknown transfer request %d: the node is older than this command", request[0])
}

// answer decodes a request without data, calls fn and encodes its response.
func answer[Req, Resp any](ctx context.Context, fields []byte, fn func(context.Context, Req) (Resp, error)) ([]byte, error) {
	req, _, err := decode[Req](fields)
	if err != nil {
		return nil, err
	}
	resp, err := fn(ctx, req)
	if err != nil {
		return nil, finalIfMoved(err)
	}
	return encode(nil, resp, nil)
}

// A handler answers one request.
type handler struct {
	*Server
	shard covey.ShardID
	r     storage.Reader
}

func (h handler) fingerprints(_ context.Context, req fingerprintsRequest) (page[storage.Fingerprint], error) {
	list, err := h.r.Fingerprints(req.After, pagesize.Of(pageFingerprints))
	return page[storage.Fingerprint]{list, len(list) == pagesize.Of(pageFingerprints)}, err
}

func (h handler) folders(_ context.Context, req foldersRequest) (Listing, error) {
	if req.Collections {
		list, err := storage.Collections(h.r, req.Account)
		return Listing{Folders: list}, err
	}
	folders, err := h.r.Mailboxes(req.Account)
	if err != nil {
		return Listing{}, err
	}
	account, err := h.r.Account(req.Account)
	return Listing{Folders: folders, Hidden: account.Hidden}, err
}

func (h handler) uids(_ context.Context, req uidsRequest) (uidsResponse, error) {
	box, uids, unseen, err := h.r.View(req.Account, req.Mailbox)
	return uidsResponse{box, uids, unseen}, err
}

var errPageFull = errors.New("the page is full")

func (h handler) messages(ctx context.Context, req messagesRequest) (p page[storage.Message], err error) {
	if _, _, _, err := h.r.View(req.Account, req.Mailbox); err != nil { // the mailbox must belong to the account
		return p, err
	}
	q := storage.Query{Mailbox: req.Mailbox, UIDs: []storage.UIDRange{{First: max(req.From, 1), Last: math.MaxUint32}}, Since: req.Since, Identity: true}
	if req.Last != 0 {
		q.UIDs[0].Last = req.Last
	}
	size := 0
	err = h.r.Messages(ctx, q, func(m *storage.Message) error {
		if len(p.Items) == pagesize.Of(pageMessages) || size >= pagesize.Bytes(pageBytes) {
			return errPageFull
		}
		p.Items = append(p.Items, *m)
		size += variableSize(m)
		return nil
	})
	if p.More = errors.Is(err, errPageFull); p.More {
		err = nil
	}
	return p, err
}

func variableSize(m *storage.Message) int {
	size := len(m.Prefix)
	for _, k := range m.Flags.Keywords {
		size += len(k)
	}
	return size
}

func (h handler) records(_ context.Context, req recordsRequest) (p page[storage.Record], err error) {
	limit := pagesize.Of(pageRecords)
	if req.Limit > 0 {
		limit = min(limit, req.Limit)
	}
	for _, kind := range storage.RecordKinds() {
		if kind < req.Kind {
			continue
		}
		after := ""
		if kind == req.Kind {
			after = req.After
		}
		list, err := h.r.Records(req.Account, kind, after, limit-len(p.Items))
		if err != nil {
			return p, err
		}
		if p.Items = append(p.Items, list...); len(p.Items) == limit {
			p.More = true
			break
		}
	}
	return p, nil
}

func (h handler) queue(_ context.Context, req queueRequest) (page[storage.Queued], error) {
	list, err := h.r.Queue(req.After, pagesize.Of(pageQueued))
	return page[storage.Queued]{list, len(list) > 0}, err
}

func (h handler) outgoing(_ context.Context, req queueRequest) (page[storage.OutgoingMessage], error) {
	list, err := h.r.OutgoingAfter(req.After, pagesize.Of(pageQueued))
	return page[storage.OutgoingMessage]{list, len(list) > 0}, err
}

// bodies returns the requested bodies until the response is full. A body that does not fit is left
// for the next request, unless it is the first.
func (h handler) bodies(ctx context.Context, fields []byte) ([]byte, error) {
	req, _, err := decode[bodiesRequest](fields)
	if err != nil {
		return nil, err
	}
	var parts []bodyPart
	var data []byte
	offset := req.Offset
	limit := int(min(pageBytes, max(int64(pagesize.Bytes(pageBytes)), offset))) // a test's small pages grow within a body
	for _, id := range req.IDs[:min(len(req.IDs), pagesize.Of(pageMessages))] {
		part := bodyPart{Complete: true}
		content, err := h.cfg.Mailboxes.StoredBody(ctx, h.shard, id)
		if err == nil {
			left := content.Size() - offset
			if offset < 0 || left < 0 {
				return nil, covey.Errorf(covey.Invalid, "offset %d is outside body %d", offset, id)
			}
			if len(parts) > 0 && left > int64(limit-len(data)) {
				break
			}
			part.Length = int(min(left, int64(limit)))
			part.Complete = left <= int64(limit)
			if len(parts) == 0 && len(req.IDs) > 1 { // guess the total, to avoid growing the buffer repeatedly
				data = make([]byte, 0, min(limit, part.Length*len(req.IDs)))
			}
			if data = slices.Grow(data, part.Length); part.Length > 0 {
				_, err = content.ReadAt(data[len(data):len(data)+part.Length], offset)
			}
		}
		switch {
		case err == nil:
			data = data[:len(data)+part.Length]
		case errors.Is(err, covey.NotFound), errors.Is(err, covey.Corrupt):
			part = bodyPart{Complete: true, Failure: newFailure(err)}
		default:
			return nil, err
		}
		parts, offset = append(parts, part), 0
		if !part.Complete {
			break
		}
	}
	return encode(make([]byte, 0, len(data)+16*len(parts)+256), parts, data)
}

func (h handler) checkWritable() error {
	if h.cfg.ProposeAll == nil {
		return covey.Errorf(covey.Denied, "shard %d is open for reading only", h.shard)
	}
	return nil
}

// Writes reports whether a request applies commands to a shard, other than those with which a
// backup delays account moves and marks the shard.
func Writes(request []byte) bool {
	if len(request) > 1 && op(request[0]) == opLostShard {
		request = request[1:]
	}
	return len(request) > 0 && op(request[0]) == opApply && !belongsToBackup(request[1:])
}

func belongsToBackup(fields []byte) bool {
	const maxSize = storage.MaxRecordValue + 512 // larger requests carry mail, and are not worth decoding twice
	if len(fields) > maxSize {
		return false
	}
	_, cmds, _ := decodeCommands(fields)
	if len(cmds) != 1 {
		return false
	}
	switch c := cmds[0].(type) {
	case storage.MoveStep:
		return c.Op == storage.MoveHold
	case storage.MarkBackup:
		return true
	}
	return false
}

// RecordKinds returns the kinds of record that a request changes, so that the caller can refuse
// those that some replicas do not know. It returns nil for a request that Serve rejects as malformed.
func RecordKinds(request []byte) (kinds []storage.RecordKind) {
	if len(request) > 1 && op(request[0]) == opLostShard {
		request = request[1:]
	}
	if len(request) == 0 || op(request[0]) != opApply {
		return nil
	}
	_, cmds, _ := decodeCommands(request[1:])
	for _, cmd := range cmds {
		if c, ok := cmd.(storage.ChangeRecords); ok {
			for _, change := range c.Changes {
				kinds = append(kinds, change.Kind)
			}
		}
	}
	return kinds
}

func decodeCommands(fields []byte) (applyRequest, []storage.Command, error) {
	req, data, err := decode[applyRequest](fields)
	if err != nil {
		return req, nil, err
	}
	if len(req.Lengths) > pageCommands {
		return req, nil, covey.Errorf(covey.Invalid, "%d commands in one transfer request", len(req.Lengths))
	}
	cmds := make([]storage.Command, len(req.Lengths))
	for i, n := range req.Lengths {
		if n < 0 || n > len(data) {
			return req, nil, covey.Errorf(covey.Invalid, "truncated transfer request")
		}
		// A command that replicas cannot decode would stop them, so it must never be proposed.
		if cmds[i], err = storage.Decode(data[:n]); err != nil {
			return req, nil, covey.Errorf(covey.Invalid, "command %d of a transfer request: %v", i, err)
		}
		data = data[n:]
	}
	return req, cmds, nil
}

func (h handler) apply(ctx context.Context, fields []byte) ([]byte, error) {
	if err := h.checkWritable(); err != nil {
		return nil, err
	}
	req, cmds, err := decodeCommands(fields)
	if err != nil {
		return nil, err
	}
	payload := 0
	for _, cmd := range cmds {
		payload += storage.PayloadSize(cmd)
	}
	if payload > 0 {
		if err := h.cfg.Mailboxes.Room(h.shard); err != nil {
			return nil, err
		}
	}
	if id := req.Fence.Account; id != 0 {
		release, ok := h.fenced.Acquire(ctx, Account{id, h.shard})
		if !ok {
			return nil, covey.Errorf(covey.Unavailable, "an earlier request for account %d has not finished", id)
		}
		defer release()
	}
	if err := h.checkFence(ctx, req.Fence); err != nil {
		return nil, err
	}
	results, err := h.proposeAndPurge(ctx, cmds, req.Replaces)
	if errors.Is(err, covey.Unavailable) {
		err = covey.Errorf(covey.Unknown, "%v", err) // the first commands may have been applied
	}
	if err != nil {
		return nil, err
	}
	list := make([]applyResult, len(results))
	for i, r := range results {
		list[i] = applyResult{*r, newFailure(finalIfMoved(r.Err))}
		list[i].Result.Err = nil
	}
	return encode(nil, list, nil)
}

// replaceTimeout limits a request with replacements, which its client cannot cancel.
const replaceTimeout = 30 * time.Second

// proposeAndPurge proposes commands, and then purges the entries that the successful ones replace.
func (h handler) proposeAndPurge(ctx context.Context, cmds []storage.Command, replaces map[int]uint64) ([]*storage.Result, error) {
	if len(replaces) == 0 {
		return h.cfg.ProposeAll(ctx, h.shard, cmds)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), replaceTimeout)
	defer cancel()
	results, err := h.cfg.ProposeAll(ctx, h.shard, cmds)
	if err != nil {
		return nil, err
	}
	var ids []uint64
	for i, r := range results {
		if id := replaces[i]; id != 0 && r.Err == nil {
			ids = append(ids, id)
		}
	}
	for part := range slices.Chunk(ids, pagesize.Of(storage.MaxRetainedIDs)) {
		_, _ = h.cfg.ProposeAll(ctx, h.shard, []storage.Command{storage.Purge{IDs: part}}) // the Appender repeats it
	}
	return results, nil
}
