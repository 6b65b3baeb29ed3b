package uidset

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// The operations agree with a bit set, including at the highest UID.
func TestAgainstBitSet(t *testing.T) {
	const base = math.MaxUint32 - 63
	fromBits := func(bits uint64) (set []storage.UIDRange) {
		for i := range 64 {
			if bits>>i&1 != 0 {
				set = Append(set, covey.UID(base+i))
			}
		}
		return set
	}
	r := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		a, b := r.Uint64(), r.Uint64()
		x, y := fromBits(a), fromBits(b)
		if got, want := Union(x, y), fromBits(a|b); !slices.Equal(got, want) {
			t.Fatalf("Union(%v, %v) = %v, want %v", x, y, got, want)
		}
		if got, want := Intersect(x, y), fromBits(a&b); !slices.Equal(got, want) {
			t.Fatalf("Intersect(%v, %v) = %v, want %v", x, y, got, want)
		}
		n := uint32(0)
		for i := range 64 {
			n += uint32(a >> i & 1)
			if got, want := Contains(x, covey.UID(base+i)), a>>i&1 != 0; got != want {
				t.Fatalf("Contains(%v, %d) = %v, want %v", x, base+i, got, want)
			}
		}
		if got := Count(x); got != n {
			t.Fatalf("Count(%v) = %d, want %d", x, got, n)
		}
	}
}
