package display

import (
	"io"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/message"
)

// Want selects which view of a message to show.
type Want struct {
	Text bool  // prefer plain text if the message also has HTML
	In   []int // the part number of an attached message to show; nil for the outer message
}

// Shown holds the parts of a message that Choose selected for display. It points into the Summary
// that it was built from.
type Shown struct {
	Header      *message.Envelope // nil if Want.In is not the number of an attached message
	Body        []Leaf            // text parts and images, in reading order
	HTML        bool              // Body contains HTML, so it must be shown in a frame
	Both        bool              // the message has both a plain text and an HTML version
	Files       []File            // attachments; attached messages have a Part.Message
	Invitations []File            // calendar parts; these are not in Files
	Encrypted   string            // "PGP" or "S/MIME" if the message has an encrypted part, which is listed in Files

	// Language is the BCP 47 tag of the language in which Quote writes the attribution. The caller may set it.
	// The default is English.
	Language string

	sum   *message.Summary
	want  Want
	named map[string]Leaf // parts that HTML can reference, by "cid:" plus Content-ID and by Content-Location
}

// A Leaf is a MIME part that has no subparts, or an attached message.
type Leaf struct {
	Part   *message.Part
	Number []int // the IMAP part number (RFC 9051 section 6.4.5); see message.Summary.Part
}

// A File is a Leaf that can be downloaded.
type File struct {
	Leaf
	Name string // safe for any file system or archive, and unique within Files and Invitations
	Size int64  // approximate size in bytes
}

// text returns the plain text version of the message if it has one, and otherwise s.
func (s *Shown) text() *Shown {
	if !s.HTML || !s.Both {
		return s
	}
	return Choose(s.sum, Want{Text: true, In: s.want.In})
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

// size returns the approximate decoded size in bytes.
func (l Leaf) size() int64 {
	if l.Part.Encoding == "base64" {
		return max(0, l.Part.BodySize-2*l.Part.Lines) / 4 * 3
	}
	return l.Part.BodySize
}

// Choose selects the parts of a message to display. In a multipart/alternative it picks the HTML
// unless want.Text is set. Images between text parts are shown in place, and other parts become
// files. Attachments inside an alternative that was not picked are listed as files too.
func Choose(s *message.Summary, want Want) *Shown {
	root, header := s.Root, &s.Header
	if want.In != nil {
		part := s.Part(want.In)
		if part == nil || part.Message == nil {
			return new(Shown)
		}
		root, header = part.Message.Root, &part.Message.Header
	}
	c := chooser{want: want, shown: &Shown{Header: header, sum: s, want: want, named: make(map[string]Leaf)}}
	number := append([]int(nil), want.In...)
	if len(root.Parts) == 0 {
		number = append(number, 1)
	}
	c.part(Leaf{root, number}, topLevel)
	taken := make(map[string]int)
	c.shown.Files = filesOf(c.files, taken)
	c.shown.Invitations = filesOf(c.invitations(), taken)
	return c.shown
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
	want         Want
	shown        *Shown
	files        []Leaf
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
		case !isCalendar(child):
			other = i
		}
	}
	shown := html
	if c.want.Text && text >= 0 || html < 0 {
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
		case isCalendar(child):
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

// isCalendar reports whether a part is an iCalendar file. Some senders indicate that only by the
// file name.
func isCalendar(p *message.Part) bool {
	switch p.Media {
	case "text/calendar", "application/ics":
		return true
	case "application/octet-stream":
		return strings.EqualFold(extension(p.FileName()), ".ics")
	}
	return false
}

// HasCalendar reports whether a part, or any part inside it, is an iCalendar file.
func HasCalendar(p *message.Part) bool {
	return isCalendar(p) || slices.ContainsFunc(p.Parts, HasCalendar)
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
	case isCalendar(p):
		c.calendars = append(c.calendars, l)
	case p.Message != nil:
		c.files = append(c.files, l)
	case at == hidden:
		if attached || file && !strings.HasPrefix(p.Media, "text/") && !isReferenceable(p) {
			c.files = append(c.files, l)
		}
	case attached:
		c.files = append(c.files, l)
	case p.Media == "text/html" && (!file || len(c.shown.Body) == 0):
		c.shown.HTML = true
		c.shown.Body = append(c.shown.Body, l)
	case p.Media == "text/plain" && !file, p.Media == "text/plain" && len(c.shown.Body) == 0:
		c.shown.Body = append(c.shown.Body, l)
	case strings.HasPrefix(p.Media, "text/") && p.Media != "text/html" && disposition(p) == "inline" && p.BodySize <= maxInline:
		c.shown.Body = append(c.shown.Body, l)
		c.files = append(c.files, l)
	case isImageType(p.Media) && at == related && isReferenceable(p):
		if !c.want.Text || !c.shown.Both { // otherwise the image belongs to the HTML version, which is not shown
			c.shown.Body = append(c.shown.Body, l)
		}
	case isImageType(p.Media):
		c.shown.Body = append(c.shown.Body, l)
		c.files = append(c.files, l)
	case p.Media == "application/applefile" && !file: // Mac metadata for the adjacent file
	case p.BodySize > 0 || file:
		c.files = append(c.files, l)
	}
}

// isReferenceable reports whether HTML can refer to a part by Content-ID or Content-Location.
func isReferenceable(p *message.Part) bool { return p.Rare != nil && p.Rare.ID+p.Rare.Location != "" }

// name indexes a part under the URLs by which HTML can refer to it (RFC 2392, RFC 2557).
func (c *chooser) name(l Leaf) {
	r := l.Part.Rare
	if r == nil {
		return
	}
	for _, name := range [...]string{"cid:" + strings.Trim(r.ID, "<> "), strings.TrimSpace(r.Location)} {
		if _, taken := c.shown.named[name]; !taken && name != "" && name != "cid:" {
			c.shown.named[name] = l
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
