package message

import (
	"bytes"
	"strings"

	"github.com/covey-mail/covey/internal/wire"
)

const octetStream = "application/octet-stream"

// A node is a part that is still being parsed.
type node struct {
	part          *Part
	env           *Envelope // filled in from the header; nil if the part is not a message
	inHeader      bool
	digest        bool   // multipart/digest: children without Content-Type are messages (RFC 2046 section 5.1.5)
	boundaryParam string // the boundary parameter of Content-Type
	boundary      string // boundary being matched, without the hyphens; empty for none
	seen          uint32 // bit set of the fieldIDs seen in the header
	lines         int64  // line feeds before the body
}

func (p *parser) top() *node { return &p.open[len(p.open)-1] }

// push opens a part whose header starts at its HeaderOffset.
func (p *parser) push(n node) {
	n.inHeader = true
	p.open = append(p.open, n)
}

// delimiter closes and opens parts if the line is a boundary of an open multipart, and reports
// whether it was. The size is the length of the line including its ending.
func (p *parser) delimiter(text []byte, size int) bool {
	rest := bytes.TrimRight(text[2:], " \t")
	for i := len(p.open) - 1; i >= 0; i-- {
		b := p.open[i].boundary
		if b == "" || !bytes.HasPrefix(rest, []byte(b)) {
			continue
		}
		switch string(rest[len(b):]) {
		case "":
			p.closeAbove(i)
			p.openChild(i, p.off+int64(size))
		case "--":
			p.closeAbove(i)
			p.setBoundary(i, "")
		default:
			continue
		}
		return true
	}
	return false
}

func (p *parser) setBoundary(i int, b string) {
	n := &p.open[i]
	if n.boundary != "" {
		p.activeBoundaries--
	}
	if n.boundary = b; b != "" {
		p.activeBoundaries++
	}
}

// openChild starts a child of the multipart open[i] at the given offset. A child that would exceed
// a limit becomes an application/octet-stream part that holds the rest of the multipart.
func (p *parser) openChild(i int, off int64) {
	parent := &p.open[i]
	child := &Part{HeaderOffset: off}
	first := len(parent.part.Parts) == 0 // already counted with the multipart
	parent.part.Parts = append(parent.part.Parts, child)
	if first || p.reservePart() {
		p.push(node{part: child})
		return
	}
	child.Media = octetStream
	p.setBoundary(i, "")
	p.push(node{part: child})
	p.top().inHeader = false
	p.top().lines = p.summary.Lines + 1
}

// reservePart counts another part, if the limits allow it.
func (p *parser) reservePart() bool {
	if p.parts >= MaxParts || p.numberBudget <= 0 {
		p.truncate(true)
		return false
	}
	p.parts++
	return true
}

// endHeader determines the type of the innermost part once its header has ended. The arguments are
// the offset of its body and the number of line feeds before that offset.
func (p *parser) endHeader(off, lines int64) {
	p.endField()
	i := len(p.open) - 1
	n := &p.open[i]
	n.inHeader = false
	n.lines = lines
	part := n.part
	part.HeaderSize = off - part.HeaderOffset
	if part.Media == "" {
		part.Media = "text/plain"
		if i > 0 && p.open[i-1].digest && n.env == nil {
			part.Media = "message/rfc822"
		}
	}
	multi, msg := isMultipart(part.Media), isMessage(part.Media)
	if !multi && !msg {
		return
	}
	if len(p.open) >= MaxDepth || !p.reservePart() {
		p.truncate(true)
		part.Media = octetStream
		return
	}
	if multi {
		n.digest = part.Media == "multipart/digest"
		p.setBoundary(i, n.boundaryParam)
		return
	}
	part.Message = &Embedded{Root: &Part{HeaderOffset: off}}
	p.push(node{part: part.Message.Root, env: &part.Message.Header})
	if dec, _ := newTransferDecoder(part.Encoding); dec != nil {
		p.endHeader(off, lines) // its header is encoded and unreadable here; see Unpack
	}
}

func isMultipart(media string) bool { return strings.HasPrefix(media, "multipart/") }

func isMessage(media string) bool {
	return media == "message/rfc822" || media == "message/global"
}

// closeAbove ends the parts inside open[i], or all parts if i is -1. The line ending before the
// current line belongs to the boundary (RFC 2046 section 5.1.1), unless it ends another boundary or
// a header.
func (p *parser) closeAbove(i int) {
	end := p.off - p.eol
	for len(p.open)-1 > i {
		n := p.top()
		if n.inHeader {
			// For a message part, this opens its root, which the next iteration ends.
			p.endHeader(max(n.part.HeaderOffset, end), p.summary.Lines)
			continue
		}
		end = max(end, n.part.BodyOffset())
		p.closePart(n, end)
		p.open = p.open[:len(p.open)-1]
	}
}

// closePart ends a part at the given offset.
func (p *parser) closePart(n *node, end int64) {
	p.setBoundary(len(p.open)-1, "")
	part := n.part
	part.BodySize = end - part.BodyOffset()
	lines := p.summary.Lines
	if end < p.off {
		lines--
	}
	part.Lines = max(0, lines-n.lines)
	if isMultipart(part.Media) && len(part.Parts) == 0 {
		only := &Part{Media: "text/plain", HeaderOffset: part.BodyOffset(), BodySize: part.BodySize, Lines: part.Lines}
		part.Parts = []*Part{only}
		p.numberBudget -= numbersSize(only)
	}
	p.numberBudget -= numbersSize(part)
}

// numbersSize returns an upper bound on a part's encoded size, excluding strings and parameters.
func numbersSize(part *Part) int {
	var b [60]byte
	n := wire.AppendUint(b[:0], uint64(part.HeaderOffset))
	n = wire.AppendUint(n, uint64(part.HeaderSize))
	n = wire.AppendUint(n, uint64(part.BodySize))
	n = wire.AppendUint(n, uint64(part.Lines))
	return len(n) + 8 // mask, codes, counts, envelope mask
}
