package message

import (
	"bytes"
	"encoding/binary"
	"io"
)

// Sizes of the read buffer. A line that does not fit is processed in fragments.
const (
	minBuffer = 4 << 10
	maxBuffer = 16 << 10
)

// Parse reads a whole message and returns its Summary. It fails only if r does. It does not retain
// r.
func Parse(r io.Reader) (*Summary, error) { return new(Parser).Parse(r) }

// A Parser parses messages one after another, reusing its buffers. The zero Parser is ready to use.
// It is not safe for concurrent use.
type Parser struct {
	p   parser
	buf []byte // input

	headerCharset string // see parser.headerCharset
}

// Parse is like the function Parse. The Summary shares no memory with the Parser.
func (r *Parser) Parse(src io.Reader) (*Summary, error) {
	r.p.begin()
	r.p.recode = true
	r.p.headerCharset = r.headerCharset
	defer r.p.forget()
	if len(r.buf) < maxBuffer {
		size := maxBuffer
		if l, ok := src.(interface{ Len() int }); ok {
			size = max(minBuffer, min(maxBuffer, l.Len()+1)) // one extra byte, to reach EOF without another pass
		}
		if size > len(r.buf) {
			r.buf = make([]byte, size)
		}
	}
	if err := r.p.read(src, r.buf); err != nil {
		return nil, err
	}
	r.p.finish()
	return r.p.summary, nil
}

// A parser processes a message line by line.
type parser struct {
	summary          *Summary
	open             []node // unfinished parts, outermost first
	activeBoundaries int    // number of open multiparts whose boundary is being matched
	field            field
	lex              lexer // lex and scan parse the current field; kept here to reuse their buffers
	scan             addressScanner

	off int64 // offset of the current line or fragment
	eol int64 // length of the line ending before off; 0 at the start and inside a line
	len int64 // bytes of the current line before off

	crlf         bool // a line ended in CRLF
	full         bool // ignore the limits for stored summaries
	partsOnly    bool // keep no envelopes; see parseStructure
	textBudget   int  // remaining budget for strings, in bytes
	numberBudget int  // remaining budget for the parts' encoded offsets and sizes, in bytes
	unlistedSize int  // bytes counted toward maxUnlisted
	parts        int
	addresses    int
	preview      preview

	recode        bool        // convert header text from Part.HeaderCharset
	headerCharset string      // of the outer message, if the input may lack its text part
	raw           []*rawField // fields to convert
	rawBytes      int         // their memory
}

// begin resets p for a new message, keeping only its buffers.
func (p *parser) begin() {
	*p = parser{
		summary:      &Summary{Root: &Part{}},
		open:         p.open[:0],
		field:        field{value: p.field.value[:0]},
		lex:          lexer{buf: p.lex.buf[:0]},
		scan:         p.scan,
		preview:      preview{raw: p.preview.raw[:0]},
		textBudget:   MaxText,
		numberBudget: MaxEncoded - MaxText - 16<<10, // the margin covers one-off fields and parts still open
		parts:        1,
	}
	p.push(node{part: p.summary.Root, env: &p.summary.Header})
}

// forget drops the references to the parsed message, and any unusually large buffers.
func (p *parser) forget() {
	clear(p.open[:cap(p.open)])
	p.summary, p.preview.part, p.raw = nil, nil, nil
	if cap(p.field.value) > maxBuffer {
		*p = parser{}
	}
}

// read processes r to the end, using buf.
func (p *parser) read(r io.Reader, buf []byte) error {
	n, idle := 0, 0
	for {
		m, err := r.Read(buf[n:])
		n += m
		if err != nil && err != io.EOF {
			return err
		}
		if idle++; m > 0 {
			idle = 0
		} else if err == nil && idle >= 100 {
			return io.ErrNoProgress
		}
		used := p.consume(buf[:n], err == io.EOF, n == len(buf))
		n = copy(buf, buf[used:n])
		if err == io.EOF {
			return nil
		}
	}
}

// consume processes the complete lines in b, and also the remainder if it ends the message or fills
// the buffer. It returns the number of bytes consumed.
func (p *parser) consume(b []byte, last, full bool) int {
	used := 0
	for used < len(b) {
		if n := p.skim(b[used:]); n > 0 {
			used += n
			continue
		}
		i := bytes.IndexByte(b[used:], '\n')
		if i >= 0 {
			p.line(b[used:used+i+1], true)
			used += i + 1
			continue
		}
		rest := b[used:]
		switch {
		case last:
			p.line(rest, true)
			return len(b)
		case used == 0 && full:
			if rest[len(rest)-1] == '\r' { // may be part of a line ending
				rest = rest[:len(rest)-1]
			}
			p.line(rest, false)
			used += len(rest)
		}
		return used
	}
	return used
}

// skim is a fast path for body lines after the preview is complete, where only counts, lengths and
// flags matter. It has the same effect as the method line, but stops before a possible boundary. It
// returns the number of bytes consumed.
func (p *parser) skim(b []byte) int {
	if p.len > 0 || p.top().inHeader || !p.preview.done(p.top().part) {
		return 0
	}
	end := bytes.LastIndexByte(b, '\n') + 1
	if p.activeBoundaries > 0 {
		if bytes.HasPrefix(b, []byte("--")) {
			return 0
		}
		if i := bytes.Index(b[:end], []byte("\n--")); i >= 0 {
			end = i + 1
		}
	}
	if end == 0 {
		return 0
	}
	b = b[:end]
	ends := 0 // lines that end in CRLF
	lines, longest := 0, 0
	for rest := b; len(rest) > 0; lines++ {
		n := bytes.IndexByte(rest, '\n')
		if p.eol = 1; n > 0 && rest[n-1] == '\r' {
			p.eol = 2
			ends++
		}
		longest = max(longest, n+1-int(p.eol))
		rest = rest[n+1:]
	}
	f := &p.summary.Flags
	p.crlf = p.crlf || ends > 0
	if ends < lines {
		*f |= BareLF
	}
	if bytes.Count(b, []byte{'\r'}) > ends {
		*f |= BareCR
	}
	p.inspectBytes(b)
	p.off += int64(end)
	p.summary.LongestLine = max(p.summary.LongestLine, int64(longest))
	p.summary.Lines += int64(lines)
	return end
}

// line processes a line, or a fragment of a long line. The argument whole is true if b reaches the
// end of the line or of the message.
func (p *parser) line(b []byte, whole bool) {
	text, eol := cutEOL(b)
	p.inspect(text, eol)
	start := p.len == 0
	switch {
	case start && whole && p.activeBoundaries > 0 && len(text) > 2 && text[0] == '-' && text[1] == '-' && p.delimiter(text, len(b)):
	case p.top().inHeader:
		p.headerLine(text, eol, start)
	default:
		p.preview.add(p.top().part, b)
	}
	p.off += int64(len(b))
	p.len += int64(len(text))
	p.summary.LongestLine = max(p.summary.LongestLine, p.len)
	p.eol = eol
	if eol > 0 {
		p.summary.Lines++
		p.len = 0
	}
}

// cutEOL splits off a line ending and returns its length: 0, 1 or 2.
func cutEOL(b []byte) (text []byte, eol int64) {
	n := len(b)
	if n == 0 || b[n-1] != '\n' {
		return b, 0
	}
	if n > 1 && b[n-2] == '\r' {
		return b[:n-2], 2
	}
	return b[:n-1], 1
}

// inspect sets the flags that apply to a line.
func (p *parser) inspect(text []byte, eol int64) {
	f := &p.summary.Flags
	p.crlf = p.crlf || eol == 2
	if eol == 1 {
		*f |= BareLF
	}
	if bytes.IndexByte(text, '\r') >= 0 {
		*f |= BareCR
	}
	p.inspectBytes(text)
}

// inspectBytes sets the flags for NUL and 8-bit bytes.
func (p *parser) inspectBytes(b []byte) {
	f := &p.summary.Flags
	if bytes.IndexByte(b, 0) >= 0 {
		*f |= HasNUL
	}
	if !hasEightBit(b) {
		return
	}
	if p.top().inHeader {
		*f |= EightBitHeader
	} else {
		*f |= EightBitBody
	}
}

func hasEightBit(b []byte) bool {
	for len(b) >= 8 {
		if binary.LittleEndian.Uint64(b)&0x8080808080808080 != 0 {
			return true
		}
		b = b[8:]
	}
	for _, c := range b {
		if c >= 0x80 {
			return true
		}
	}
	return false
}

// finish ends every open part at the end of the message.
func (p *parser) finish() {
	p.eol = 0
	p.closeAbove(-1)
	p.recodeFields()
	p.summary.Size = p.off
	if p.summary.Flags&BareLF != 0 && p.crlf {
		p.summary.Flags |= MixedEOL
	}
	if p.len > 0 {
		p.summary.Flags |= NoFinalEOL
	}
	p.summary.Preview = p.preview.text()
}
