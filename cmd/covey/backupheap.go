package main

import "runtime/debug"

// backupHeapLimit is somewhat more than a run's caches and packs can occupy. Without a limit, the
// heap would grow to twice their size between collections.
const backupHeapLimit = 80 << 20

// limitBackupHeap applies backupHeapLimit unless the operator has set a limit.
func limitBackupHeap(env environ) (undo func()) {
	if env.get("GOMEMLIMIT") != "" {
		return func() {}
	}
	before := debug.SetMemoryLimit(backupHeapLimit)
	return func() { debug.SetMemoryLimit(before) }
}
