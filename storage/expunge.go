package storage

import "github.com/covey-mail/covey"

// A mailbox keeps at most maxRuns ranges of expunged UIDs. When it has more, the oldest are dropped
// until keepRuns remain.
const (
	maxRuns  = 1024
	keepRuns = 512
)

func (m *machine) expunge(c *Expunge, r *Result) error {
	mb, err := m.find(c.Account, c.Mailbox)
	if err != nil {
		return err
	}
	in := m.span(mb, c.UIDs)
	for len(in.uids) > 0 {
		for _, msg := range m.t.messages(&in, batchRows) {
			if c.OnlyDeleted && msg.Flags.System&covey.Deleted == 0 {
				continue
			}
			r.UIDs = appendUID(r.UIDs, msg.UID)
			m.discard(mb, &msg)
		}
	}
	if len(r.UIDs) > 0 {
		r.ModSeq = m.nextModSeq(mb)
		m.recordExpunged(mb, r.UIDs)
	}
	return nil
}

// recordExpunged records the UIDs removed by mb's latest change, for the UID index and for Changes.
func (m *machine) recordExpunged(mb *mailbox, uids []UIDRange) {
	m.uidIndexes.remove(mb.ID, uids)
	m.t.addExpunged(mb.ID, mb.HighestModSeq, uids)
	mb.runs += uint32(len(uids))
	if mb.runs > maxRuns {
		left, horizon := m.t.trimExpunged(mb.ID, keepRuns)
		mb.runs, mb.horizon = uint32(left), horizon
	}
}

// removeAllMessages removes all messages from a mailbox that is about to be deleted.
func (m *machine) removeAllMessages(mb *mailbox) {
	in := m.span(mb, []UIDRange{{1, mb.UIDNext}})
	for len(in.uids) > 0 {
		for _, msg := range m.t.messages(&in, batchRows) {
			m.discard(mb, &msg)
		}
	}
}
