// Package recent provides a bounded map that evicts entries that have not been used recently, an
// approximate LRU cache.
//
// Entries live in two generations. A used entry moves to the young generation. When that reaches
// half the limit, it becomes the old generation, and the previous old one is dropped. The limit/2
// most recently used keys are therefore always present, and no operation scans the map.
package recent

import "iter"

// A Map is a bounded map. It is not safe for concurrent use.
type Map[K comparable, V any] struct {
	half       int
	young, old map[K]V // no key is in both
}

// New returns an empty Map that holds at most limit entries. limit must be at least 2.
func New[K comparable, V any](limit int) *Map[K, V] {
	return &Map[K, V]{half: limit / 2, young: make(map[K]V), old: make(map[K]V)}
}

// Load returns the value for k and marks it as used.
func (m *Map[K, V]) Load(k K) (V, bool) {
	if v, ok := m.young[k]; ok {
		return v, true
	}
	v, ok := m.old[k]
	if ok {
		m.Store(k, v)
	}
	return v, ok
}

// Store sets the value for k and marks it as used.
func (m *Map[K, V]) Store(k K, v V) {
	delete(m.old, k)
	if _, ok := m.young[k]; !ok && len(m.young) >= m.half {
		m.old, m.young = m.young, make(map[K]V)
	}
	m.young[k] = v
}

// Delete removes k.
func (m *Map[K, V]) Delete(k K) {
	delete(m.young, k)
	delete(m.old, k)
}

// Len returns the number of entries.
func (m *Map[K, V]) Len() int { return len(m.young) + len(m.old) }

// All iterates over the entries in no particular order, without marking them as used. The Map must
// not be modified during the iteration.
func (m *Map[K, V]) All() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for _, generation := range []map[K]V{m.young, m.old} {
			for k, v := range generation {
				if !yield(k, v) {
					return
				}
			}
		}
	}
}

// Clear removes all entries.
func (m *Map[K, V]) Clear() {
	clear(m.young)
	clear(m.old)
}
