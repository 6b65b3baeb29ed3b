package storage

import (
	"encoding/binary"

	"github.com/covey-mail/covey/internal/wire"
)

const (
	// maxConfirmedPlacements limits the size of confirmedPlacements. If this shard receives more
	// messages than that while another shard cannot reach it, a message queued in the other shard
	// may be delivered twice.
	maxConfirmedPlacements = 1 << 15

	// maxClockSkew is the tolerated clock difference, in seconds, between nodes that accept mail. A
	// resend is still recognized if its timestamp is up to this much earlier than the original's.
	maxClockSkew = 60
)

// confirmedPlacements remembers which message was stored in which mailbox (see placement) for the
// most recently confirmed deliveries.
//
// It prevents duplicates from the cross-shard queue. Suppose a message for this shard is queued in
// another shard, and the 250 reply is lost. The sender resends the message. This shard stores the
// resend and, once it is confirmed, forgets it. When the queue later delivers the original, only
// this list shows that it is a duplicate.
//
// If a sender deliberately sends the same message twice within maxClockSkew, and the first reply is
// lost, the two are treated as one.
type confirmedPlacements struct {
	entries []confirmedPlacement // a ring buffer of up to maxConfirmedPlacements entries
	next    int                  // index of the oldest entry when the ring is full
	total   uint64               // number of entries ever added
	stored  uint64               // number of entries ever written to the database
}

// A confirmedPlacement is the compact form of a placement. The probability that two keys collide is
// 2^-64.
type confirmedPlacement struct {
	key  uint64
	time int64 // the shard's clock at the time of delivery
}

// key returns a 64-bit identifier of the placement. It relies on the hash being uniformly
// distributed.
func (p placement) key() uint64 {
	return binary.LittleEndian.Uint64(p.hash[:]) ^ uint64(p.mailbox)*0x9e3779b97f4a7c15
}

// addDelivery adds the placements of a confirmed delivery, except those that a resend has matched.
func (h *confirmedPlacements) addDelivery(d *delivery) {
	if d.hash == [16]byte{} {
		return
	}
	for i, p := range d.placed {
		if p.Mailbox != 0 && (d.claimed == nil || !d.claimed[i]) {
			h.add(confirmedPlacement{placement{d.hash, p.Mailbox}.key(), d.time})
		}
	}
}

func (h *confirmedPlacements) add(p confirmedPlacement) {
	h.total++
	if len(h.entries) < maxConfirmedPlacements {
		h.entries = append(h.entries, p)
		return
	}
	h.entries[h.next] = p
	h.next = (h.next + 1) % maxConfirmedPlacements
}

// has reports whether the list contains the placement with the given time or a later one.
func (h *confirmedPlacements) has(at placement, since int64) bool {
	key := at.key()
	for _, p := range h.entries {
		if p.key == key && p.time >= since {
			return true
		}
	}
	return false
}

// first returns the sequence number of the oldest remembered entry. Sequence numbers start at 0.
func (h *confirmedPlacements) first() uint64 { return h.total - uint64(len(h.entries)) }

// at returns the entry with sequence number n, where first() <= n < total.
func (h *confirmedPlacements) at(n uint64) confirmedPlacement {
	return h.entries[(uint64(h.next)+n-h.first())%uint64(len(h.entries))]
}

// appendFrom encodes the key and time of each entry, starting at the given sequence number.
func (h *confirmedPlacements) appendFrom(b []byte, from uint64) []byte {
	for n := max(from, h.first()); n < h.total; n++ {
		p := h.at(n)
		b = wire.AppendInt(binary.LittleEndian.AppendUint64(b, p.key), p.time)
	}
	return b
}

func decodeConfirmedPlacements(b []byte) ([]confirmedPlacement, error) {
	r := wire.NewReader(b)
	var list []confirmedPlacement
	for r.Len() > 0 {
		list = append(list, confirmedPlacement{r.Uint64(), r.Int()})
	}
	return list, r.End()
}
