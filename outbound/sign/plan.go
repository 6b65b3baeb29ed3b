package sign

import (
	"bufio"
	"bytes"
	"io"
	"strings"

	"golang.org/x/text/transform"

	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/message"
)

// part plans for a part and all within it, and reports whether something is left that
// may not be in 7bit (RFC 2045 section 2.7). root says that it is a message.
func (p *planner) part(part *message.Part, root bool) (left bool) {
	body := span{part.BodyOffset(), part.BodyOffset() + part.BodySize}
	switch {
	case part.Media == "multipart/signed" || part.Media == "multipart/encrypted":
		left = p.keep(body) // the signature is of these octets (RFC 1847 section 2.1)
	case part.Message != nil && (part.Encoding == "base64" || part.Encoding == "quoted-printable"):
		left = p.keep(body) // against RFC 2045 section 6.4; some decode it, some do not
	case part.Message == nil && len(part.Parts) == 0:
		left = p.leaf(part, root)
	default:
		left = p.within(part, body)
		// A server that has to convert goes by the outermost label, so it must be true.
		if !left && part.BodySize > 0 && (part.Encoding == "8bit" || part.Encoding == "binary") {
			p.label(part, "7bit", false)
		}
	}
	return p.header(part) || left
}

// header plans for the fields of a part that are not ASCII or have a line that is too long, and
// reports whether 8-bit bytes are left. It comes after label, whose edit replaces a field.
func (p *planner) header(part *message.Part) (left bool) {
	header := span{part.HeaderOffset, part.BodyOffset()}
	if p.scan(header).fits7bit() {
		return false
	}
	cs := textCharset(part)
	p.fields(header, func(name string, at span) {
		if part == p.root && isBcc(name) || part == p.labelled && strings.TrimRight(name, " \t") == "content-transfer-encoding" {
			return
		}
		o := p.scan(at)
		if o.fits7bit() {
			return
		}
		e := edit{at: at, kind: encodeHeader, charset: cs}
		p.edit(e)
		if o.high > 0 && p.count(p.m.changed(e)).high > 0 {
			left = true
		}
	})
	if part == p.root {
		p.m.EightBitHeader = left
	} else {
		p.m.EightBitBody = p.m.EightBitBody || left
	}
	return left
}

// textCharset returns the charset of a part's first text. A program that writes a header in a
// legacy charset without saying so uses that of the body. The result is empty for a charset
// that no header can be in, because it gives ASCII bytes another meaning.
func textCharset(part *message.Part) string {
	for len(part.Parts) > 0 {
		part = part.Parts[0]
	}
	cs := part.Param("charset")
	d := charset.NewDecoder(cs)
	if d == nil {
		return ""
	}
	if text, _, err := transform.String(d, asciiProbe); err != nil || text != asciiProbe {
		return ""
	}
	return cs
}

// asciiProbe is changed by the decoders of UTF-16, UTF-32, EBCDIC, UTF-7, HZ and ISO-2022.
const asciiProbe = "Az09 \t\r\n\"(),.:;<=>?@[\\] +AEA- ~{0!~} \x1b$B0!\x1b(B"

// within plans for what a multipart or a message part consists of: these may have no
// encoding of their own (RFC 2045 section 6.4).
func (p *planner) within(part *message.Part, body span) (left bool) {
	if part.Message != nil {
		return p.part(part.Message.Root, true)
	}
	at := body.start
	for _, c := range part.Parts {
		left = p.keep(span{at, c.HeaderOffset}) || left
		left = p.part(c, false) || left
		at = c.BodyOffset() + c.BodySize
	}
	return p.keep(span{at, body.end}) || left
}

// keep takes note of octets that stay as they are. See part for the result.
func (p *planner) keep(w span) (left bool) {
	o := p.scan(w)
	p.m.EightBitBody = p.m.EightBitBody || o.high > 0
	return !o.fits7bit()
}

// leaf plans for a part that has no parts. See part for the result.
func (p *planner) leaf(part *message.Part, root bool) (left bool) {
	body := span{part.BodyOffset(), part.BodyOffset() + part.BodySize}
	o := p.scan(body)
	kind := encodeBody
	if hasLines(part) {
		kind, o.bareLF = encodeLines, false // Open corrects it
	}
	if o.fits7bit() && !o.bareCR && !o.bareLF {
		return false
	}
	to := encodingFor(part, o)
	if to == "" || part.Media == "application/octet-stream" && p.cut {
		p.m.EightBitBody = p.m.EightBitBody || o.high > 0
		return !o.fits7bit()
	}
	p.edit(edit{at: body, kind: kind, from: part.Encoding, to: to})
	if to == "base64" && body.end == p.m.size {
		p.edit(edit{at: span{body.end, body.end}, text: "\r\n"}) // no delimiter brings a line end
	}
	if to != part.Encoding {
		p.label(part, to, root)
	}
	return false
}

// hasLines reports whether a LF in the stored body of a part is a line end, and not data.
func hasLines(part *message.Part) bool {
	switch part.Encoding {
	case "base64", "quoted-printable":
		return true
	case "binary":
		return false
	}
	return isText(part)
}

func isText(part *message.Part) bool {
	return strings.HasPrefix(part.Media, "text/") || strings.HasPrefix(part.Media, "message/")
}

// encodingFor returns the transfer encoding that a part with these octets gets, empty
// if it must stay as it is.
func encodingFor(part *message.Part, o octets) string {
	switch {
	case part.HeaderSize == 0 || part.HeaderSize > message.MaxHeader:
		return "" // no place for the field
	case strings.HasPrefix(part.Media, "message/") && !strings.HasPrefix(part.Media, "message/global-"):
		return "" // not allowed (RFC 2046 section 5.2), but for these (RFC 6533 section 4)
	}
	switch part.Encoding {
	case "base64", "quoted-printable":
		return part.Encoding // and in better form
	case "", "7bit", "8bit", "binary":
		// Each octet above 127 takes three in quoted-printable; base64 adds a third to all.
		if isText(part) && o.high <= o.all/6 {
			return "quoted-printable"
		}
		return "base64"
	}
	return ""
}

// label gives a part another Content-Transfer-Encoding.
func (p *planner) label(part *message.Part, encoding string, root bool) {
	text := "Content-Transfer-Encoding: " + encoding + "\r\n"
	labelled, version := false, !root
	p.labelled = part
	end := p.fields(span{part.HeaderOffset, part.BodyOffset()}, func(name string, at span) {
		switch strings.TrimRight(name, " \t") {
		case "content-transfer-encoding":
			e := edit{at: at}
			if !labelled { // the first one counts, the others would be lies
				e.text = text
			}
			labelled = true
			p.edit(e)
		case "mime-version":
			version = true
		}
	})
	var missing string
	if !version {
		missing = "MIME-Version: 1.0\r\n" // or else the encoding means nothing
	}
	if !labelled {
		missing += text
	}
	if missing != "" {
		p.edit(edit{at: span{end, end}, text: missing})
	}
}

// dropBcc removes the Bcc fields (RFC 5322 section 3.6.3). Submission does that too, but a
// message may have been queued by an earlier version.
func (p *planner) dropBcc(header span) {
	p.fields(header, func(name string, at span) {
		if isBcc(name) {
			p.edit(edit{at: at})
		}
	})
}

// isBcc ignores spaces and control characters in a field's name, as some clients do.
func isBcc(name string) bool {
	name = strings.Map(func(r rune) rune {
		if r <= ' ' || r >= 0x7f {
			return -1
		}
		return r
	}, name)
	return name == "bcc" || name == "resent-bcc"
}

// fields calls fn for each field of a header, with all that stands before its colon in
// lower case, and where it lies. A line without a colon has the empty name. It returns where the header's empty line begins.
func (p *planner) fields(header span, fn func(name string, at span)) (end int64) {
	in := bufio.NewReaderSize(p.m.section(header), 4<<10)
	var name string
	var at span
	known, whole := false, true // there is a field; the line before is at its end
	done := func() {
		if known {
			fn(name, at)
		}
		known = false
	}
	for at.end = header.start; p.err == nil; {
		line, err := in.ReadSlice('\n')
		if err != nil && err != io.EOF && err != bufio.ErrBufferFull {
			p.err = err
			break
		}
		start := whole
		whole = err != bufio.ErrBufferFull
		switch {
		case len(line) == 0 || start && (string(line) == "\r\n" || string(line) == "\n"):
			done()
			return at.end
		case start && (!known || !isSpace(line[0])):
			done()
			name, known = "", true
			if before, _, ok := bytes.Cut(line, []byte{':'}); ok {
				name = strings.ToLower(string(before))
			}
			at.start = at.end
		}
		at.end += int64(len(line))
	}
	return at.end
}

// octets are what scan saw.
type octets struct {
	all, high      int64 // octets; those above 127
	longest        int64 // line, without its end
	bareCR, bareLF bool
}

func (o octets) fits7bit() bool { return o.high == 0 && o.longest <= maxLine }

// scan looks at the octets of w.
func (p *planner) scan(w span) octets {
	if w.end <= w.start {
		return octets{}
	}
	return p.count(p.m.section(w))
}

// count is scan for a reader.
func (p *planner) count(r io.Reader) (o octets) {
	if p.err != nil {
		return o
	}
	if p.buf == nil {
		p.buf = make([]byte, 32<<10)
	}
	crs := 0                        // that no LF has followed
	line, last := int64(0), byte(0) // octets of the line at hand; the one before b
	for {
		n, err := r.Read(p.buf)
		o.all += int64(n)
		crs += bytes.Count(p.buf[:n], []byte{'\r'})
		for _, c := range p.buf[:n] {
			o.high += int64(c >> 7)
		}
		for b := p.buf[:n]; len(b) > 0; {
			i := bytes.IndexByte(b, '\n')
			if i < 0 {
				line, last = line+int64(len(b)), b[len(b)-1]
				break
			}
			if i > 0 {
				last = b[i-1]
			}
			if line += int64(i); last == '\r' {
				line--
				crs--
			} else {
				o.bareLF = true
			}
			o.longest = max(o.longest, line)
			line, last, b = 0, 0, b[i+1:]
		}
		if err != nil {
			o.longest, o.bareCR = max(o.longest, line), crs > 0
			if err != io.EOF {
				p.err = err
			}
			return o
		}
	}
}
