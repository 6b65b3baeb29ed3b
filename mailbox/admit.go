package mailbox

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/storage"
)

// An incoming message draws on two memory budgets. Config.UploadMemory covers its buffers, which
// are held until the sender finishes. Config.ProposalMemory covers the copies of a command being
// written to the log, which are held until the cluster commits it. Separate budgets keep slow
// senders from stalling fast ones.

const (
	firstBuffer = 16 << 10

	// minChunkSize is the buffer size that every admitted upload is guaranteed.
	minChunkSize = 64 << 10

	// parserAllowance is the memory needed to parse an ordinary message.
	parserAllowance = 32 << 10

	// uploadBase is reserved at admission. It includes the header that a front end has read ahead.
	uploadBase = minChunkSize + parserAllowance + 16<<10

	// proposalCopies is the number of copies of a command's data held until it commits: encoded,
	// framed, and as a log entry.
	proposalCopies = 3

	// ChunkProposalMemory is the amount of Config.ProposalMemory that one full chunk uses.
	ChunkProposalMemory = proposalCopies * storage.ChunkSize

	// startTimeout is how long a sender has to send the first minChunkSize bytes before it loses its
	// upload slot. It is short because a node admits only one slow sender per slot in that time.
	startTimeout = 30 * time.Millisecond

	// slotTimeout is how long a sender has to send each further chunk.
	slotTimeout = 300 * time.Millisecond

	// slotWait is how long a large message waits to regain a slot before it continues without one.
	slotWait = 10 * time.Second

	// stallTimeout is how long a shard has to commit a chunk before the upload loses its slot. This
	// keeps mail for one slow shard from blocking mail for the others.
	stallTimeout = time.Second
)

// An Admission holds the memory reserved for receiving one message.
type Admission struct {
	buffers *memory.Reservation
	bytes   int64               // reserved in buffers
	slot    *memory.Reservation // from Config.UploadTurns
	timer   *time.Timer         // releases slot; nil if slots are unlimited
	large   bool                // the message has exceeded minChunkSize
}

// Admit waits until the node can receive another message. Call it before asking the sender for
// data. It fails with memory.ErrExhausted, or another error of kind Unavailable if ctx ends.
//
// Only a few senders at a time get an upload slot, and they keep it as long as they send quickly.
// Under overload, the node therefore finishes the uploads it has started, while the other senders
// wait before sending any data. A slow sender loses its slot to the next one, but keeps uploading.
func (s *Service) Admit(ctx context.Context) (*Admission, error) {
	slot, err := s.cfg.UploadTurns.Reserve(ctx, 1)
	if err != nil {
		return nil, notAdmitted(err)
	}
	a := &Admission{bytes: uploadBase}
	a.holdSlot(slot, startTimeout)
	if a.buffers, err = s.cfg.UploadMemory.Reserve(ctx, uploadBase); err != nil {
		a.Release()
		return nil, notAdmitted(err)
	}
	return a, nil
}

func notAdmitted(err error) error {
	return covey.Errorf(covey.Unavailable, "wait for memory: %w", err)
}

// Extend reserves n more bytes for a message that needs more than usual, or fails with
// memory.ErrExhausted. It does not wait, because uploads waiting for each other's memory could
// deadlock. It does nothing on a nil Admission.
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

func (a *Admission) holdSlot(slot *memory.Reservation, d time.Duration) {
	if a.slot = slot; slot != nil {
		a.timer = time.AfterFunc(d, slot.Release)
	}
}

// markLarge gives a message that has exceeded minChunkSize the time to fill its first chunk. A fast
// sender can miss startTimeout because it is far away or the node is busy, so a message that has lost
// its slot waits for another, ahead of new senders. Otherwise overload would admit ever more of them.
func (a *Admission) markLarge(ctx context.Context, slots *memory.Budget) {
	if a.large || a.timer == nil {
		return
	}
	a.large = true
	if a.timer.Stop() {
		a.timer.Reset(slotTimeout)
	} else if slot, err := slots.ReserveAhead(ctx, 1, slotWait); err == nil {
		a.holdSlot(slot, slotTimeout)
	}
}

// renewSlot extends the upload's slot by d, unless the slot is already lost.
func (a *Admission) renewSlot(d time.Duration) {
	if a.timer != nil && a.timer.Stop() {
		a.timer.Reset(d)
	}
}

func (a *Admission) releaseSlot() {
	if a.timer != nil {
		a.timer.Stop()
	}
	a.slot.Release()
}

// Release frees the reservation. It may be called more than once, and on a nil Admission.
func (a *Admission) Release() {
	if a != nil {
		a.releaseSlot()
		a.buffers.Release()
	}
}

// reserveProposal reserves the memory to propose a command that carries message data. It blocks for
// at most the given duration.
func (s *Service) reserveProposal(ctx context.Context, p proposal, wait time.Duration) (*memory.Reservation, error) {
	size := int64(storage.PayloadSize(p.cmd))
	if size == 0 || p.reserved {
		return nil, nil
	}
	// Small messages do not queue behind the chunks of large ones while there is memory to spare.
	if size < minChunkSize {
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

// ContentMemory returns the memory needed to send a message of the given size to a client. At most,
// that is one chunk for the Content buffer plus half a chunk for socket buffers.
func ContentMemory(size int64) int64 { return min(size, storage.ChunkSize*3/2) }
