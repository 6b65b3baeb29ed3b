package rules

import (
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
)

// A Condition tests one part of a message. It ignores differences in case, spacing and Unicode
// normalization.
type Condition struct {
	Part Part
	Is   bool // the part must equal Text rather than contain it
	Not  bool // negates the comparison with Text; for Attachment, that with one file name
	Text string
}

// A Part selects what a condition tests. The values are saved in filters and must not change.
type Part uint8

const (
	From         Part = iota // each author's name, address, or "name <address>"
	To                       // like From, for each recipient in To and Cc
	List                     // the mailing list's name or ID
	Subject                  // the decoded subject
	Header                   // any header field; Text is "Name: text", or "Name:" if the field need only exist
	Larger                   // the message has more bytes than the decimal number in Text
	Smaller                  // the message has fewer bytes than the decimal number in Text
	Attachment               // each attachment's file name; empty Text matches any attachment
	NoAttachment             // the message has no attachment; Text is ignored
	Body                     // the first maxBodyText bytes of the text, without markup and attachments
	lastPart
)

// Field splits the Text of a Header condition.
func (c *Condition) Field() (name, text string) {
	name, text, _ = strings.Cut(c.Text, ":")
	return strings.TrimSpace(name), strings.TrimSpace(text)
}

// Size returns the number in the Text of a Larger or Smaller condition.
func (c *Condition) Size() (size int64, ok bool) {
	size, err := strconv.ParseInt(c.Text, 10, 64)
	return size, err == nil && size >= 0
}

func (c *Condition) check() error {
	name, _ := c.Field()
	_, isSize := c.Size()
	switch {
	case c.Part >= lastPart:
		return covey.Errorf(covey.Invalid, "unknown message part %d in condition", c.Part)
	case (c.Part <= Subject || c.Part == Body) && strings.TrimSpace(c.Text) == "":
		return covey.Errorf(covey.Invalid, "%w", covey.Boundf("enter the text that the filter should match"))
	case len(c.Text) > MaxText:
		return covey.Errorf(covey.TooBig, "%w", tooLong("the text to match", MaxText))
	case c.Part == Header && (name == "" || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' })):
		return covey.Errorf(covey.Invalid, "%w", covey.Boundf("enter a header name without spaces, such as X-Priority"))
	case (c.Part == Larger || c.Part == Smaller) && !isSize:
		return covey.Errorf(covey.Invalid, "%w", covey.Boundf("enter a size, such as 500 KB or 5 MB"))
	case c.Not && (c.Part == Larger || c.Part == Smaller || c.Part == NoAttachment):
		return covey.Errorf(covey.Invalid, "a condition on message part %d cannot be negated", c.Part)
	}
	return nil
}

func (c *Condition) matches(in *Input) (bool, error) {
	switch c.Part {
	case Header:
		name, text := c.Field()
		fields, err := in.Fields(strings.ToLower(name))
		if text == "" {
			return len(fields) > 0 != c.Not, err
		}
		return c.matchesAny(text, foldFields(fields)) != c.Not, err
	case Body:
		texts, err := in.Message.bodyTexts()
		return c.matchesAny(c.Text, texts) != c.Not, err
	case Larger, Smaller:
		size, ok := c.Size()
		return ok && (c.Part == Larger && in.Size() > size || c.Part == Smaller && in.Size() < size), nil
	case NoAttachment:
		return len(in.Message.normalized(Attachment)) == 0, nil
	}
	texts := in.Message.normalized(c.Part)
	switch {
	case c.Part == Attachment && strings.TrimSpace(c.Text) == "":
		return len(texts) > 0, nil
	case c.Part == Attachment && c.Not:
		matches := c.matcher(c.Text)
		return slices.ContainsFunc(texts, func(name string) bool { return !matches(name) }), nil
	}
	return c.matchesAny(c.Text, texts) != c.Not, nil
}

// matchesAny compares text with a list of normalized texts.
func (c *Condition) matchesAny(text string, list []string) bool {
	return len(list) > 0 && slices.ContainsFunc(list, c.matcher(text))
}

// matcher returns a function that compares text with a normalized text.
func (c *Condition) matcher(text string) func(string) bool {
	n, err := message.NewNeedle(strings.TrimSpace(text))
	if err != nil || n.Folded() == "" {
		return func(string) bool { return false } // Check rejects such a condition
	}
	text = n.Folded()
	return func(s string) bool { return s == text || !c.Is && strings.Contains(s, text) }
}

// maxFieldText is how many bytes of the fields with one name a Header condition examines.
const maxFieldText = 32 << 10

func foldFields(fields []*Field) (list []string) {
	room := maxFieldText
	for _, f := range fields {
		if f.folded == "" {
			text := f.Text()
			f.folded = message.Fold(strings.TrimSpace(text[:min(len(text), maxFieldText)]))
		}
		list = append(list, f.folded)
		if room -= len(f.raw); room <= 0 {
			break
		}
	}
	return list
}

// normalized returns the texts of a part in the form in which they are compared. They are cached,
// because a text can be 4 KiB long and there can be 1,000 conditions.
func (m *Message) normalized(part Part) []string {
	list, ok := m.folded[part]
	if ok {
		return list
	}
	for _, s := range m.texts(part) {
		list = append(list, message.Fold(strings.TrimSpace(s)))
	}
	m.cacheFolded(part, list)
	return list
}

func (m *Message) cacheFolded(part Part, list []string) {
	if m.folded == nil {
		m.folded = make(map[Part][]string)
	}
	m.folded[part] = list
}

func (m *Message) texts(part Part) (list []string) {
	h := &m.Summary.Header
	switch {
	case part == From:
		return addresses(h.From)
	case part == To:
		return append(addresses(h.To), addresses(h.Cc)...)
	case part == Subject:
		return []string{h.SubjectText()}
	case part == List && m.Heading != nil && m.Heading.ListID != "":
		name, id := ListName(m.Heading.ListID)
		return []string{name, id, name + " <" + id + ">"}
	case part == Attachment && m.Summary.Root != nil:
		for _, p := range m.Summary.Root.Attachments() {
			list = append(list, p.FileName())
		}
	}
	return list
}

// addresses returns each entry's address, its name, and the two combined.
func addresses(list []message.Address) []string {
	texts := make([]string, 0, 3*len(list))
	for i := range list {
		a := &list[i]
		name, address := a.NameText(), a.Mailbox
		if a.Host != "" {
			address += "@" + a.Host
		}
		if texts = append(texts, address); name != "" {
			texts = append(texts, name, name+" <"+address+">")
		}
	}
	return texts
}

// ListName parses a List-Id field (RFC 2919 section 3). The name may be empty.
func ListName(field string) (name, id string) {
	i := strings.LastIndexByte(field, '<')
	if i < 0 {
		return "", strings.TrimSpace(field)
	}
	id, _, _ = strings.Cut(field[i+1:], ">")
	a := message.Address{Name: strings.Trim(strings.TrimSpace(field[:i]), `"`)}
	return a.NameText(), strings.TrimSpace(id)
}
