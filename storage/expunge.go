package storage

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
)

// A mailbox keeps at most maxRuns ranges of expunged UIDs. When it has more, the oldest are dropped
// until keepRuns remain.
const (
	maxRuns  = 1024
	keepRuns = 512
)

// expunge passes the messages to k, which may be nil.
func (m *machine) expunge(c *Expunge, k *retainer, r *Result) error {
	c.Mailbox = m.renumbered(c.Account, c.Mailbox) // undoes a copy that a move interrupted
	mb, err := m.find(c.Account, c.Mailbox)
	if err != nil {
		return err
	}
	defer k.finish()
	in := m.span(mb, c.UIDs)
	in.onlyDeleted = c.OnlyDeleted
	for len(in.uids) > 0 {
		for _, msg := range m.messagesToDelete(mb, &in, k) {
			if c.OnlyDeleted && msg.Flags.System&covey.Deleted == 0 {
				continue
			}
			r.UIDs = appendUID(r.UIDs, msg.UID)
			m.discard(mb, &msg, k)
		}
	}
	if len(r.UIDs) > 0 {
		r.ModSeq = m.nextModSeq(mb)
		m.recordExpunged(mb, r.UIDs)
	}
	return nil
}

// messagesToDelete returns the next batch of a span, with all that a retainer needs if there is one.
func (m *machine) messagesToDelete(mb *mailbox, in *span, k *retainer) []Message {
	in.omitPrefix = k == nil
	list := m.t.messages(in, pagesize.Of(batchRows))
	if k != nil {
		m.identify(mb, list)
	}
	return list
}

// recordExpunged records the UIDs removed by mb's latest change, for the UID index and for Changes.
func (m *machine) recordExpunged(mb *mailbox, uids []UIDRange) {
	m.uidIndexes.remove(mb.ID, uids)
	m.t.addExpunged(mb.ID, mb.HighestModSeq, uids)
	mb.runs += uint32(len(uids))
	if mb.runs > maxRuns {
		left, horizon := m.t.trimExpunged(mb.ID, keepRuns)
		mb.runs, mb.horizon = uint32(left), max(mb.horizon, horizon)
	}
}

// removeAllMessages removes all messages from a mailbox that is about to be deleted.
func (m *machine) removeAllMessages(mb *mailbox, k *retainer) {
	in := m.span(mb, []UIDRange{{1, mb.UIDNext}})
	for len(in.uids) > 0 {
		for _, msg := range m.messagesToDelete(mb, &in, k) {
			m.discard(mb, &msg, k)
		}
	}
}
