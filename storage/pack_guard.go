package storage

import (
	"math"

	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/pagesize"
)

// CheckPacksFor returns ErrCorruptPack if cmd copies, moves or retains a message whose pack is corrupt
// in r, another covey.Corrupt if it meets a damaged page, and otherwise nil. Applying the command would
// stop that replica, again after every restart, so it should not be proposed.
func CheckPacksFor(r Reader, cmd Command) error {
	s, ok := r.(*shard)
	if !ok || s.reopen == nil || !needsPrefixes(cmd) {
		return nil
	}
	u := upkeep{s}
	var spans []span
	err := u.read(func(*database) { spans = u.prefixesNeededLocked(cmd) })
	for i := 0; i < len(spans) && err == nil; i++ {
		err = u.readPacked(spans[i])
	}
	if damage.Is(err) {
		return err
	}
	return nil // the command reports any other error
}

// needsPrefixes reports whether a command may read the prefix of a stored message. It lets all others,
// such as deliveries, pass without the shard's lock.
func needsPrefixes(cmd Command) bool {
	switch c := cmd.(type) {
	case Copy, RemoveMessages, RenameMailbox, WriteObjects, Withdraw:
		return true
	case Expunge:
		return c.Retain.enabled()
	case DeleteMailbox:
		return c.Retain.enabled()
	case Deliver:
		return c.Outgoing != nil && c.Outgoing.Draft != nil
	}
	return false
}

// prefixesNeededLocked returns the messages whose prefixes a command reads, if needsPrefixes accepts it.
func (u upkeep) prefixesNeededLocked(cmd Command) (spans []span) {
	m := u.s.m
	all := []UIDRange{{1, math.MaxUint32}}
	addNamed := func(name string, uids []UIDRange) {
		if mb := m.named(cmd.account(), name); mb != nil {
			spans = append(spans, span{mailbox: mb.ID, uids: uids})
		}
	}
	switch c := cmd.(type) {
	case Copy:
		return []span{{mailbox: c.Mailbox, uids: c.UIDs}}
	case RemoveMessages:
		return []span{{mailbox: c.Mailbox, uids: c.UIDs}}
	case Expunge:
		return []span{{mailbox: c.Mailbox, uids: c.UIDs, onlyDeleted: c.OnlyDeleted}}
	case DeleteMailbox:
		name, _ := CleanName(c.Name)
		addNamed(name, all)
	case RenameMailbox:
		if name, _ := CleanName(c.From); name == Inbox {
			addNamed(Inbox, all)
		}
	case WriteObjects:
		for _, e := range c.Edits {
			if e.Add == nil {
				addNamed(e.Name, all)
			}
			for _, uid := range e.Remove {
				addNamed(e.Name, []UIDRange{{uid, uid}})
			}
		}
	case Deliver:
		return spanOf(Located{c.Outgoing.Draft.Mailbox, c.Outgoing.Draft.UID})
	case Withdraw:
		if r := m.t.record(copyID(c.Account, c.Message), m.meta.clock); r != nil {
			at, _ := r.located() // the command ignores a malformed record too
			return spanOf(at)
		}
	}
	return spans
}

func spanOf(at Located) []span {
	return []span{{mailbox: at.Mailbox, uids: []UIDRange{{at.UID, at.UID}}}}
}

// readPacked reads the packed messages of a span, and discards them.
func (u upkeep) readPacked(in span) (err error) {
	for len(in.uids) > 0 && err == nil {
		err = u.read(func(d *database) {
			var packed UIDRange
			if d.layout == byMailbox {
				packed, _ = packSelector{d: d}.packBefore(in.mailbox, math.MaxUint32)
			}
			in.uids = normalize(in.uids, packed.Last)
			d.messages(&in, pagesize.Of(batchRows))
		})
	}
	return err
}
