package mailrule

import (
	"bytes"
	"slices"
	"strings"
	"unicode"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
)

// MaxHeader is how many bytes of a header the rules examine.
const MaxHeader = 256 << 10

// A Message is what the second stage knows about a message.
type Message struct {
	Summary *message.Summary

	// Header is the start of the text that Summary describes, up to the end of its header or to MaxHeader.
	// It may be longer, and may be nil unless NeedsHeader is true.
	Header []byte

	Spam     string // the reason for which the checks call the message spam, or ""
	Incoming bool   // some recipient is local
	External bool   // some recipient is not
}

// NeedsHeader reports whether some rule has a condition on header fields.
func (c *Check) NeedsHeader() bool { return c != nil && c.program.hasFields }

// Message returns the rule that decides about the whole message, or nil if none does.
func (c *Check) Message(m Message) *Rule {
	if c == nil {
		return nil
	}
	f := facts{matched: slices.Clone(c.matched), incoming: m.Incoming, size: m.Summary.Size}
	if c.program.hasFields {
		size := min(m.Summary.HeaderSize(), int64(len(m.Header)), MaxHeader)
		f.lostFields = size < m.Summary.HeaderSize()
		c.program.matchHeader(m.Header[:size], m.Summary.Root.HeaderCharset(), f.matched)
	}
	if x := c.program.indexes[inputAttachment]; x != nil {
		f.lostAttachments = m.Summary.Unlisted.Lost
		x.matchFileNames(m.Summary.Root, f.matched)
		for _, name := range m.Summary.Unlisted.Names {
			x.match(savedName(name), f.matched)
		}
	}
	if m.Spam != "" {
		c.program.indexes[inputSpam].match(m.Spam, f.matched)
	}
	// An exception for a sender also covers the later rules on attachments and headers.
	inStage := func(r *Rule) bool { return r.AtMessage() || r.Action == Allow && len(r.Recipients) == 0 }
	rule := c.decide(&f, inStage)
	if rule == nil || rule.Action == Reject || rule.Direction != Incoming || !m.External {
		return rule
	}
	// That rule does not cover the external recipients, or a Cc to a colleague would lift the outgoing rules.
	f.incoming = false
	if outgoing := c.decide(&f, inStage); outgoing != nil && outgoing.Action == Reject {
		return outgoing
	}
	return rule
}

func (p *program) matchHeader(header []byte, charset string, matched []bool) {
	for len(header) > 0 {
		var field []byte
		field, header = cutField(header)
		rawName, rawValue, _ := bytes.Cut(field, []byte(":"))
		name := strings.ToLower(string(bytes.TrimSpace(rawName)))
		x := p.indexes[input(name+":")]
		if x == nil {
			continue
		}
		value := strings.NewReplacer("\r", "", "\n", "").Replace(string(rawValue))
		x.match(message.FieldText(value), matched)
		// The charset of a raw 8-bit value is a guess, so both readings count.
		if recoded, ok := message.RecodeField(value, charset); ok {
			x.match(message.FieldText(recoded), matched)
		}
		if isAddressField(name) {
			x.matchAddressField(value, matched)
		}
	}
}

// cutField returns the first field of a header, with its continuation lines, and the rest.
func cutField(header []byte) (field, rest []byte) {
	end := 0
	for line := range bytes.Lines(header) {
		if end > 0 && line[0] != ' ' && line[0] != '\t' {
			break
		}
		end += len(line)
	}
	return header[:end], header[end:]
}

func isAddressField(name string) bool {
	return slices.Contains([]string{"from", "sender", "reply-to", "to", "cc", "bcc", "return-path"}, strings.TrimPrefix(name, "resent-"))
}

// matchAddressField tries each address alone, so that "From: *@example.org" matches "Ann <ann@example.org>".
func (x *index) matchAddressField(value string, matched []bool) {
	for _, a := range message.FieldAddresses(value) {
		address, err := covey.ParseAddress(a.Mailbox + "@" + a.Host)
		if err != nil {
			address = covey.Address{Local: a.Mailbox, Domain: a.Host}
		}
		x.matchAddress(address, matched)
	}
}

// matchFileNames tries the names of a part and of all below it, including those in attached messages.
func (x *index) matchFileNames(p *message.Part, matched []bool) {
	for _, name := range slices.Compact(p.FileNames()) {
		if name != "" {
			x.match(savedName(name), matched)
		}
	}
	for _, child := range p.Parts {
		x.matchFileNames(child, matched)
	}
	if p.Message != nil && p.Message.Root != nil {
		x.matchFileNames(p.Message.Root, matched)
	}
}

// savedName drops trailing dots and spaces, as Windows does: "a.exe. " is saved as "a.exe".
func savedName(name string) string {
	return strings.TrimRightFunc(fold(name), func(c rune) bool { return c == '.' || unicode.IsSpace(c) })
}
