package logon

import (
	"cmp"
	"context"
	"crypto/sha256"
	"net/netip"
	"slices"

	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/logon/history"
)

// recentGuesses holds the fingerprints of wrong passwords that have been counted, most recently used
// first. They do not expire, or ten forgotten phones would keep an office locked out. The list is short,
// because its entries can be tried without counting after a password change too.
//
// A wrong password is often close to the right one, so fingerprints are never sent to other nodes. They
// are compared only after an attempt has been admitted and has failed: otherwise a client that is over
// its limit could go on guessing the old password.
type recentGuesses [8]uint64

// add records a fingerprint and reports whether it is new. 0 (password not available) is always new.
func (g *recentGuesses) add(guess uint64) (isNew bool) {
	if guess == 0 {
		return true
	}
	i := slices.Index(g[:], guess)
	isNew = i < 0
	if isNew {
		i = len(g) - 1
	}
	copy(g[1:], g[:i])
	g[0] = guess
	return isNew
}

// visible returns what to pass to runAttempt for a password that the client sent. An empty one would be
// taken for a hidden one and count every time, so another invalid password replaces it.
func visible(pass string) string { return cmp.Or(pass, "\x00") }

type clientKey struct{}

// withClient adds the client's address to the context of a password check, for rejectedKey.
func withClient(ctx context.Context, c Conn) context.Context {
	return context.WithValue(ctx, clientKey{}, history.Place(c.Remote))
}

// rejectedKey returns the cache key of a failed check. No limit stops repeats, so they must not cost a slow
// hash each. The key includes the client's address, or timing would reveal what others have tried.
func rejectedKey(ctx context.Context, key checkKey) cacheKey {
	from, _ := ctx.Value(clientKey{}).(netip.Prefix)
	return sha256.Sum256(from.AppendTo(wire.AppendBytes(key.password[:], key.name)))
}
