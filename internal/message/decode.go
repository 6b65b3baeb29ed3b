package message

import (
	"bufio"
	"bytes"
	"io"
	"math"
	"math/bits"
	"strings"
	"unicode/utf8"
	"unsafe"

	"golang.org/x/text/transform"

	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/wire"
)

// Decode is the inverse of Encode. It does not retain b. It returns covey.Corrupt for malformed or
// inconsistent input, such as a part that extends beyond its parent.
func Decode(b []byte) (*Summary, error) {
	d := newDecoder(b)
	s := new(Summary)
	d.head(s)
	s.Root = d.part(span{0, s.Size}, 1)
	if d.Err() == nil && (s.Root.HeaderOffset != 0 || s.Root.end() != s.Size) {
		d.Fail("root part does not span the message")
	}
	if err := d.End(); err != nil {
		return nil, err
	}
	return s, nil
}

// borrowHead decodes all but the parts. The result's strings share memory with the encoded input.
func borrowHead(summary []byte) (s Summary, err error) {
	d := decoder{Reader: wire.NewReader(summary), text: unsafe.String(unsafe.SliceData(summary), len(summary))}
	d.head(&s)
	return s, d.Err()
}

// A span is the byte range [start, end).
type span struct{ start, end int64 }

type decoder struct {
	*wire.Reader
	text  string // a copy of the input, which decoded strings are slices of
	parts int
}

func newDecoder(b []byte) decoder { return decoder{Reader: wire.NewReader(b), text: string(b)} }

func (d *decoder) String() string {
	n := len(d.Bytes())
	end := len(d.text) - d.Len()
	return d.text[end-n : end]
}

// CRLFGrowth returns how many bytes a message would gain if all its lines ended in CRLF, given its
// encoded Summary. The result known is false if the message mixes line endings.
func CRLFGrowth(summary []byte) (growth int64, known bool, err error) {
	d := decoder{Reader: wire.NewReader(summary)}
	var s Summary
	d.counts(&s)
	if s.Flags&BareLF != 0 {
		growth = s.Lines
	}
	if s.Flags&NoFinalEOL != 0 {
		growth += 2
	}
	known = s.Flags&MixedEOL == 0 && s.Flags&(NoFinalEOL|BareCR) != NoFinalEOL|BareCR // a final CR may be half of a line ending
	return growth, known, d.Err()
}

// PeekHeaderSize returns the HeaderSize of an encoded Summary without allocating. It returns false
// if the Summary is truncated, or corrupt in the part that it reads.
func PeekHeaderSize(summary []byte) (int64, bool) {
	d := decoder{Reader: wire.NewReader(summary)}
	var s Summary
	d.counts(&s)
	d.Uint()                  // Received
	d.Uint()                  // FromFields
	d.skipStrings(d.Count(1)) // DeliveredTo
	d.skipStrings(1)          // Preview
	texts := len(s.Header.strings())
	present := d.Uint()
	d.skipStrings(bits.OnesCount64(present & (1<<texts - 1)))
	for range bits.OnesCount64(present >> texts) {
		d.skipStrings(3 * d.Count(3)) // addresses
	}
	mask := d.Uint()
	for _, isString := range []bool{mask&mediaIsString != 0, mask&encodingIsString != 0} {
		if isString {
			d.skipStrings(1)
		} else {
			d.Uint()
		}
	}
	d.size(0) // HeaderOffset
	size := d.size(s.Size)
	return size, d.Err() == nil && s.Flags&Truncated == 0
}

func (d *decoder) skipStrings(n int) {
	for range n {
		d.Bytes()
	}
}

// head decodes everything but the parts.
func (d *decoder) head(s *Summary) {
	d.counts(s)
	s.Received = int(d.size(math.MaxInt32))
	s.FromFields = int(d.size(math.MaxInt32))
	s.DeliveredTo = d.Strings()
	s.Preview = d.String()
	d.envelope(&s.Header)
}

// counts decodes the version, sizes and flags.
func (d *decoder) counts(s *Summary) {
	if v := d.Byte(); v != version {
		d.Fail("summary version")
	}
	s.Size = d.size(math.MaxInt64)
	s.Lines = d.size(math.MaxInt64)
	s.LongestLine = d.size(math.MaxInt64)
	s.Flags = Flags(d.size(math.MaxUint16))
}

// size reads a number from 0 to limit.
func (d *decoder) size(limit int64) int64 {
	n := d.Uint()
	if n > uint64(limit) {
		d.Fail("number out of range")
		return 0
	}
	return int64(n)
}

func (d *decoder) envelope(e *Envelope) {
	texts, lists := e.strings(), e.lists()
	mask := d.size(1<<(len(texts)+len(lists)) - 1)
	for i, s := range texts {
		if mask&(1<<i) != 0 {
			if *s = d.String(); *s == "" {
				d.Fail("empty text")
			}
		}
	}
	for i, l := range lists {
		if mask&(1<<(len(texts)+i)) == 0 {
			continue
		}
		n := d.Count(3)
		if n == 0 {
			d.Fail("empty list")
			return
		}
		*l = make([]Address, n)
		for k := range *l {
			(*l)[k] = Address{Name: d.String(), Mailbox: d.String(), Host: d.String()}
		}
	}
}

// part decodes a part at the given depth. The part must lie within the span w.
func (d *decoder) part(w span, depth int) *Part {
	if d.parts++; d.parts > MaxParts+MaxDepth || depth > MaxDepth {
		d.Fail("too many parts or too deep")
	}
	p := new(Part)
	mask := d.size(1<<partBits - 1)
	p.Media = d.code(mediaTypes[:], mask&mediaIsString != 0)
	p.Encoding = d.code(encodings[:], mask&encodingIsString != 0)
	p.HeaderOffset = w.start + d.size(w.end-w.start)
	p.HeaderSize = d.size(w.end - p.HeaderOffset)
	p.BodySize = d.size(w.end - p.BodyOffset())
	p.Lines = d.size(p.BodySize)
	if mask&hasParams != 0 {
		p.Params = d.params()
	}
	if mask&hasRare != 0 {
		p.Rare = d.rare()
	}
	if d.Err() != nil {
		return p
	}
	body := span{p.BodyOffset(), p.end()}
	switch {
	case isMessage(p.Media):
		p.Message = new(Embedded)
		d.envelope(&p.Message.Header)
		root := d.part(body, depth+1)
		if root.HeaderOffset != body.start || root.end() != body.end {
			d.Fail("nested message does not span its part")
		}
		p.Message.Root = root
	case isMultipart(p.Media):
		p.Parts = d.children(body, depth+1)
	}
	return p
}

// children decodes the parts of a multipart with the given body.
func (d *decoder) children(body span, depth int) []*Part {
	const smallest = 7
	n := d.Count(smallest)
	if n == 0 {
		d.Fail("multipart without parts")
		return nil
	}
	parts := make([]*Part, 0, n)
	for range n {
		p := d.part(body, depth)
		if d.Err() != nil {
			return nil
		}
		parts = append(parts, p)
		body.start = p.end()
	}
	return parts
}

func (d *decoder) code(list []string, isString bool) string {
	if isString {
		s := d.String()
		if _, ok := codeOf(list, s); ok {
			d.Fail("string that should be a code")
		}
		return s
	}
	return list[d.size(int64(len(list)-1))]
}

func (d *decoder) params() []Param {
	n := d.Count(2)
	if n == 0 {
		return nil
	}
	ps := make([]Param, n)
	for i := range ps {
		ps[i] = Param{Name: d.String(), Value: d.String()}
	}
	return ps
}

func (d *decoder) rare() *Rare {
	return &Rare{
		ID: d.String(), Description: d.String(), Location: d.String(), MD5: d.String(),
		Disposition: d.String(), DispositionParams: d.params(), Language: d.Strings(),
	}
}

// toUTF8 decodes b from the named charset. If that is not possible and b is not valid UTF-8, it is
// read as Windows-1252.
func toUTF8(name string, b []byte) string {
	if d := charset.NewDecoder(name); d != nil {
		if out, _, err := transform.Bytes(d, b); err == nil {
			return string(out)
		}
	}
	if utf8.Valid(b) {
		return string(b)
	}
	return string(charset.Windows1252(b))
}

// charsetSample is the number of bytes that charsetOf examines.
const charsetSample = 4 << 10

// charsetOf returns the charset of a text part, checking its label against its first bytes. Some
// HTML declares its charset only in the document, and some software sends UTF-8 labeled as the
// local legacy charset.
func charsetOf(part *Part, start []byte) string {
	name := part.Param("charset")
	d := charset.NewDecoder(name)
	whole := trimPartialRune(start)
	valid := utf8.Valid(whole)
	switch {
	case d != nil && valid && bytes.ContainsFunc(whole, func(r rune) bool { return r >= utf8.RuneSelf }):
		if out, _, err := transform.Bytes(d, whole); err == nil && charset.IsMislabeledUTF8(whole, out) {
			return "utf-8"
		}
	case d == nil && !valid && part.Media == "text/html":
		return charset.FromHTML(start)
	}
	return name
}

// charsetReader decodes a text part's bytes as they are read.
func charsetReader(part *Part, r io.Reader) io.Reader {
	start := bufio.NewReaderSize(r, charsetSample)
	sample, _ := start.Peek(charsetSample) // a read error recurs on the next read
	r = start
	d := charset.NewDecoder(charsetOf(part, sample))
	if d == nil {
		return r
	}
	return transform.NewReader(r, d)
}

// delSp reports whether a part is format=flowed with delsp=yes: a line that ends in a space
// continues on the next line, and the space is deleted. Text without spaces, such as Japanese, is
// wrapped this way (RFC 3676 section 4.1).
func (p *Part) delSp() bool {
	return p.Media == "text/plain" && strings.EqualFold(p.Param("format"), "flowed") && strings.EqualFold(p.Param("delsp"), "yes")
}

// A flowedJoiner joins such lines and removes the quote marks from their continuations.
type flowedJoiner struct {
	inText           bool // past the line's quote marks and the space after them
	flowed           bool // the previous line ended in a space
	depth, prevDepth int  // quote depth of this line and of the previous one
}

// joinerLookahead is the number of input bytes that a flowedJoiner needs for one step. It is also
// the maximum output of a step.
const joinerLookahead = len(" -- \r\n")

func (j *flowedJoiner) Reset() { *j = flowedJoiner{} }

func (j *flowedJoiner) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	for nSrc < len(src) {
		if len(src)-nSrc < joinerLookahead && !atEOF {
			return nDst, nSrc, transform.ErrShortSrc
		}
		if len(dst)-nDst < joinerLookahead {
			return nDst, nSrc, transform.ErrShortDst
		}
		out, n := j.step(dst[:nDst], src[nSrc:])
		nDst, nSrc = len(out), nSrc+n
	}
	return nDst, nSrc, nil
}

// step consumes n bytes of src and appends their output to dst.
func (j *flowedJoiner) step(dst, src []byte) (out []byte, n int) {
	if j.inText {
		n = lineEndsWith(src, " ")
		if j.flowed = n > 0; j.flowed || src[0] == '\n' {
			j.inText, j.depth, j.prevDepth = false, 0, j.depth
		}
		if j.flowed {
			return dst, n
		}
		return append(dst, src[0]), 1
	}
	if src[0] == '>' || src[0] == ' ' {
		n = 1
	}
	if !j.flowed {
		dst = append(dst, src[:n]...)
	}
	if src[0] == '>' {
		j.depth++
		return dst, n
	}
	j.inText = true
	signature := lineEndsWith(src[n:], "-- ") > 0          // neither flowed nor fixed: RFC 3676 section 4.3
	if j.flowed && (signature || j.depth != j.prevDepth) { // section 4.5
		dst = append(dst, '\n')
	}
	if signature {
		return append(dst, "-- "...), n + len("-- ")
	}
	return dst, n
}

// lineEndsWith checks whether b starts with the given text followed by a line ending. It returns
// their combined length, or 0 if b does not.
func lineEndsWith(b []byte, text string) int {
	rest, ok := bytes.CutPrefix(b, []byte(text))
	if !ok {
		return 0
	}
	if rest, ok = bytes.CutPrefix(bytes.TrimPrefix(rest, []byte("\r")), []byte("\n")); !ok {
		return 0
	}
	return len(b) - len(rest)
}
