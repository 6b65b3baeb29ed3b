// Package unwrap unpacks containers, the MIME parts that hide a message's content: opaque S/MIME
// signatures (RFC 8551 section 3.5.2), Outlook's winmail.dat (TNEF, [MS-OXTNEF]), and attached
// messages in base64. It returns a message.Summary with their content as ordinary parts, and a
// message.Source that serves those parts. Signatures are not verified, nothing is decrypted, and a
// TNEF body that exists only as RTF is not read. An unreadable container remains an attachment.
//
// S/MIME and TNEF are read as streams, in constant memory, because a container may be as large as a
// message. That is why no library is used. github.com/smallstep/pkcs7 needs its input in memory,
// copies it once per level of nesting, and recurses without a limit. For TNEF no maintained
// streaming reader was available.
//
// Limits: 16 containers in a message, 3 levels deep, 1,000 attachments in a TNEF stream, and the
// depth and number of parts that package message allows.
package unwrap

import (
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/message"
)

const (
	maxContainers = 16
	maxNesting    = 3
)

// A format is a kind of container.
type format uint8

const (
	noContainer format = iota
	pkcs7
	tnef
	encodedMessage
)

func formatOf(p *message.Part) format {
	switch p.Media {
	case "application/pkcs7-mime", "application/x-pkcs7-mime":
		return pkcs7
	case "application/ms-tnef", "application/vnd.ms-tnef":
		return tnef
	case "application/octet-stream": // some gateways drop the media type (RFC 8551 section 3.10)
		switch strings.ToLower(p.FileName()) {
		case "smime.p7m":
			return pkcs7
		case "winmail.dat":
			return tnef
		}
	}
	if p.Message != nil && (p.Encoding == "base64" || p.Encoding == "quoted-printable") {
		return encodedMessage
	}
	return noContainer
}

// Size returns the total size of the containers in a part, which is how many bytes All must read.
func Size(p *message.Part) (n int64) {
	switch {
	case formatOf(p) != noContainer:
		return p.BodySize
	case p.Message != nil:
		return Size(p.Message.Root)
	}
	for _, child := range p.Parts {
		n += Size(child)
	}
	return n
}

// All opens the containers in a message. A container that is an attachment is still listed, after
// its content. If there are no containers, All returns its arguments. The result is not safe for
// concurrent use and must not be stored or encoded. All fails only if reading src fails.
func All(sum *message.Summary, src message.Source) (*message.Summary, message.Source, error) {
	if Size(sum.Root) == 0 {
		return sum, src, nil
	}
	return open(sum, src, func(*message.Part) bool { return true })
}

// ForDisplay is like All, but first restores in sum the media types and file names that it omitted.
// Pages and downloads must both use it, because attachments are requested by their position in the
// result. So must the virus scan, which has to see everything that they offer.
func ForDisplay(sum *message.Summary, src message.Source) (*message.Summary, message.Source, error) {
	if err := sum.RestoreParts(src); err != nil {
		return nil, src, err
	}
	return All(sum, src)
}

// IsSigned reports whether a message's root part may be an opaque signature. The structure of such a
// message is known only after it has been read.
func IsSigned(root *message.Part) bool { return formatOf(root) == pkcs7 }

// Signed is the variant of All for the attachments of a forward or a draft. It removes only an opaque signature
// around the whole message, so that no attachment is forwarded twice.
func Signed(sum *message.Summary, src message.Source) (*message.Summary, message.Source, error) {
	if !IsSigned(sum.Root) {
		return sum, src, nil
	}
	return open(sum, src, func(p *message.Part) bool { return p == sum.Root })
}

func open(sum *message.Summary, src message.Source, wanted func(*message.Part) bool) (*message.Summary, message.Source, error) {
	stored, err := src.Open()
	if err != nil {
		return nil, src, err
	}
	o := opener{space: &space{stored: stored, prefix: int64(src.Prefix)}, wanted: wanted}
	o.parts, _ = measure(sum.Root)
	out := *sum
	out.Root = o.message(sum.Root, position{depth: 1})
	if o.space.err != nil {
		return nil, src, o.space.err
	}
	return &out, message.Source{Prefix: src.Prefix, Open: func() (io.ReaderAt, error) { return o.space, nil }}, nil
}

// An opener replaces containers with their content. It copies the parts that it changes.
type opener struct {
	space      *space
	wanted     func(*message.Part) bool
	containers int // number of containers tried so far
	parts      int // number of parts in the result
}

// A position describes where a part is in the message.
type position struct {
	depth   int  // in the tree of parts
	nesting int  // containers around it
	root    bool // it is a whole message
	hasText bool // its message has text outside the container
	inTNEF  bool // it is an attachment in a TNEF stream
}

func (o *opener) message(root *message.Part, at position) *message.Part {
	at.root, at.hasText = true, hasText(root)
	return o.part(root, at)
}

func (o *opener) part(p *message.Part, at position) *message.Part {
	if f := formatOf(p); f != noContainer {
		if !o.wanted(p) || o.containers == maxContainers || at.nesting == maxNesting {
			return p
		}
		o.containers++
		return o.container(p, f, at)
	}
	if p.Message == nil && len(p.Parts) == 0 {
		return p
	}
	q := *p
	at.depth, at.root = at.depth+1, false
	if p.Message != nil {
		q.Message = &message.Embedded{Header: p.Message.Header, Root: o.message(p.Message.Root, at)}
		return &q
	}
	q.Parts = make([]*message.Part, len(p.Parts))
	for i, child := range p.Parts {
		q.Parts[i] = o.part(child, at)
	}
	return &q
}

// container returns the part to show instead of p.
func (o *opener) container(p *message.Part, f format, at position) *message.Part {
	content := func() io.Reader { return o.space.content(p) }
	inside := position{depth: at.depth + 1, nesting: at.nesting + 1}
	q := *p
	switch f {
	case encodedMessage:
		if inner, err := message.Parse(content()); err == nil && o.adopt(inner.Root, content, at) {
			q.Message = &message.Embedded{Header: inner.Header, Root: o.message(inner.Root, inside)}
		}
	case pkcs7:
		signed := func() io.Reader { return newSignedReader(content()) }
		inner, err := message.Parse(signed())
		switch {
		case errors.Is(err, errEncrypted): // add smime-type, which the sender may have omitted
			q.Params = append([]message.Param{{Name: "smime-type", Value: "enveloped-data"}}, p.Params...)
		case err == nil && isEntity(inner) && o.adopt(inner.Root, signed, at):
			parts := []*message.Part{o.message(inner.Root, inside)}
			if !at.root {
				parts = append(parts, p)
			}
			return mixed(p, parts...)
		}
	case tnef:
		index := readTNEF(content())
		if index.isMeeting() {
			q.Params = append([]message.Param{{Name: meetingParam, Value: "yes"}}, p.Params...)
		}
		if index.hasOnlyRTF() && !at.hasText && !at.inTNEF {
			q.Params = append([]message.Param{{Name: rtfParam, Value: "yes"}}, q.Params...)
		}
		files := mixed(new(message.Part), index.parts(at)...)
		if len(files.Parts) > 0 && o.adopt(files, content, at) {
			inside.depth, inside.inTNEF = at.depth, true
			return mixed(p, append(o.part(files, inside).Parts, &q)...) // keep winmail.dat too, since its RTF body is not extracted
		}
	}
	return &q
}

// meetingParam marks a part for IsMeeting. No header can have a parameter with this name.
const meetingParam = "outlook;meeting"

// IsMeeting reports whether a part in the result of All is a winmail.dat about a meeting, whose details
// are not extracted.
func IsMeeting(p *message.Part) bool { return p.Param(meetingParam) != "" }

// rtfParam is like meetingParam, for HidesText.
const rtfParam = "outlook;rtf"

// HidesText reports whether a part in the result of All is a winmail.dat that holds the only text of
// its message, as RTF, which is not read.
func HidesText(p *message.Part) bool { return p.Param(rtfParam) != "" }

// isEntity reports whether signed content is a MIME entity rather than an arbitrary signed file.
func isEntity(s *message.Summary) bool {
	return s.Flags&message.BadHeader == 0 && s.Root.BodySize > 0
}

// mixed returns a multipart with the header of p.
func mixed(p *message.Part, parts ...*message.Part) *message.Part {
	return &message.Part{
		Media: "multipart/mixed", HeaderOffset: p.HeaderOffset, HeaderSize: p.HeaderSize, BodySize: p.BodySize, Lines: p.Lines, Parts: parts,
	}
}

// adopt makes a container's parts readable through o.space, and returns false if there are too
// many. Their offsets must be relative to the stream that the content function returns.
func (o *opener) adopt(root *message.Part, content func() io.Reader, at position) bool {
	parts, depth := measure(root)
	if o.parts+parts > message.MaxParts || at.depth+depth > message.MaxDepth {
		return false
	}
	o.parts += parts
	shift(root, o.space.add(content))
	return true
}

// children returns the parts directly below p.
func children(p *message.Part) []*message.Part {
	if p.Message != nil {
		return []*message.Part{p.Message.Root}
	}
	return p.Parts
}

func measure(p *message.Part) (parts, depth int) {
	for _, child := range children(p) {
		n, d := measure(child)
		parts, depth = parts+n, max(depth, d)
	}
	return parts + 1, depth + 1
}

func shift(p *message.Part, by int64) {
	p.HeaderOffset += by
	for _, child := range children(p) {
		shift(child, by)
	}
}

// hasText reports whether a message has a body. Outlook sends a single newline for an empty one.
func hasText(p *message.Part) bool {
	if p.Media == "text/plain" || p.Media == "text/html" {
		return p.BodySize > 4 && (p.Rare == nil || p.Rare.Disposition != "attachment")
	}
	return slices.ContainsFunc(p.Parts, hasText)
}
