package spam

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"math/bits"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/wire"
)

// Stored lessons hold hashed features. A change to the hashes or to these constants therefore
// needs a new featuresVersion.
const (
	featuresVersion = 1

	hashBits = 18
	buckets  = 1 << hashBits

	maxGramText = 2 << 10 // bytes of text from which 4-grams are taken
	maxWords    = 2000    // keeps encoded Features within storage.MaxRecordValue

	minWordLength, maxWordLength = 3, 30
)

// Features are all that the filter knows about a message: the hashes of its distinct 4-grams and
// words, each in ascending order.
type Features struct {
	grams, words []uint32
	short        bool // see isShort; not stored
}

// An extractor holds the buffers for computing Features.
type extractor struct {
	grams, words hashSet
	text         [maxText]byte
	html         [maxSample]byte
}

var extractors = sync.Pool{New: func() any { return new(extractor) }}

// Features returns the features of the message.
func (s *Sample) Features() Features { return s.features(s.parse(), forScoring) }

// A purpose selects the parts of a message from which features are taken.
type purpose uint8

const (
	// forScoring leaves out HTML markup and the verdicts of other filters.
	forScoring purpose = iota

	// forID includes both, as earlier versions did, so that a correction finds the lessons that they stored.
	forID
)

func (s *Sample) features(sum *message.Summary, p purpose) Features {
	x := extractors.Get().(*extractor)
	defer extractors.Put(x)
	var salt uint32 // the same word is a different feature in each field
	skip := false
	for line := range bytes.Lines(s.header()) {
		if name, value, ok := bytes.Cut(line, []byte(":")); ok && line[0] != ' ' && line[0] != '\t' {
			salt, line, skip = hashWord(0, name), value, p == forScoring && isVerdictField(name)
		}
		if !skip {
			x.addGrams(salt, line)
			x.addWords(salt, line)
		}
	}
	var text, scratch []byte
	if p == forScoring {
		scratch = x.html[:]
	}
	if sum != nil {
		text = x.text[:s.readText(sum.Root, x.text[:], scratch)]
	}
	x.addGrams(0, text[:min(len(text), maxGramText)])
	headerWords := x.words.n
	x.addWords(0, text)
	short := isShort(text, x.words.n-headerWords)
	return Features{grams: x.grams.drain(), words: x.words.drain(), short: short}
}

// isVerdictField reports whether a field is another spam filter's. Imported mail has such fields. They
// would explain its classes completely, and leave nothing to learn for mail that arrives without them.
func isVerdictField(name []byte) bool {
	return hasPrefixFold(name, "x-spam") || hasPrefixFold(name, "x-rspamd")
}

func (x *extractor) addGrams(salt uint32, text []byte) {
	for ; len(text) >= 4; text = text[1:] {
		x.grams.add(binary.LittleEndian.Uint32(text) ^ salt)
	}
}

func (x *extractor) addWords(salt uint32, text []byte) {
	for i := 0; i < len(text) && x.words.n < maxWords; i++ {
		if byteClass[text[i]] != wordByte {
			continue
		}
		start, end := i, i
		for ; i < len(text) && byteClass[text[i]] != separatorByte; i++ {
			if byteClass[text[i]] == wordByte {
				end = i + 1
			}
		}
		if n := end - start; minWordLength <= n && n <= maxWordLength {
			x.words.add(hashWord(salt, text[start:end]))
		}
	}
}

const (
	separatorByte = iota
	wordByte
	innerByte // part of a word unless it is at either end, so that host names and prices stay whole
)

var byteClass = func() (class [256]uint8) {
	for i := range class {
		switch c := lower(byte(i)); {
		case 'a' <= c && c <= 'z', '0' <= c && c <= '9', c == '$', c >= 0x80:
			class[i] = wordByte
		case c == '.', c == '-', c == '_', c == '\'':
			class[i] = innerByte
		}
	}
	return class
}()

// hashWord is FNV-1a of the word in lower case.
func hashWord(salt uint32, word []byte) uint32 {
	h := 2166136261 ^ salt
	for _, c := range word {
		h = (h ^ uint32(lower(c))) * 16777619
	}
	return h
}

// A hashSet is a set of buckets.
type hashSet struct {
	bits [buckets / 64]uint64
	n    int
}

func (s *hashSet) add(v uint32) {
	b := uint64(v) * 0x9e3779b97f4a7c15 >> (64 - hashBits) // Fibonacci hashing
	s.n += int(^s.bits[b/64] >> (b % 64) & 1)
	s.bits[b/64] |= 1 << (b % 64)
}

// drain empties the set and returns its members in ascending order.
func (s *hashSet) drain() []uint32 {
	list := make([]uint32, 0, s.n)
	for i, w := range &s.bits {
		for ; w != 0; w &= w - 1 {
			list = append(list, uint32(i*64+bits.TrailingZeros64(w)))
		}
	}
	*s = hashSet{}
	return list
}

// Encode returns the stored form: the version, and for each list its length and the differences
// between its elements.
func (f Features) Encode() []byte {
	b := append(make([]byte, 0, 8+2*(len(f.grams)+len(f.words))), featuresVersion)
	for _, list := range [][]uint32{f.grams, f.words} {
		b = wire.AppendUint(b, uint64(len(list)))
		var previous uint32
		for _, v := range list {
			b, previous = wire.AppendUint(b, uint64(v-previous)), v
		}
	}
	return b
}

func decodeFeatures(b []byte) (f Features, err error) {
	r := wire.NewReader(b)
	if r.Byte() != featuresVersion {
		return f, covey.Errorf(covey.Corrupt, "spam lesson has an unknown version")
	}
	for _, list := range []*[]uint32{&f.grams, &f.words} {
		*list = make([]uint32, r.Count(1))
		var v uint64
		for i := range *list {
			if v += min(r.Uint(), buckets); v >= buckets {
				return Features{}, covey.Errorf(covey.Corrupt, "spam lesson has a feature that is out of range")
			}
			(*list)[i] = uint32(v)
		}
	}
	return f, r.End()
}

// A LessonID identifies a message by its features, so that all copies of it are one lesson. Its
// lowest bit is 0, which leaves room for the class in the index.
type LessonID uint64

// IDOf returns the ID of encoded Features.
func IDOf(encoded []byte) LessonID {
	sum := sha256.Sum256(encoded)
	return LessonID(binary.BigEndian.Uint64(sum[:]) &^ 1)
}
