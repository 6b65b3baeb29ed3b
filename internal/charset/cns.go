package charset

import (
	"sort"
	"unicode/utf8"

	"golang.org/x/text/encoding/traditionalchinese"
	"golang.org/x/text/transform"
)

// A run is a sequence of characters that are consecutive in both CNS 11643 and Big5.
type run struct{ cns, big5, length int }

// planes holds the runs of the first two planes of CNS 11643, which contain the Big5 characters in
// nearly the same order. CNS indexes count from the start of the plane, 94 per row. Big5 indexes
// count from 0xA140, 157 per row.
var planes = [...][]run{
	{
		{0, 0, 5}, {6, 6, 15}, {21, 23, 2}, {24, 22, 1}, {29, 29, 44}, {73, 74, 1}, {74, 73, 1}, {75, 75, 21},
		{98, 98, 1}, {100, 100, 27}, {127, 128, 1}, {128, 127, 1}, {130, 130, 14}, {146, 146, 2}, {148, 149, 1}, {149, 148, 1},
		{150, 150, 4}, {155, 21, 1}, {156, 156, 78}, {282, 234, 29}, {312, 264, 1}, {314, 266, 142}, {470, 6101, 20}, {3290, 471, 17},
		{3307, 263, 1}, {3308, 489, 86}, {3394, 265, 1}, {3395, 576, 1307}, {4702, 1884, 424}, {5126, 1883, 1}, {5127, 2308, 1876}, {7003, 4571, 1},
		{7004, 4184, 387}, {7391, 4572, 525}, {7916, 5286, 1}, {7917, 5097, 105}, {8023, 5203, 83}, {8106, 5287, 84}, {8190, 5517, 1}, {8191, 5371, 54},
		{8245, 5426, 1}, {8246, 5425, 1}, {8247, 5427, 90}, {8337, 5518, 354},
	},
	{
		{0, 6280, 10}, {10, 6291, 33}, {43, 6372, 1}, {44, 6324, 48}, {92, 6373, 46}, {138, 6586, 1}, {139, 6419, 167}, {306, 6587, 1840},
		{2146, 9074, 1}, {2147, 8428, 108}, {2255, 8537, 537}, {2792, 8427, 1}, {2793, 9075, 100}, {2893, 8536, 1}, {2894, 9175, 399}, {3293, 9575, 1637},
		{4930, 11761, 1}, {4931, 11212, 146}, {5077, 11899, 1}, {5078, 11358, 287}, {5365, 12508, 1}, {5366, 11645, 116}, {5482, 11762, 137}, {5619, 11900, 104},
		{5723, 12425, 1}, {5724, 12004, 222}, {5946, 12227, 198}, {6144, 12426, 82}, {6226, 12509, 86}, {6312, 12226, 1}, {6313, 12595, 8}, {6321, 12604, 153},
		{6474, 12758, 56}, {6530, 13114, 1}, {6531, 12814, 113}, {6644, 12603, 1}, {6645, 12927, 142}, {6787, 12757, 1}, {6788, 13069, 45}, {6833, 13115, 71},
		{6904, 13380, 1}, {6905, 13186, 194}, {7099, 13381, 490}, {7589, 13914, 1}, {7590, 13871, 43}, {7633, 13915, 1}, {7634, 13917, 11}, {7645, 13916, 1},
		{7646, 13928, 4},
	},
}

// cnsToBig5 converts a character in plane 1 or 2 to Big5, or returns nil if it has no equivalent.
// row and cell have their high bit set.
func cnsToBig5(plane int, row, cell byte) []byte {
	n := int(row-0xa1)*94 + int(cell-0xa1)
	runs := planes[plane-1]
	i := sort.Search(len(runs), func(i int) bool { return runs[i].cns > n }) - 1
	if row < 0xa1 || cell < 0xa1 || i < 0 || n >= runs[i].cns+runs[i].length {
		return nil
	}
	n += runs[i].big5 - runs[i].cns
	low := 0x40 + n%157
	if low >= 0x7f {
		low += 0xa1 - 0x7f
	}
	return []byte{byte(0xa1 + n/157), byte(low)}
}

// eucTW decodes EUC-TW. A character in plane 1 has a two-byte form, and a character in any plane
// has a four-byte form.
type eucTW struct {
	transform.NopResetter
	big5 transform.Transformer
}

func newEUCTW() *eucTW { return &eucTW{big5: traditionalchinese.Big5.NewDecoder()} }

func (d *eucTW) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	for nSrc < len(src) {
		if len(dst)-nDst < utf8.UTFMax {
			return nDst, nSrc, transform.ErrShortDst
		}
		p, r, size := src[nSrc:], utf8.RuneError, 1
		switch {
		case p[0] < 0x80:
			r = rune(p[0])
		case p[0] == 0x8e && len(p) >= 4 && (p[1] == 0xa1 || p[1] == 0xa2):
			r, size = decodeOne(d.big5, cnsToBig5(int(p[1]-0xa0), p[2], p[3])...), 4
		case p[0] == 0x8e && len(p) >= 4:
			size = 4
		case p[0] == 0x8e && !atEOF, len(p) < 2 && !atEOF:
			return nDst, nSrc, transform.ErrShortSrc
		case len(p) >= 2 && p[1] >= 0x80:
			r, size = decodeOne(d.big5, cnsToBig5(1, p[0], p[1])...), 2
		}
		nDst, nSrc = nDst+utf8.EncodeRune(dst[nDst:], r), nSrc+size
	}
	return nDst, nSrc, nil
}

// decodeOne decodes bytes as a single character, or returns U+FFFD.
func decodeOne(d transform.Transformer, encoded ...byte) rune {
	var char [2 * utf8.UTFMax]byte
	n, _, err := d.Transform(char[:], encoded, true)
	if r, size := utf8.DecodeRune(char[:n]); err == nil && size == n {
		return r
	}
	return utf8.RuneError
}
