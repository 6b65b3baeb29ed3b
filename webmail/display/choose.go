package display

import (
	"io"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/message"
)

// Want says what of a message is to be shown.
type Want struct {
	Text bool  // the text, where a message has text and HTML
	In   []int // the number of an attached message to look into; nil is the message itself
}

// Shown is what there is to see of a message. It refers to the Summary that it was made of.
type Shown struct {
	Header *message.Envelope // nil if Want.In names no message

	Body        []Leaf // texts and pictures, in reading order
	HTML        bool   // there is HTML in Body: it needs a frame of its own
	Both        bool   // the message has it as text, too, or as HTML: the other Want.Text shows that
	Files       []File // attachments; attached messages have a Part.Message
	Invitations []File // calendar parts, which are not among Files

	Encrypted string // "PGP" or "S/MIME" if the message has an encrypted part, which is among Files

	sum   *message.Summary
	want  Want
	named map[string]Leaf // parts that HTML can refer to, by Content-ID with cid: in front and by Content-Location
}

// A Leaf is a part without parts of its own, or an attached message.
type Leaf struct {
	Part   *message.Part
	Number []int // as IMAP counts (RFC 9051 section 6.4.5), see message.Summary.Part
}

// A File is a Leaf to be kept as a file.
type File struct {
	Leaf
	Name string // safe in any file system and in an archive, unique among Files and Invitations
	Size int64  // octets, about
}

// text returns the message as it is without HTML, if there is that.
func (s *Shown) text() *Shown {
	if !s.HTML || !s.Both {
		return s
	}
	return Choose(s.sum, Want{Text: true, In: s.want.In})
}

// Open returns what the leaf holds, without its transfer encoding. One that is not known is
// left as it is.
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

// size returns about how many octets Open's reader has.
func (l Leaf) size() int64 {
	if l.Part.Encoding == "base64" {
		return max(0, l.Part.BodySize-2*l.Part.Lines) / 4 * 3
	}
	return l.Part.BodySize
}

// Choose finds what to show of a message: of alternatives the HTML, or the text if that is
// wanted; pictures where they stand between texts; the rest as files. What was attached within
// an alternative that is not shown is among the files all the same.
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
	c.part(Leaf{root, number}, here)
	taken := make(map[string]int)
	c.shown.Files = filesOf(c.files, taken)
	c.shown.Invitations = filesOf(c.invitations(), taken)
	return c.shown
}

// A place is what a part stands in, as far as that matters.
type place uint8

const (
	here    place = iota
	related       // beside the HTML that refers to it
	hidden        // in an alternative that is not shown
)

// chooser walks through a message.
type chooser struct {
	want  Want
	shown *Shown
	files []Leaf

	alternatives []Leaf // calendars that are an alternative to text
	calendars    []Leaf // others
}

// maxInline is how large a text with a file's name may be to be shown as well.
const maxInline = 256 << 10

func (c *chooser) part(l Leaf, at place) {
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
			continue // nobody reads it, and the source has it
		}
		c.part(l.child(i), at)
	}
}

// child returns a part of a multipart.
func (l Leaf) child(i int) Leaf {
	return Leaf{l.Part.Parts[i], slices.Concat(l.Number, []int{i + 1})}
}

// start returns which part of a multipart/related refers to the others (RFC 2387 section 3.2).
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
func (c *chooser) alternative(l Leaf, at place) {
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

// has reports whether there is something to read of that media type in p. A text part that is
// empty stands beside much HTML.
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

// isCalendar reports whether a part is a calendar. Some senders say so by its name alone.
func isCalendar(p *message.Part) bool {
	switch p.Media {
	case "text/calendar", "application/ics":
		return true
	case "application/octet-stream":
		return strings.EqualFold(extension(p.FileName()), ".ics")
	}
	return false
}

// HasCalendar reports whether a part is a calendar, or has one.
func HasCalendar(p *message.Part) bool {
	return isCalendar(p) || slices.ContainsFunc(p.Parts, HasCalendar)
}

// leaf finds the place of one part.
func (c *chooser) leaf(l Leaf, at place) {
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
		if attached || file && !strings.HasPrefix(p.Media, "text/") && !refersTo(p) {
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
	case isPicture(p.Media) && at == related && refersTo(p):
		if !c.want.Text || !c.shown.Both { // else it belongs to the HTML that is not wanted
			c.shown.Body = append(c.shown.Body, l)
		}
	case isPicture(p.Media):
		c.shown.Body = append(c.shown.Body, l)
		c.files = append(c.files, l)
	case p.Media == "application/applefile" && !file: // what a Macintosh knows of the file beside it
	case p.BodySize > 0 || file:
		c.files = append(c.files, l)
	}
}

// refersTo reports whether HTML can refer to a part.
func refersTo(p *message.Part) bool { return p.Rare != nil && p.Rare.ID+p.Rare.Location != "" }

// name enters a part under what HTML can call it (RFC 2392, RFC 2557).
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

// invitations returns the calendars. Many senders have the same one twice: beside the text, and
// attached.
func (c *chooser) invitations() []Leaf {
	if len(c.alternatives) > 0 && len(c.calendars) == 1 {
		return c.alternatives
	}
	return append(c.alternatives, c.calendars...)
}
