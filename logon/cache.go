package logon

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/recent"
	"github.com/covey-mail/covey/internal/wire"
)

// passwordCacheTTL is how long a correct password is accepted without hashing it again. It does
// not delay revocation: every login reads the account's state and its stored hash first.
const passwordCacheTTL = 24 * time.Hour

// A cacheKey identifies a password in a passwordCache.
type cacheKey = [sha256.Size]byte

// A passwordCache caches checked credentials. It stores no passwords, only an HMAC of the account
// ID, stored hash and password, under a random key that exists only in this process. A password
// change alters the stored hash, which invalidates the entry. Entries are much cheaper to crack
// than stored hashes, so they must never be written to disk or sent to another node.
type passwordCache struct {
	secret []byte

	mu      sync.Mutex
	expires *recent.Map[cacheKey, time.Time]
}

func newPasswordCache(entries int) *passwordCache {
	return &passwordCache{secret: newKey(), expires: recent.New[cacheKey, time.Time](entries)}
}

func (v *passwordCache) key(id covey.AccountID, hash, pass string) (key cacheKey) {
	mac := hmac.New(sha256.New, v.secret)
	mac.Write(wire.AppendBytes(wire.AppendUint(nil, uint64(id)), hash))
	mac.Write([]byte(pass))
	mac.Sum(key[:0])
	return key
}

// fingerprint returns a keyed hash of a password, used to detect repeats of the same wrong
// password. It returns 0 for an empty password.
func (v *passwordCache) fingerprint(pass string) uint64 {
	if pass == "" {
		return 0
	}
	mac := hmac.New(sha256.New, v.secret)
	mac.Write([]byte(pass))
	return binary.LittleEndian.Uint64(mac.Sum(nil)) | 1
}

func (v *passwordCache) add(key cacheKey, now time.Time) {
	v.addUntil(key, now.Add(passwordCacheTTL))
}

func (v *passwordCache) addUntil(key cacheKey, expires time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.expires.Store(key, expires)
}

func (v *passwordCache) has(key cacheKey, now time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	until, ok := v.expires.Load(key)
	return ok && now.Before(until)
}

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
