package collection

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// An index holds the entries of one collection in memory. Every change appends a message, so the index
// catches up by reading the messages that it has not seen, and never needs to be invalidated.
type index struct {
	mu sync.Mutex
	contents
}

// contents is the state of a collection when its UIDNEXT was next.
type contents struct {
	next      covey.UID
	horizon   covey.UID
	log       []*Entry          // by Seq; may include replaced entries
	byName    map[string]*Entry // with tombstones, and the properties under ""
	byUID     map[digest]*Entry // only objects
	addresses map[string]int    // in lower case, with the number of contacts that have it
	bytes     int64             // estimated memory
}

// EntryMemory is the memory that a typical entry needs while its collection is being read.
const EntryMemory = 320

func (e *Entry) memory() int64 {
	const fixed, perText = 256, 64
	n := fixed + len(e.Name) + len(e.scheduleTag)
	if p := e.Person; p != nil {
		for _, s := range slices.Concat([]string{p.Name}, p.Addresses, p.Categories) {
			n += perText + len(s)
		}
	}
	return int64(n)
}

// catchUp makes x at least as recent as box. The scan has no upper bound, because an object that is
// replaced during it reappears at the end.
func (x *contents) catchUp(ctx context.Context, b Backend, box *storage.Mailbox) error {
	for range maxAttempts {
		if x.next >= box.UIDNext {
			return nil
		}
		if x.next == 0 {
			*x = contents{byName: map[string]*Entry{}, byUID: map[digest]*Entry{}, addresses: map[string]int{}}
		}
		from, purged := x.next, false
		err := b.Messages(ctx, box.ID, storage.UIDRange{First: max(from, 1), Last: math.MaxUint32}, func(m *storage.Message) error {
			_, e, err := decodeEntry(m)
			if err != nil {
				return err
			}
			// A purge before the scan is harmless only if the scan started from nothing.
			purged = purged || e.horizon > x.horizon && (from > 0 || e.Seq >= box.UIDNext)
			x.add(e)
			return nil
		})
		if err == nil && !purged {
			x.next = max(x.next, box.UIDNext)
			return nil
		}
		*x = contents{}
		if err != nil {
			return covey.Errorf(covey.Unavailable, "read collection: %v", err)
		}
		if err := refresh(ctx, b, box); err != nil {
			return err
		}
	}
	return errBusy
}

// refresh updates the counters of box.
func refresh(ctx context.Context, b Backend, box *storage.Mailbox) error {
	boxes, err := b.Collections(ctx)
	for _, current := range boxes {
		if current.ID == box.ID && current.UIDValidity == box.UIDValidity {
			*box = current
		}
	}
	return err
}

func (x *contents) add(e *Entry) {
	if old := x.byName[e.Name]; old != nil {
		x.count(old, -1)
		if x.byUID[old.uid] == old {
			delete(x.byUID, old.uid)
		}
	}
	x.byName[e.Name] = e
	if e.live() {
		x.byUID[e.uid] = e
	}
	x.count(e, 1)
	x.next = e.Seq + 1
	x.horizon = max(x.horizon, e.horizon)
	x.log = append(x.log, e)
	if len(x.log) > len(x.byName)*5/4 {
		x.log = slices.DeleteFunc(x.log, x.replaced)
	}
}

func (x *contents) count(e *Entry, sign int) {
	x.bytes += int64(sign) * e.memory()
	if e.Person == nil {
		return
	}
	for _, a := range e.Person.Addresses {
		a = strings.ToLower(a)
		x.addresses[a] += sign
		if x.addresses[a] == 0 {
			delete(x.addresses, a)
		}
	}
}

func (x *contents) replaced(e *Entry) bool { return x.byName[e.Name] != e }

// since returns the current entries from a Seq on that the function selects.
func (x *contents) since(from covey.UID, selected func(*Entry) bool) []*Entry {
	start, _ := slices.BinarySearchFunc(x.log, from, func(e *Entry, seq covey.UID) int { return cmp.Compare(e.Seq, seq) })
	var list []*Entry
	for _, e := range x.log[start:] {
		if selected(e) && !x.replaced(e) {
			list = append(list, e)
		}
	}
	return list
}
