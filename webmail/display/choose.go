package display

import (
	"io"
	"slices"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/visible"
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
	return visible.Leaf(l).Open(src)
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
	format := visible.HTML
	if want.Text {
		format = visible.PlainText
	}
	parts := visible.Choose(root, want.In, format)
	shown := &Shown{
		Header: header, Body: leavesOf(parts.Body), HTML: parts.HTML, Both: parts.Both, Encrypted: parts.Encrypted,
		sum: s, want: want, named: make(map[string]Leaf, len(parts.Named)),
	}
	for name, l := range parts.Named {
		shown.named[name] = Leaf(l)
	}
	taken := make(map[string]int)
	shown.Files = filesOf(leavesOf(parts.Files), taken)
	shown.Invitations = filesOf(leavesOf(parts.Invitations), taken)
	return shown
}

func leavesOf(list []visible.Leaf) (leaves []Leaf) {
	for _, l := range list {
		leaves = append(leaves, Leaf(l))
	}
	return leaves
}

func disposition(p *message.Part) string {
	if p.Rare == nil {
		return ""
	}
	return p.Rare.Disposition
}

func isCalendar(p *message.Part) bool { return visible.IsCalendar(p) }

// HasCalendar reports whether a part, or any part inside it, is an iCalendar file.
func HasCalendar(p *message.Part) bool {
	return isCalendar(p) || slices.ContainsFunc(p.Parts, HasCalendar)
}
