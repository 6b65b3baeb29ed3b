package webmail

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"io"
	"mime"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/outbound/mx"
)

const (
	draftField      = "Covey-Draft" // in drafts: the letter as it was typed; it is not sent
	maxAddressField = 20 << 10      // octets of each field with addresses
	maxSubject      = 2000          // characters
	maxReferences   = 64            // messages that References names
	maxID           = 900           // octets of each
)

// A draft is a message that somebody writes, as it was typed.
type draft struct {
	ID   string `json:"-"` // of the Message-ID, in front of the @; the same from the first draft on
	Text string `json:"-"`
	HTML string `json:"-"` // the same with bold letters and the like, as cleanRich has it; empty: it is plain

	// TextMode reports that Text is what the user edits, and that HTML was derived from it; see reformat.
	TextMode bool `json:",omitempty"`

	From, To, Cc, Bcc, Subject string

	InReplyTo, References string // ids with blanks between
	Answers               string `json:",omitempty"` // see answered
	Answered              bool   `json:",omitempty"` // that message had its mark before this letter was sent

	// Typed is greater the later this was typed: of a draft and what is not in it yet, the greater one
	// counts. It is about the time in Unix milliseconds. The page of a letter begins with a number above
	// that of what it shows, and counts on by itself: the clocks of two nodes may differ.
	Typed int64 `json:",omitempty"`

	// Window is a random id of the page in which it was typed last; empty: without a script.
	Window string `json:",omitempty"`
}

// newID returns the ID of a new letter.
func newID() string {
	var b [16]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

// forkID returns the ID that a letter gets if a window goes on with it that does not know what others have
// made of it: always the same one.
func forkID(id, window string) string {
	sum := sha256.Sum256([]byte(id + " " + window))
	return hex.EncodeToString(sum[:16])
}

func isID(s string) bool {
	b, err := hex.DecodeString(s)
	return err == nil && len(b) == 16
}

// messageIDSuffix is behind the ID in a Message-ID: other programs have hexadecimal digits there, too.
const messageIDSuffix = ".covey"

// messageID returns the Message-ID of a letter: the same on all nodes, any of which may have to
// send it again.
func (v draftHandler) messageID(id string) string {
	host, err := mx.ASCII(v.account.Address.Domain)
	if err != nil {
		host = "localhost"
	}
	return "<" + id + messageIDSuffix + "@" + host + ">"
}

// draftID returns the ID of a message that was written here, empty for others.
func (s *Server) draftID(messageID string) string {
	id, host, _ := strings.Cut(strings.Trim(messageID, "<> "), "@")
	id, ours := strings.CutSuffix(id, messageIDSuffix)
	if !ours && host != s.cfg.Hostname || !isID(id) { // as they were at first
		return ""
	}
	return id
}

// sanitize cuts foreign text to what can stand in a header.
func (l *draft) sanitize() {
	for _, s := range []*string{&l.From, &l.To, &l.Cc, &l.Bcc} {
		*s = cleanAddresses(*s)
	}
	l.Subject, l.Text, l.HTML = textclean.LineChars(l.Subject, maxSubject), textclean.Lines(l.Text), cleanRich(l.HTML)
	if l.HTML != "" && !l.TextMode {
		l.Text = plainOf(l.HTML)
	}
	l.InReplyTo, l.References = cleanIDs(l.InReplyTo), cleanIDs(l.References)
	l.Answers = textclean.Line(l.Answers, 2000)
}

// forwardsAsAttachment reports whether the message forwards another one as a message/rfc822 part.
func (l *draft) forwardsAsAttachment() bool { return strings.HasPrefix(l.Answers, asAttachment+" ") }

// cleanAddresses returns addresses as they can stand in a header. addrlist.Parse refuses those of which some had no
// room.
func cleanAddresses(s string) string {
	if s = textclean.Line(s, len(s)); len(s) > maxAddressField {
		return textclean.Line(s, maxAddressField) + addrlist.TruncatedMark
	}
	return s
}

// cleanIDs returns the ids of messages in a text, with a blank between: the first and the
// latest ones if they are many.
func cleanIDs(s string) string {
	var ids []string
	for id := range strings.FieldsSeq(s) {
		if len(id) > maxID || len(id) < 3 || id[0] != '<' || id[len(id)-1] != '>' || strings.ContainsFunc(id, func(c rune) bool { return c <= ' ' || c > '~' }) {
			continue
		}
		if len(ids) == maxReferences {
			ids = slices.Delete(ids, 1, 2)
		}
		ids = append(ids, id)
	}
	return strings.Join(ids, " ")
}

// draftHeader returns the field that keeps a letter in its draft. It stays in the copy in Sent, so it
// says nothing of Bcc that the field of that name has: whoever takes that out of a copy to pass
// it on would not look here.
func (l *draft) draftHeader() string {
	kept := *l
	if _, err := addrlist.Parse(l.Bcc); err == nil {
		kept.Bcc = ""
	}
	var b bytes.Buffer
	_ = compactJSON(&b).Encode(kept) // strings, a number and bools, into memory
	text := base64.StdEncoding.EncodeToString(bytes.TrimSpace(b.Bytes()))
	var f strings.Builder
	f.WriteString(draftField + ":")
	for len(text) > 0 {
		n := min(len(text), 900)
		f.WriteString(" " + text[:n] + "\r\n")
		text = text[n:]
	}
	return f.String()
}

// compactJSON returns an encoder that does not write six bytes for each angle bracket and ampersand.
func compactJSON(w io.Writer) *json.Encoder {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	return e
}

// parseDraftHeader reads what keep wrote, from the header of a draft; false if it is not there. Bcc is empty
// if the header's own field has all of it.
func parseDraftHeader(header []byte) (l draft, ok bool) {
	text := strings.ReplaceAll(headerValue(header, draftField), " ", "")
	b, err := base64.StdEncoding.DecodeString(text)
	if text == "" || err != nil || json.Unmarshal(b, &l) != nil {
		return draft{}, false
	}
	l.sanitize()
	return l, true
}

// headerFields yields the fields of a header, each with its line ends.
func headerFields(header []byte) func(yield func(name, whole string) bool) {
	return func(yield func(name, whole string) bool) {
		for text := string(header); text != ""; {
			end := lineEnd(text)
			if strings.TrimRight(text[:end], "\r\n") == "" {
				return
			}
			for end < len(text) && (text[end] == ' ' || text[end] == '\t') {
				end += lineEnd(text[end:])
			}
			whole := text[:end]
			text = text[end:]
			if name, _, ok := strings.Cut(whole, ":"); ok && !yield(strings.TrimSpace(name), whole) {
				return
			}
		}
	}
}

// lineEnd returns how long the first line of a text is, with its end.
func lineEnd(text string) int {
	if i := strings.IndexByte(text, '\n'); i >= 0 {
		return i + 1
	}
	return len(text)
}

// headerValue returns the value of the first field with a name, on one line.
func headerValue(header []byte, name string) string {
	for n, whole := range headerFields(header) {
		if strings.EqualFold(n, name) {
			_, value, _ := strings.Cut(whole, ":")
			return collapseSpace(value)
		}
	}
	return ""
}

// collapseSpace returns the words of a text with one space between them.
func collapseSpace(text string) string {
	var b strings.Builder
	b.Grow(len(text))
	for word := range strings.FieldsSeq(text) {
		if b.Len() > 0 {
			b.WriteByte(' ')
		}
		b.WriteString(word)
	}
	return b.String()
}

// phrase returns a name as it stands in front of an address (RFC 2047 section 5).
func phrase(name string) string {
	switch {
	case !isASCII(name):
		return mime.BEncoding.Encode("utf-8", name)
	case strings.Contains(name, "=?"): // clients decode it even between quotes
		return encodeASCII(name)
	}
	return addrlist.QuoteName(name)
}

func isASCII(s string) bool { return !strings.ContainsFunc(s, func(c rune) bool { return c > '~' }) }

// formatAddresses returns addresses of a message as somebody would type them.
func formatAddresses(list []message.Address) string {
	var out []string
	for _, a := range joinNames(list) {
		if address := addressOf(&a); address != "" {
			out = append(out, addrlist.Format(textclean.LineChars(a.NameText(), addrlist.MaxName), address))
		}
	}
	return strings.Join(out, ", ")
}

// joinNames returns the addresses of a list, without groups. The parser reads the unquoted name in "Lee, Ann <ann@example.org>"
// as an address without a domain and a shorter name; these are joined again.
func joinNames(list []message.Address) (out []message.Address) {
	partial := 0 // the last elements of out, which have no domain
	for _, a := range list {
		given, whole := a.Given()
		if a.Host == "" || given == "" {
			partial = 0
			continue
		}
		if whole && a.Name != "" {
			var words []string
			for _, word := range out[len(out)-partial:] {
				words = append(words, word.Mailbox)
			}
			out, a.Name = out[:len(out)-partial], strings.Join(append(words, a.Name), ", ")
		}
		if out, partial = append(out, a), partial+1; whole {
			partial = 0
		}
	}
	return out
}

// headerAddress returns an address as it stands in a header, and whether that needs UTF-8 there.
func headerAddress(r addrlist.Entry) (text string, utf8 bool) {
	addr := r.Address
	utf8 = !isASCII(addr.Local)
	if name, err := mx.ASCII(addr.Domain); err == nil && !utf8 && !strings.HasPrefix(addr.Domain, "[") {
		addr.Domain = name
	}
	utf8 = utf8 || !isASCII(addr.Domain)
	if r.Name == "" && !utf8 {
		return addr.String(), false
	}
	if r.Name == "" {
		return "<" + addr.String() + ">", true
	}
	return phrase(r.Name) + " <" + addr.String() + ">", utf8
}
