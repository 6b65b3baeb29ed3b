package storage

import (
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/internal/pack"
)

// store carries out the plan with p, whose encoding is data. It changes nothing and returns false if
// the plan is out of date, or if a pack that it would replace is corrupt.
func (plan packPlan) store(p *pack.Pack, data []byte) bool {
	d := plan.d
	// Mailbox IDs and UIDs are never reused, so the same count means the same messages. A pack with a
	// message that was deleted meanwhile would escape an erasure.
	remaining := d.query("SELECT count(*) FROM message WHERE mailbox = ?+0 AND uid BETWEEN ?+0 AND ?+0").uidRange(plan.mailbox, plan.uids).scalar()
	if d.packs.changes != plan.changes || int(remaining) != len(p.Slots) {
		return false
	}
	replaced := plan.replacedPacks()
	if d.packs.err != nil || d.err != nil {
		return false
	}
	if len(p.Slots) > 0 {
		plan.add(p, data)
	}
	for _, old := range replaced {
		plan.drop(old)
	}
	d.packs.changes++
	d.packs.open = nil // its ID may be used again
	return true
}

// A replacedPack is a pack that is about to be deleted. Its slots have only bodies and summaries.
type replacedPack struct {
	id    packID
	slots []pack.Slot
}

func (plan packPlan) replacedPacks() (list []replacedPack) {
	q := plan.d.query("SELECT id, dead = slots FROM pack WHERE mailbox = ?+0 AND last BETWEEN ?+0 AND ?+0").uidRange(plan.mailbox, plan.uids)
	defer q.end()
	for q.next() {
		old := replacedPack{id: packID(q.intAt(0))}
		p := packReader{plan.d}.load(old.id)
		if p == nil && q.intAt(1) != 0 && !plan.hasDependents(old.id) {
			plan.d.packs.err = nil // nothing that it held is needed any more
			p = new(pack.Pack)
		}
		if p == nil {
			return nil
		}
		for _, s := range p.Slots {
			if s.Summary != nil {
				old.slots = append(old.slots, pack.Slot{Body: s.Body, Summary: slices.Clone(s.Summary)})
			}
		}
		list = append(list, old)
	}
	return list
}

// hasDependents reports whether any body has its only summary in a pack. It scans a whole table, so it
// is only for corrupt packs, which cannot name their bodies.
func (plan packPlan) hasDependents(id packID) bool {
	return plan.d.query("SELECT 1 FROM packed_body WHERE pack = ?+0 LIMIT 1").int(int64(id)).scalar() != 0
}

// add stores a pack and deletes the rows that it makes unnecessary.
func (plan packPlan) add(p *pack.Pack, data []byte) {
	d := plan.d
	id := d.change("INSERT INTO pack VALUES (NULL, ?, ?, ?, ?, 0, 0)").uidRange(plan.mailbox, plan.uids).int(int64(len(p.Slots))).insert()
	d.change("INSERT INTO pack_data VALUES (?, ?)").int(id).blob(data).run()
	for _, s := range p.Slots {
		key := rowKey{plan.mailbox, s.UID}
		d.rowCache.Delete(key)
		messageRows{d}.releasePrefix(key)
		d.change("UPDATE message SET prefix_row = NULL, pack = ? WHERE mailbox = ?+0 AND uid = ?+0").int(id).rowKey(key).run()
		if s.Summary != nil && !plan.isShared(s.Body) {
			d.change("DELETE FROM summary WHERE body = ?+0").int(int64(s.Body)).run()
			d.change("REPLACE INTO packed_body VALUES (?, ?)").int(int64(s.Body)).int(id).run()
		}
	}
}

// isShared reports whether a body has several references. It then keeps its summary row, or the
// other recipients would have to decode a pack for that one message.
func (plan packPlan) isShared(id covey.BodyID) bool {
	return plan.d.query("SELECT refs FROM body WHERE id = ?+0").int(int64(id)).scalar() > 1
}

// drop deletes a pack that no message uses. The bodies that still depend on it, such as those of
// retained messages, get their summary rows back.
func (plan packPlan) drop(old replacedPack) {
	d := plan.d
	for _, s := range old.slots {
		dependents := d.change("DELETE FROM packed_body WHERE body = ?+0 AND pack = ?+0").int(int64(s.Body)).int(int64(old.id)).count()
		if dependents > 0 {
			d.change("INSERT INTO summary VALUES (?, ?)").int(int64(s.Body)).blob(s.Summary).run()
		}
	}
	d.change("DELETE FROM pack WHERE id = ?+0").int(int64(old.id)).run()
	d.change("DELETE FROM pack_data WHERE id = ?+0").int(int64(old.id)).run()
}
