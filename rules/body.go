package rules

import (
	"fmt"
	"io"
	"strings"

	"github.com/covey-mail/covey/internal/message"
)

// MaxBody is how many bytes of a message's content tests see in each BodyForm, in all parts together.
// In DecodedBody, text parts and other parts each have this limit.
const MaxBody = 1 << 20

// A BodyForm selects how far Message.Body decodes a part.
type BodyForm uint8

const (
	RawBody     BodyForm = iota // the body as it was transferred
	DecodedBody                 // without transfer encoding, and in UTF-8 if it is text
	TextBody                    // like DecodedBody, and without HTML markup
	RawHeader                   // the part's header as it was transferred
	bodyForms
)

type bodyKey struct {
	part *message.Part
	form BodyForm
}

// Body returns the content of a part of the Summary. Once MaxBody bytes have been returned in a
// form, it truncates further parts.
func (m *Message) Body(p *message.Part, form BodyForm) (string, error) {
	key := bodyKey{p, form}
	if text, ok := m.bodies[key]; ok {
		return text, nil
	}
	content, err := m.open()
	if err != nil {
		return "", err
	}
	used := &m.bodyBytes[form]
	if form == DecodedBody && !strings.HasPrefix(p.Media, "text/") {
		used = &m.attachmentBytes // a test of attachments must not hide the text from later tests and recipients
	}
	var b strings.Builder
	if room := MaxBody - *used; room > 0 {
		if _, err := io.Copy(&b, io.LimitReader(bodyReader(content, p, form), int64(room))); err != nil {
			return "", fmt.Errorf("read body: %w", err)
		}
	}
	if m.bodies == nil {
		m.bodies = make(map[bodyKey]string)
	}
	m.bodies[key] = b.String()
	*used += b.Len()
	return b.String(), nil
}

func bodyReader(content io.ReaderAt, p *message.Part, form BodyForm) io.Reader {
	if form == RawHeader {
		return io.NewSectionReader(content, p.HeaderOffset, p.HeaderSize)
	}
	// Markup and padding decode to nothing, so the input needs a limit too.
	var r io.Reader = io.NewSectionReader(content, p.BodyOffset(), min(p.BodySize, 4*MaxBody))
	if form == RawBody {
		return r
	}
	if decoded, known := message.NewTransferReader(r, p.Encoding); known {
		r = decoded
	}
	switch {
	case !strings.HasPrefix(p.Media, "text/"):
		return r
	case form == TextBody:
		return p.ReadableText(r)
	}
	return p.UTF8Text(r)
}

// maxBodyText is how many bytes of text a Body condition examines. It is less than MaxBody because a user
// can have 1,000 conditions, and simple rules have no time limit.
const maxBodyText = 256 << 10

// bodyTexts returns the normalized text of each part that a Body condition tests.
func (m *Message) bodyTexts() ([]string, error) {
	list, ok := m.folded[Body]
	if ok || m.Summary.Root == nil {
		return list, nil
	}
	room := maxBodyText
	for _, p := range appendTextParts(nil, m.Summary.Root) {
		text, err := m.Body(p, TextBody)
		if err != nil {
			return nil, err
		}
		text = text[:min(len(text), room)]
		list = append(list, message.Fold(strings.TrimSpace(text)))
		if room -= len(text); room == 0 {
			break
		}
	}
	m.cacheFolded(Body, list)
	return list, nil
}

// appendTextParts appends the text parts that are not attachments. The parser has limited their depth.
func appendTextParts(list []*message.Part, p *message.Part) []*message.Part {
	switch {
	case len(p.Parts) > 0:
		for _, child := range p.Parts {
			list = appendTextParts(list, child)
		}
	case strings.HasPrefix(p.Media, "text/") && !p.IsAttachment():
		list = append(list, p)
	}
	return list
}
