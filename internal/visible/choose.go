// Package visible decides what a reader sees of a message: which parts are shown, which are listed as
// files, and the text of both. Webmail's pages, its paperclips and searches all use it, so they agree.
//
// It does not render anything, and it does not evaluate style sheets, so text that CSS hides counts as
// visible. It reads at most message.MaxSearch bytes of a message's text, as a stream.
package visible

import (
	"io"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/message"
)

// A Format is the version to show of a message that has two.
type Format uint8

// The formats.
const (
	HTML Format = iota
	PlainText
)

// Parts holds the parts of a message by how they are shown. It points into the message's Summary.
type Parts struct {
	Body        []Leaf // text parts and images, in reading order
	HTML        bool   // Body contains HTML
	Both        bool   // the message has both a plain text and an HTML version
	Files       []Leaf // attachments; attached messages have a Part.Message
	Invitations []Leaf // calendar parts; these are not in Files
	Encrypted   string // "PGP" or "S/MIME" if the message has an encrypted part, which is listed in Files

	// Named has the parts that HTML can reference, by "cid:" plus Content-ID and by Content-Location.
	Named map[string]Leaf
}

// A Leaf is a MIME part that has no subparts, or an attached message.
type Leaf struct {
	Part   *message.Part
	Number []int // the IMAP part number (RFC 9051 section 6.4.5)
}

// Open returns the content of the part with its transfer encoding removed. Content in an unknown
// encoding is returned unchanged.
func (l Leaf) Open(src message.Source) (io.Reader, error) {
	r, err := src.Open()
	if err != nil {
		return nil, err
	}
	body := io.NewSectionReader(r, int64(src.Prefix)+l.Part.BodyOffset(), l.Part.BodySize)
	if decoded, known := message.NewTransferReader(body, l.Part.Encoding); known {
		return decoded, nil
	}
	return body, nil
}

// Choose sorts the parts of a message. For an attached message, in is its part number. Images between
// text parts are shown in place, and other parts become files. Attachments inside an alternative that
// was not picked are listed as files too.
func Choose(root *message.Part, in []int, format Format) *Parts {
	c := chooser{format: format, shown: new(Parts)}
	number := slices.Clone(in)
	if len(root.Parts) == 0 {
		number = append(number, 1)
	}
	c.part(Leaf{root, number}, topLevel)
	c.shown.Invitations = c.invitations()
	return c.shown
}

// IsImage reports whether a media type is an image format that is safe to show in a page.
func IsImage(media string) bool {
	switch media {
	case "image/png", "image/x-png", "image/jpeg", "image/jpg", "image/pjpeg", "image/gif", "image/webp":
		return true
	}
	return false
}

// A placement describes the kind of multipart that encloses a part.
type placement uint8

const (
	topLevel placement = iota
	related            // in a multipart/related, as a resource of the root part
	hidden             // in an alternative that is not shown
)

// A chooser walks the MIME tree for Choose.
type chooser struct {
	format       Format
	shown        *Parts
	alternatives []Leaf // calendars that are an alternative to text
	calendars    []Leaf // all other calendars
}

// maxInline is the size up to which an inline text attachment is also shown in the body.
const maxInline = 256 << 10

func (c *chooser) part(l Leaf, at placement) {
	p := l.Part
	if len(p.Parts) == 0 {
		c.leaf(l, at)
		return
	}
	switch p.Media {
	case "multipart/encrypted": // RFC 3156 section 4
		c.shown.Encrypted = "PGP"
		if len(p.Parts) == 2 && p.Parts[0].Media == "application/pgp-encrypted" { // holds only a version number
			c.part(l.child(1), at)
			return
		}
	case "multipart/alternative":
		c.alternative(l, at)
		return
	case "multipart/related":
		start := c.start(p)
		c.part(l.child(start), at)
		for i := range p.Parts {
			if i != start {
				c.part(l.child(i), max(at, related))
			}
		}
		return
	}
	for i, child := range p.Parts {
		if i > 0 && p.Media == "multipart/signed" && strings.HasSuffix(child.Media, "-signature") {
			continue // not useful as an attachment, and still visible in the source
		}
		c.part(l.child(i), at)
	}
}

// child returns part i of a multipart, counting from 0.
func (l Leaf) child(i int) Leaf {
	return Leaf{l.Part.Parts[i], slices.Concat(l.Number, []int{i + 1})}
}

// start returns the index of the root part of a multipart/related (RFC 2387 section 3.2).
func (c *chooser) start(p *message.Part) int {
	id := strings.Trim(p.Param("start"), "<> ")
	for i, child := range p.Parts {
		if id != "" && child.Rare != nil && strings.Trim(child.Rare.ID, "<> ") == id {
			return i
		}
	}
	return 0
}

// alternative shows one part of a multipart/alternative (RFC 2046 section 5.1.4).
func (c *chooser) alternative(l Leaf, at placement) {
	html, text, other := -1, -1, -1
	for i, child := range l.Part.Parts {
		switch {
		case has(child, "text/html"):
			html = i
		case has(child, "text/plain"):
			text = i
		case !IsCalendar(child):
			other = i
		}
	}
	shown := html
	if c.format == PlainText && text >= 0 || html < 0 {
		shown = text
	}
	if shown < 0 {
		shown = other
	}
	if at != hidden {
		c.shown.Both = c.shown.Both || html >= 0 && text >= 0
	}
	for i, child := range l.Part.Parts {
		switch {
		case i == shown:
			c.part(l.child(i), at)
		case IsCalendar(child):
			if at != hidden {
				c.alternatives = append(c.alternatives, l.child(i))
			}
		default:
			c.part(l.child(i), hidden)
		}
	}
}

// has reports whether p contains a non-empty body part of the given media type. Many HTML messages
// come with an empty text alternative.
func has(p *message.Part, media string) bool {
	for _, child := range p.Parts {
		if has(child, media) {
			return true
		}
	}
	return p.Media == media && p.BodySize > 2 && disposition(p) != "attachment"
}

func disposition(p *message.Part) string {
	if p.Rare == nil {
		return ""
	}
	return p.Rare.Disposition
}

// IsCalendar reports whether a part is an iCalendar file. Some senders indicate that only by the
// file name.
func IsCalendar(p *message.Part) bool {
	switch p.Media {
	case "text/calendar", "application/ics":
		return true
	case "application/octet-stream":
		return strings.HasSuffix(strings.ToLower(p.FileName()), ".ics")
	}
	return false
}

// leaf adds a part to the body, the files or the calendars.
func (c *chooser) leaf(l Leaf, at placement) {
	p := l.Part
	attached := disposition(p) == "attachment"
	c.name(l)
	file := p.FileName() != ""
	if strings.HasSuffix(strings.ToLower(p.Param("smime-type")), "enveloped-data") { // RFC 8551 section 3.2.2, with or without "auth"
		c.shown.Encrypted = "S/MIME"
	}
	switch {
	case IsCalendar(p):
		c.calendars = append(c.calendars, l)
	case p.Message != nil:
		c.shown.Files = append(c.shown.Files, l)
	case at == hidden:
		if attached || file && !strings.HasPrefix(p.Media, "text/") && !isReferenceable(p) {
			c.shown.Files = append(c.shown.Files, l)
		}
	case attached:
		c.shown.Files = append(c.shown.Files, l)
	case p.Media == "text/html" && (!file || len(c.shown.Body) == 0):
		c.shown.HTML = true
		c.shown.Body = append(c.shown.Body, l)
	case p.Media == "text/plain" && !file, p.Media == "text/plain" && len(c.shown.Body) == 0:
		c.shown.Body = append(c.shown.Body, l)
	case strings.HasPrefix(p.Media, "text/") && p.Media != "text/html" && disposition(p) == "inline" && p.BodySize <= maxInline:
		c.shown.Body = append(c.shown.Body, l)
		c.shown.Files = append(c.shown.Files, l)
	case IsImage(p.Media) && at == related && isReferenceable(p):
		if c.format != PlainText || !c.shown.Both { // otherwise the image belongs to the HTML version, which is not shown
			c.shown.Body = append(c.shown.Body, l)
		}
	case IsImage(p.Media):
		c.shown.Body = append(c.shown.Body, l)
		c.shown.Files = append(c.shown.Files, l)
	case p.Media == "application/applefile" && !file: // Mac metadata for the adjacent file
	case p.BodySize > 0 || file:
		c.shown.Files = append(c.shown.Files, l)
	}
}

// isReferenceable reports whether HTML can refer to a part by Content-ID or Content-Location.
func isReferenceable(p *message.Part) bool { return p.Rare != nil && p.Rare.ID+p.Rare.Location != "" }

// name indexes a part under the URLs by which HTML can refer to it (RFC 2392, RFC 2557).
func (c *chooser) name(l Leaf) {
	if !isReferenceable(l.Part) {
		return
	}
	if c.shown.Named == nil {
		c.shown.Named = make(map[string]Leaf)
	}
	r := l.Part.Rare
	for _, name := range [...]string{"cid:" + strings.Trim(r.ID, "<> "), strings.TrimSpace(r.Location)} {
		if _, taken := c.shown.Named[name]; !taken && name != "" && name != "cid:" {
			c.shown.Named[name] = l
		}
	}
}

// invitations returns the calendar parts. Many senders include the same calendar twice, as an
// alternative and as an attachment; only one copy is returned.
func (c *chooser) invitations() []Leaf {
	if len(c.alternatives) > 0 && len(c.calendars) == 1 {
		return c.alternatives
	}
	return append(c.alternatives, c.calendars...)
}
