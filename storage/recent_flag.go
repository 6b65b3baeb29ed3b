package storage

import "github.com/covey-mail/covey"

// saveRecent applies a SaveRecent.
func (m *machine) saveRecent(c *SaveRecent) error {
	if len(c.Boxes) > MaxRecent {
		return covey.Errorf(covey.Invalid, "too many mailboxes: %d, limit %d", len(c.Boxes), MaxRecent)
	}
	for _, box := range c.Boxes {
		mb, err := m.find(box.Account, box.Mailbox)
		if err != nil || box.Recent <= mb.Recent || box.Recent > mb.UIDNext {
			continue
		}
		mb.Recent = box.Recent
		m.t.countsChanged(mb)
	}
	return nil
}
