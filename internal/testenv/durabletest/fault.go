package durabletest

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
)

// An Op is a kind of operation that a Fault can affect.
type Op uint8

// The kinds of operation.
const (
	Open Op = iota + 1
	Read
	Write
	Sync
	Truncate
	Allocate
	Rename
	Remove
	SyncDir
)

// A Fault makes operations fail.
type Fault struct {
	Op    Op
	Match string // filepath.Match pattern for the base name; empty: every file
	After int    // number of matching operations that succeed first
	Times int    // number that then fail; 0: one, negative: all
	Err   error  // the error to return
	Short int    // bytes that a Write stores before it fails
}

// Inject adds a fault. Faults are matched in the order in which they were added.
func (d *Disk) Inject(f Fault) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f.Times = cmp.Or(f.Times, 1)
	d.faults = append(d.faults, &f)
}

// Heal removes all faults.
func (d *Disk) Heal() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults = nil
}

// fault returns the fault that applies to an operation, or nil. d.mu must be held.
func (d *Disk) fault(op Op, name string) *Fault {
	for _, f := range d.faults {
		if f.Op != op || f.Times == 0 {
			continue
		}
		if ok, _ := filepath.Match(f.Match, filepath.Base(name)); !ok && f.Match != "" {
			continue
		}
		if f.After > 0 {
			f.After--
			continue
		}
		if f.Times > 0 {
			f.Times--
		}
		return f
	}
	return nil
}

// Flip inverts the bits in mask of the byte at off, both on disk and for readers. It panics if
// there is no such byte.
func (d *Disk) Flip(name string, off int64, mask byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.live[filepath.Clean(name)]
	n.data[off] ^= mask
	if off < int64(len(n.stable)) {
		n.stable[off] ^= mask
	}
}

// Crash cuts the power, if it is still on, and restores it. Synced data survives. Each sector
// written since the last Sync has its old contents, its new contents or an intermediate version,
// and the same holds for the file size. Of a directory's name changes since its last SyncDir, some
// prefix survives. Open files become invalid and faults are removed.
//
// The seed determines the outcome: 0 loses everything that can be lost, and 1 loses nothing.
func (d *Disk) Crash(seed uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	rnd := rand.New(rand.NewPCG(seed, 0x5eed))
	pick := func(n int) int { // how many of n operations took effect
		switch seed {
		case 0:
			return 0
		case 1:
			return n
		}
		return rnd.IntN(n + 1)
	}
	for _, dir := range slices.Sorted(maps.Keys(d.names)) {
		ops := d.names[dir]
		for _, op := range ops[:pick(len(ops))] {
			op.apply(d.stable)
		}
	}
	clear(d.names)
	clear(d.live)
	for _, name := range slices.Sorted(maps.Keys(d.stable)) {
		n := d.stable[name]
		n.crash(pick)
		d.live[name] = n
	}
	d.boots++
	d.stop, d.faults = 0, nil
}

// crash decides the effect of the pending operations.
func (n *inode) crash(pick func(int) int) {
	if len(n.pending) == 0 {
		n.data = slices.Clone(n.stable)
		return
	}
	size := int64(len(n.stable))
	touched := map[int64]bool{}
	for _, op := range n.pending {
		if op.data == nil {
			// Truncation zeroes all later sectors.
			for s := op.off / Sector; s*Sector < int64(len(n.stable)); s++ {
				touched[s] = true
			}
			continue
		}
		for s := op.off / Sector; s*Sector < op.off+int64(len(op.data)); s++ {
			touched[s] = true
		}
	}
	for _, op := range n.pending[:pick(len(n.pending))] {
		size = op.resize(size)
	}
	after := make([]byte, size)
	copy(after, n.stable)
	for _, s := range slices.Sorted(maps.Keys(touched)) {
		if s*Sector >= size {
			continue
		}
		sector := n.sector(s, pick(len(n.pending)))
		copy(after[s*Sector:], sector[:])
	}
	n.stable, n.data, n.pending = after, slices.Clone(after), nil
}

// sector returns a sector after the first k pending operations.
func (n *inode) sector(s int64, k int) [Sector]byte {
	var p [Sector]byte
	from := s * Sector
	if from < int64(len(n.stable)) {
		copy(p[:], n.stable[from:])
	}
	for _, op := range n.pending[:k] {
		if op.data == nil {
			if op.off < from+Sector {
				clear(p[max(op.off-from, 0):])
			}
			continue
		}
		if lo, hi := max(op.off, from), min(op.off+int64(len(op.data)), from+Sector); lo < hi {
			copy(p[lo-from:hi-from], op.data[lo-op.off:hi-op.off])
		}
	}
	return p
}

func (op *writeOp) resize(size int64) int64 {
	if op.data == nil {
		return op.off
	}
	return max(size, op.off+int64(len(op.data)))
}
