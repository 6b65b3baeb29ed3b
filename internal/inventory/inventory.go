// Package inventory decides whether an account already has a message. The copier and import
// share it, so that copies can be repeated and combined in any order.
//
// Two messages are the same if their bytes are. No ID is compared: IDs are unique only within a shard
// or a folder, and many messages have no Message-ID. Each copy in the account stands for one message
// of the source, so two identical messages stay two. A copy that cannot be read is left out, so in
// doubt the account keeps both.
//
// An inventory also lists the deleted messages that can still be recovered. A caller that stores one
// of them again must purge the deleted copy, which transfer.NewMessage.Replaces does. Only at that
// moment is it known that the two are one message and not identical twins. Recovering an account's
// own deleted mail therefore needs no comparison.
//
// The package does no I/O; transfer.Client.Inventory reads an account. An inventory needs 16 bytes
// per message, and 24 more for a deleted one.
package inventory

import (
	"cmp"
	"slices"

	"github.com/covey-mail/covey"
)

// A Copy is a message that an account has, or has deleted.
type Copy struct {
	Digest  Digest
	Folder  string
	UID     covey.UID // see Exclude; ignored for a deleted message
	Deleted Deleted   // zero for an existing message

	// Pinned is set if the message is known not to have been moved. It then stands only for a
	// message of the same folder.
	Pinned bool
}

// Deleted identifies a deleted message that the account's shard still retains.
type Deleted struct {
	Entry    uint64 // storage.Retained.ID
	Body     covey.BodyID
	BodySize int64
}

// A Match is the result of a claim. The zero value means that the account has no such message.
type Match struct {
	Present bool    // the account has the message, in Folder
	Folder  string  // of the existing or deleted copy
	Deleted Deleted // if not Present: the deleted copy that the message replaces, if any
}

// An Inventory lists the messages of an account. It is used in three steps: Add each copy, Reserve
// or Exclude each message of the source, and Claim those that are to be stored. The zero value is an
// empty account. It is not safe for concurrent use.
type Inventory struct {
	entries []entry
	sorted  bool
	deleted []Deleted
	sizes   Sizes
	folders []string
	numbers map[string]uint32 // indexes in folders

	// cursors remembers where a long search ended, so that thousands of identical messages do not
	// take quadratic time.
	cursors map[search]int
}

type entry struct {
	digest Digest
	ref    uint32 // the UID or, if the entry isDeleted, the index in Inventory.deleted
	bits   uint32 // the flags below, and above them the index in Inventory.folders
}

const (
	isDeleted = 1 << iota
	isPinned
	isReserved
	isClaimed

	folderShift = iota
)

func (e *entry) folder() uint32 { return e.bits >> folderShift }

func compareEntries(a, b entry) int {
	return cmp.Or(cmp.Compare(a.digest, b.digest), cmp.Compare(a.folder(), b.folder()),
		cmp.Compare(a.bits&isDeleted, b.bits&isDeleted), cmp.Compare(a.ref, b.ref))
}

// Add lists a copy of the given size.
func (v *Inventory) Add(c Copy, size int64) {
	n, ok := v.numbers[c.Folder]
	if !ok {
		if v.numbers == nil {
			v.numbers, v.cursors = map[string]uint32{}, map[search]int{}
		}
		n = uint32(len(v.folders))
		v.numbers[c.Folder], v.folders = n, append(v.folders, c.Folder)
	}
	e := entry{digest: c.Digest, ref: uint32(c.UID), bits: n << folderShift}
	if c.Pinned {
		e.bits |= isPinned
	}
	if c.Deleted.Entry != 0 {
		e.ref, e.bits, v.deleted = uint32(len(v.deleted)), e.bits|isDeleted, append(v.deleted, c.Deleted)
	}
	v.entries, v.sorted = append(v.entries, e), false
	v.sizes.Add(size)
}

// Empty reports whether the inventory has no copies at all.
func (v *Inventory) Empty() bool { return len(v.entries) == 0 }

// Lists reports whether the inventory has a copy in the folder.
func (v *Inventory) Lists(folder string) bool {
	_, ok := v.numbers[folder]
	return ok
}

// MayHave reports whether a message of the given size is worth reading for its Digest.
func (v *Inventory) MayHave(size int64) bool { return v.sizes.Has(size) }

// Has reports whether the inventory has any copy of a message, even a deleted or claimed one.
func (v *Inventory) Has(d Digest) bool { return v.find(search{digest: d, folder: anyFolder}) != nil }

// Reserve notes that the source has a message in a folder. A copy in that folder then cannot be
// mistaken for an identical message that is missing from another.
func (v *Inventory) Reserve(d Digest, folder string) {
	for _, kind := range []uint32{0, isDeleted} {
		if e := v.findIn(folder, search{digest: d, mask: isDeleted | isReserved | isClaimed, want: kind}); e != nil {
			e.bits |= isReserved
			return
		}
	}
}

// Exclude is Reserve for a message that will not be claimed. If its copy still has the same UID, that
// copy does not stand for an identical message of the same folder either.
func (v *Inventory) Exclude(d Digest, folder string, uid covey.UID) {
	n, listed := v.numbers[folder]
	if i, ok := v.position(entry{d, uint32(uid), n << folderShift}); listed && ok && v.entries[i].bits&isClaimed == 0 {
		wasReserved := v.entries[i].bits&isReserved != 0
		if v.entries[i].bits |= isClaimed; !wasReserved {
			return
		}
	}
	v.Reserve(d, folder)
}

// Claim finds the copy that stands for a message of the source, and uses it up. It prefers an existing
// copy to a deleted one, and then the message's own folder to any other.
func (v *Inventory) Claim(d Digest, folder string) Match {
	if e := v.findIn(folder, search{digest: d, mask: isDeleted | isClaimed}); e != nil {
		return v.claim(e)
	}
	e := v.find(search{digest: d, folder: anyFolder, mask: isDeleted | isPinned | isReserved | isClaimed})
	if e == nil {
		return v.claimDeleted(d, folder)
	}
	// A deleted copy that was reserved for this message is now free for another.
	if spare := v.findIn(folder, search{digest: d, mask: isDeleted | isReserved | isClaimed, want: isDeleted | isReserved}); spare != nil {
		spare.bits &^= isReserved
		delete(v.cursors, deletedElsewhere(d))
	}
	return v.claim(e)
}

// ClaimInFolder is like Claim, but ignores the existing copies in other folders.
func (v *Inventory) ClaimInFolder(d Digest, folder string) Match {
	if e := v.findIn(folder, search{digest: d, mask: isDeleted | isClaimed}); e != nil {
		return v.claim(e)
	}
	return v.claimDeleted(d, folder)
}

func (v *Inventory) claimDeleted(d Digest, folder string) Match {
	e := v.findIn(folder, search{digest: d, mask: isDeleted | isClaimed, want: isDeleted})
	if e == nil {
		e = v.find(deletedElsewhere(d))
	}
	if e == nil {
		return Match{}
	}
	return v.claim(e)
}

func deletedElsewhere(d Digest) search {
	return search{digest: d, folder: anyFolder, mask: isDeleted | isPinned | isReserved | isClaimed, want: isDeleted}
}

func (v *Inventory) claim(e *entry) Match {
	e.bits |= isClaimed
	m := Match{Present: e.bits&isDeleted == 0, Folder: v.folders[e.folder()]}
	if !m.Present {
		m.Deleted = v.deleted[e.ref]
	}
	return m
}

// A search selects the entries with a digest whose flags under the mask are as wanted.
type search struct {
	digest     Digest
	folder     uint32
	mask, want uint32
}

const anyFolder = ^uint32(0)

// minCursorDistance is how far a search must get for a cursor to be worth its memory.
const minCursorDistance = 64

func (v *Inventory) findIn(folder string, s search) *entry {
	var listed bool
	if s.folder, listed = v.numbers[folder]; !listed {
		return nil
	}
	return v.find(s)
}

// find returns the first entry that s selects, or nil.
func (v *Inventory) find(s search) (found *entry) {
	lowest := entry{digest: s.digest}
	if s.folder != anyFolder {
		lowest.bits = s.folder << folderShift
	}
	first, _ := v.position(lowest)
	i := max(first, v.cursors[s])
	for ; i < len(v.entries); i++ {
		e := &v.entries[i]
		if e.digest != s.digest || s.folder != anyFolder && e.folder() != s.folder {
			break
		}
		if e.bits&s.mask == s.want {
			found = e
			break
		}
	}
	if i-first >= minCursorDistance {
		v.cursors[s] = i
	}
	return found
}

func (v *Inventory) position(e entry) (int, bool) {
	if !v.sorted {
		slices.SortFunc(v.entries, compareEntries)
		v.sorted = true
	}
	return slices.BinarySearchFunc(v.entries, e, compareEntries)
}
