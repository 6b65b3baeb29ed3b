// Package pagesize lets a test shrink the pages and batches in which mail is listed, copied, moved and
// purged, so that a few messages cross every boundary.
//
// The limit applies to the whole process, because it has to reach the commands, the nodes and their
// state machines alike. It is the exception to the rule against mutable package-level state: only
// tests change it. Limits that a format or a protocol enforces do not go through this package.
package pagesize

import "sync/atomic"

var limit atomic.Int64 // 0 for none

// Of returns the number of items in a page that normally has n.
func Of(n int) int { return limited(n, 1) }

// Bytes returns the size of a page that normally has n bytes. A test allows 128 bytes per item.
func Bytes(n int) int { return limited(n, 128) }

func limited(n, unit int) int {
	if items := int(limit.Load()); items > 0 {
		return min(n, items*unit)
	}
	return n
}

// A Test is the part of testing.TB that Set uses.
type Test interface {
	Cleanup(func())
	Setenv(key, value string)
}

// Set limits every page to n items until the test ends. Only its subtests may be parallel.
func Set(t Test, n int) {
	t.Setenv("COVEY_SERIAL_TEST", "1") // nothing reads it, but the call panics in a parallel test
	before := limit.Swap(int64(n))
	t.Cleanup(func() { limit.Store(before) })
}
