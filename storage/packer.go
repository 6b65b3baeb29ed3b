package storage

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/internal/pack"
)

// PackOptions are the arguments of NewPacker.
type PackOptions struct {
	// Before selects the messages with an earlier internal date. They are packed in UID order, once
	// a mailbox has MinMessages of them. The zero time selects all messages, however few are unpacked.
	Before time.Time

	// MinMessages is the size of the smallest mailbox that is packed. The default is 32.
	MinMessages int

	// Encoder may be shared by the Packers that one goroutine uses by turns. If it is nil, the Packer
	// has its own.
	Encoder *PackEncoder
}

// A PackEncoder compresses packs, which takes about 5 MiB of memory. The zero value is ready to use.
type PackEncoder struct{ pack pack.Encoder }

// A Packer makes one pass over a shard that Convert has converted. It moves the prefixes and
// summaries of neighboring messages into compressed rows ("packs"), together with copies of their
// headings and common header fields. It then rewrites the packs that have lost half their messages.
//
// Packs are local to the node and change no result. A Packer may run concurrently with all other
// operations, including other Packers, but only one goroutine may use it.
type Packer struct {
	state   State
	opts    PackOptions
	rewrite rewriteRule
	builder packBuilder

	stage   packStage
	next    int64 // the next mailbox or pack to examine
	percent int
	packed  int
	corrupt error // the first corrupt pack that was skipped
}

type packStage int

const (
	startingPass packStage = iota
	storingRequests
	packingMailboxes
	rewritingPacks
	endingPass
	passEnded
)

// packWeight is the number of commands that change as many pages as packing one message.
const packWeight = 2

// NewPacker returns a Packer for a State from Open. It reads header fields from Config.Log, if that
// is set.
func NewPacker(st State, opts PackOptions) *Packer {
	if opts.MinMessages <= 0 {
		opts.MinMessages = minPackSlots
	}
	return &Packer{state: st, opts: opts, rewrite: worthRewriting}
}

// Progress estimates how much of the pass is done, and returns the number of messages that it has
// put in packs. Rewrites are not counted.
func (p *Packer) Progress() (percent, packedMessages int) {
	if p.stage == passEnded {
		return 100, p.packed
	}
	return p.percent, p.packed
}

// Step writes at most one pack, and reports whether the pass has ended. It has the same errors as
// Convert, and may be called again after them. It skips corrupt packs, and then ends the pass with
// ErrCorruptPack.
func (p *Packer) Step() (done bool, err error) {
	u, err := newUpkeep(p.state)
	if err != nil {
		return false, err
	}
	p.builder.upkeep = u
	switch p.stage {
	case startingPass, endingPass: // the search sees only the counters that have been committed
		if err := u.commit(); err != nil {
			return false, err
		}
		p.stage++
	case storingRequests:
		return false, u.write(func(d *database) int {
			if (traceAccounts{d}).storeNext() {
				return minPackSlots
			}
			p.stage++
			return 0
		})
	case packingMailboxes, rewritingPacks:
		return false, p.packNext(u)
	}
	if p.stage != passEnded {
		return false, nil
	}
	return true, p.corrupt
}

func (p *Packer) packNext(u upkeep) error {
	var plan packPlan
	err := u.read(func(d *database) { plan = p.search(packSelector{d, p.opts, u.s.cfg.Clock()}) })
	if err != nil || plan.mailbox == 0 {
		return err
	}
	err = p.write(u, plan)
	if errors.Is(err, ErrCorruptPack) {
		p.corrupt = cmp.Or(p.corrupt, err)
		p.next++
		return nil
	}
	return err
}

// search advances to the next mailbox or pack that needs work. It stays there until none is left,
// so a plan that is out of date is made again.
func (p *Packer) search(s packSelector) (plan packPlan) {
	if s.d.layout != byMailbox {
		p.stage = passEnded
		return plan
	}
	var next int64
	var found bool
	if p.stage == packingMailboxes {
		p.percent = unfinishedPercent(p.next, int64(s.d.saved.lastMailbox))
		next, found = s.nextMailbox(p.next)
	} else {
		next, found = s.nextPack(p.next, p.rewrite)
	}
	p.next = next
	switch {
	case next == 0:
		p.stage++
	case found && p.stage == packingMailboxes:
		plan = s.planNew(covey.MailboxID(next))
	case found:
		plan = s.planRewrite(packID(next))
	}
	if found && plan.mailbox == 0 {
		p.next++
	}
	return plan
}

// write carries out a plan. The shard is not locked while bodies are read and the pack is compressed.
func (p *Packer) write(u upkeep, plan packPlan) error {
	contents, err := p.builder.build(plan)
	if err != nil {
		return err
	}
	if p.opts.Encoder == nil {
		p.opts.Encoder = new(PackEncoder)
	}
	data, err := p.opts.Encoder.pack.Encode(contents)
	if err != nil {
		return fmt.Errorf("pack mailbox %d of shard %d: %w", plan.mailbox, u.s.cfg.Shard, err)
	}
	return u.write(func(d *database) int {
		if d != plan.d || !plan.store(contents, data) {
			return 0
		}
		if p.stage == packingMailboxes {
			p.packed += len(contents.Slots)
		}
		return packWeight * max(len(contents.Slots), minPackSlots) // dropping a pack changes pages too
	})
}
