package inflate

import "math/bits"

const (
	maxBits      = 15  // longest code
	fastBits     = 9   // codes up to this length use the lookup table
	maxSymbols   = 288 // largest alphabet
	maxLiterals  = 286 // literal/length codes in a block
	maxDistances = 30
	endOfBlock   = 256
)

// A code is a Huffman code (RFC 1951 section 3.2.2).
type code struct {
	fast   [1 << fastBits]uint16 // symbol<<4 | length, indexed by the next input bits; 0 if the code is longer or invalid
	count  [maxBits + 1]uint16   // number of codes of each length
	symbol [maxSymbols]uint16    // symbols sorted by code
}

// build constructs the code from each symbol's code length, where 0 means unused. It returns false
// if the lengths are oversubscribed or incomplete; a single one-bit code is allowed.
func (c *code) build(lengths []uint8) bool {
	*c = code{}
	for _, l := range lengths {
		c.count[l]++
	}
	c.count[0] = 0
	left, longest := 1, 0
	for l := 1; l <= maxBits; l++ {
		if left = left<<1 - int(c.count[l]); left < 0 {
			return false
		}
		if c.count[l] > 0 {
			longest = l
		}
	}
	if left > 0 && longest > 1 {
		return false
	}
	var next, index [maxBits + 1]int // next code and next index in symbol, for each length
	for l := 1; l <= maxBits; l++ {
		next[l] = (next[l-1] + int(c.count[l-1])) << 1
		index[l] = index[l-1] + int(c.count[l-1])
	}
	for s, l := range lengths {
		if l == 0 {
			continue
		}
		c.symbol[index[l]] = uint16(s)
		if l <= fastBits {
			for i := int(bits.Reverse16(uint16(next[l])) >> (16 - l)); i < len(c.fast); i += 1 << l {
				c.fast[i] = uint16(s)<<4 | uint16(l)
			}
		}
		next[l]++
		index[l]++
	}
	return true
}

// next decodes the symbol at the start of b and returns it with its code length. Only the low n
// bits of b are valid; the others are 0.
func (c *code) next(b uint64, n uint) (symbol int, length uint, err error) {
	if e := c.fast[b&(1<<fastBits-1)]; e != 0 {
		if length = uint(e & 15); length > n {
			return 0, 0, errShort
		}
		return int(e >> 4), length, nil
	}
	var value, first, index int
	for length = 1; length <= maxBits; length++ {
		if length > n {
			return 0, 0, errShort
		}
		value = value<<1 | int(b&1)
		b >>= 1
		count := int(c.count[length])
		if value-first < count {
			return int(c.symbol[index+value-first]), length, nil
		}
		index += count
		first = (first + count) << 1
	}
	return 0, 0, corrupt("code")
}

// A span is the range of lengths or distances that one symbol represents.
type span struct {
	base  int
	extra uint // number of extra bits that select the value
}

// lengths and distances are the tables of RFC 1951 section 3.2.5.
var (
	lengths = [29]span{
		{3, 0}, {4, 0}, {5, 0}, {6, 0}, {7, 0}, {8, 0}, {9, 0}, {10, 0}, {11, 1}, {13, 1},
		{15, 1}, {17, 1}, {19, 2}, {23, 2}, {27, 2}, {31, 2}, {35, 3}, {43, 3}, {51, 3}, {59, 3},
		{67, 4}, {83, 4}, {99, 4}, {115, 4}, {131, 5}, {163, 5}, {195, 5}, {227, 5}, {258, 0},
	}
	distances = [maxDistances]span{
		{1, 0}, {2, 0}, {3, 0}, {4, 0}, {5, 1}, {7, 1}, {9, 2}, {13, 2}, {17, 3}, {25, 3},
		{33, 4}, {49, 4}, {65, 5}, {97, 5}, {129, 6}, {193, 6}, {257, 7}, {385, 7}, {513, 8}, {769, 8},
		{1025, 9}, {1537, 9}, {2049, 10}, {3073, 10}, {4097, 11}, {6145, 11}, {8193, 12}, {12289, 12}, {16385, 13}, {24577, 13},
	}
)

// A block is the decoding state of a compressed block. A dynamic block starts with its code
// lengths, which are themselves Huffman-coded (RFC 1951 section 3.2.7).
type block struct {
	literal, distance           code
	literals, distances, orders int // number of code lengths of each kind
	known                       int // code lengths read so far
	length                      [maxLiterals + maxDistances]uint8
}

// order lists the symbols of the code length alphabet in the order in which they are transmitted.
var order = [19]uint8{16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15}

// fixed holds the fixed codes of RFC 1951 section 3.2.6. It is never modified.
var fixed = func() (b block) {
	var l [maxSymbols]uint8
	for s := range l {
		switch {
		case s < 144, s >= 280:
			l[s] = 8
		case s < 256:
			l[s] = 9
		default:
			l[s] = 7
		}
	}
	b.literal.build(l[:])
	for s := range l[:32] {
		l[s] = 5
	}
	b.distance.build(l[:32])
	return b
}()

// reading reports whether the code lengths are still being read.
func (b *block) reading() bool { return b.known < b.orders+b.literals+b.distances }

// codes continues reading a block's code lengths.
func (r *Reader) codes() error {
	b := r.block
	if b.known == 0 {
		if r.n < uint(3*b.orders) {
			return errShort
		}
		var l [len(order)]uint8
		for _, s := range order[:b.orders] {
			l[s] = uint8(r.take(3))
		}
		if !b.distance.build(l[:]) { // reuse b.distance for the code length alphabet until the distance code is built
			return corrupt("code length code")
		}
		b.known = b.orders
	}
	for b.reading() {
		r.fill()
		if err := r.codeLength(b); err != nil {
			return err
		}
	}
	if !b.literal.build(b.length[:b.literals]) || !b.distance.build(b.length[b.literals:b.literals+b.distances]) {
		return corrupt("code lengths")
	}
	return nil
}

// codeLength reads one code length or a run of equal ones.
func (r *Reader) codeLength(b *block) error {
	symbol, used, err := b.distance.next(r.bits, r.n)
	if err != nil {
		return err
	}
	at := b.known - b.orders
	var value uint8
	base, extra := 1, uint(0)
	switch symbol {
	default:
		value = uint8(symbol)
	case 16:
		if at == 0 {
			return corrupt("repeated length")
		}
		value, base, extra = b.length[at-1], 3, 2
	case 17:
		base, extra = 3, 3
	case 18:
		base, extra = 11, 7
	}
	if r.n < used+extra {
		return errShort
	}
	r.drop(used)
	times := base + r.take(extra)
	if at+times > b.literals+b.distances {
		return corrupt("number of lengths")
	}
	for i := range times {
		b.length[at+i] = value
	}
	b.known += times
	return nil
}
