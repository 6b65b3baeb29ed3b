package mailbox

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/storage"
)

// An incoming message draws on two budgets. Config.UploadMemory covers its buffers, which are held
// for as long as the sender takes. Config.ProposalMemory covers the copies of a command on its way
// into the log, which are held for as long as the cluster takes. Keeping them apart means that
// slow senders cannot stall fast ones.

const (
	firstBuffer = 16 << 10

	// shortChunk is the buffer size that every admitted upload may reach.
	shortChunk = 64 << 10

	// parserAllowance covers the parser of an ordinary message.
	parserAllowance = 32 << 10

	// uploadBase is reserved at admission: the above, and the header that a front end has read ahead.
	uploadBase = shortChunk + parserAllowance + 16<<10

	// proposalCopies is how often a command's data is in memory until it is committed: encoded,
	// framed, and as a log entry.
	proposalCopies = 3

	// ChunkProposalMemory is what one full chunk takes of Config.ProposalMemory.
	ChunkProposalMemory = proposalCopies * storage.ChunkSize

	// turnTimeout is how long a sender may take for a chunk without losing its turn.
	turnTimeout = 300 * time.Millisecond

	// stallTimeout is how long a shard may take for a chunk before the upload loses its turn, so
	// that mail for one slow shard does not keep out mail for the others.
	stallTimeout = time.Second
)

// An Admission is the memory to receive one message.
type Admission struct {
	buffers *memory.Reservation
	bytes   int64               // of buffers
	turn    *memory.Reservation // of Config.UploadTurns
	timer   *time.Timer         // releases turn. Nil without a limit
}

// Admit waits until the node can receive another message. Call it before asking the sender for
// data. It fails with memory.ErrExhausted, or another error of kind Unavailable if ctx ends.
//
// Only a few senders at a time get a turn, and keep it while they send as fast as the node reads.
// So under overload the node finishes what it has begun, and the other senders wait with nothing
// in flight. A slow sender loses its turn and continues without one.
func (s *Service) Admit(ctx context.Context) (*Admission, error) {
	turn, err := s.cfg.UploadTurns.Reserve(ctx, 1)
	if err != nil {
		return nil, notAdmitted(err)
	}
	a := &Admission{turn: turn, bytes: uploadBase}
	if turn != nil {
		a.timer = time.AfterFunc(turnTimeout, turn.Release)
	}
	if a.buffers, err = s.cfg.UploadMemory.Reserve(ctx, uploadBase); err != nil {
		a.Release()
		return nil, notAdmitted(err)
	}
	return a, nil
}

func notAdmitted(err error) error {
	return covey.Errorf(covey.Unavailable, "wait for memory: %w", err)
}

// Extend adds n bytes for a message that needs more than an ordinary one, or fails with
// memory.ErrExhausted. It does not wait: uploads that waited for each other's memory would all
// stall. It does nothing on nil.
func (a *Admission) Extend(n int64) error {
	if a == nil {
		return nil
	}
	if !a.buffers.TryGrowTo(a.bytes + n) {
		return memory.ErrExhausted
	}
	a.bytes += n
	return nil
}

func (a *Admission) growIfAmple(n int64) bool {
	if !a.buffers.GrowIfAmple(n) {
		return false
	}
	a.bytes += n
	return true
}

// renewTurn lets the upload keep its turn for d, unless it has already lost it.
func (a *Admission) renewTurn(d time.Duration) {
	if a.timer != nil && a.timer.Stop() {
		a.timer.Reset(d)
	}
}

func (a *Admission) endTurn() {
	if a.timer != nil {
		a.timer.Stop()
	}
	a.turn.Release()
}

// Release gives the memory back. It may be called more than once, and on nil.
func (a *Admission) Release() {
	if a != nil {
		a.endTurn()
		a.buffers.Release()
	}
}

// reserveProposal waits, at most wait, for the memory to propose a command that carries mail.
func (s *Service) reserveProposal(ctx context.Context, cmd storage.Command, wait time.Duration) (*memory.Reservation, error) {
	size := int64(storage.PayloadSize(cmd))
	if size == 0 {
		return nil, nil
	}
	// Small messages do not queue behind the chunks of large ones while there is memory to spare.
	if size < shortChunk {
		if r := s.cfg.UploadMemory.Empty(); r.GrowIfAmple(proposalCopies * size) {
			return r, nil
		}
	}
	r, err := s.cfg.ProposalMemory.ReserveAhead(ctx, proposalCopies*size, wait)
	if err != nil {
		return nil, notAdmitted(err)
	}
	return r, nil
}

// ContentMemory returns how many bytes it takes to send a message of that size: what its Content
// holds, and half as much for the socket's buffers.
func ContentMemory(size int64) int64 { return min(size, storage.ChunkSize*3/2) }
