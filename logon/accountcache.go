package logon

import (
	"sync/atomic"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// An accountCache is a direct-mapped cache of accounts that exist and are enabled. An entry is
// valid until the directory's version changes. The zero value is an empty cache. It is safe for
// concurrent use.
type accountCache struct {
	slots [1024]atomic.Pointer[accountCacheEntry]
}

type accountCacheEntry struct {
	id      covey.AccountID
	address covey.Address
	version uint64 // directory version at the time of the lookup
}

func (s *accountCache) slot(id covey.AccountID) *atomic.Pointer[accountCacheEntry] {
	return &s.slots[uint64(id)%uint64(len(s.slots))]
}

// has reports whether the account is cached for this version of the directory.
func (s *accountCache) has(a directory.Account, version uint64) bool {
	f := s.slot(a.ID).Load()
	return f != nil && f.id == a.ID && f.version == version && f.address == a.Address
}

func (s *accountCache) add(a directory.Account, version uint64) {
	s.slot(a.ID).Store(&accountCacheEntry{a.ID, a.Address, version})
}
