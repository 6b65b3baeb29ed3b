package charset

import (
	"unicode/utf8"

	"golang.org/x/text/transform"
)

// A table decodes a single-byte charset whose lower half is ASCII.
type table struct {
	transform.NopResetter
	upper [128]rune
}

func newTable(chars string) *table {
	t, i := new(table), 0
	for _, r := range chars {
		t.upper[i] = r
		i++
	}
	return t
}

func (t *table) Transform(dst, src []byte, _ bool) (nDst, nSrc int, err error) {
	for ; nSrc < len(src); nSrc++ {
		r := rune(src[nSrc])
		if r >= utf8.RuneSelf {
			r = t.upper[r-utf8.RuneSelf]
		}
		if nDst+utf8.RuneLen(r) > len(dst) {
			return nDst, nSrc, transform.ErrShortDst
		}
		nDst += utf8.EncodeRune(dst[nDst:], r)
	}
	return nDst, nSrc, nil
}
