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
	"net/mail"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/outbound/mx"
)

const (
	draftField = "Covey-Draft" // in drafts: the letter as it was typed; it is not sent
	maxPeople  = 20 << 10      // octets of each field with addresses
	maxName    = 200           // characters of the name beside an address
	maxSubject = 2000          // characters
	maxThread  = 64            // messages that References names
	maxID      = 900           // octets of each
)

// A letter is a message that somebody writes, as it was typed.
type letter struct {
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

// idIn returns the ID that a letter gets if a window goes on with it that does not know what others have
// made of it: always the same one.
func idIn(id, window string) string {
	sum := sha256.Sum256([]byte(id + " " + window))
	return hex.EncodeToString(sum[:16])
}

func isID(s string) bool {
	b, err := hex.DecodeString(s)
	return err == nil && len(b) == 16
}

// ownID is behind the ID in a Message-ID: other programs have hexadecimal digits there, too.
const ownID = ".covey"

// messageID returns the Message-ID of a letter: the same on all nodes, any of which may have to
// send it again.
func (v *visit) messageID(id string) string {
	host, err := mx.ASCII(v.account.Address.Domain)
	if err != nil {
		host = "localhost"
	}
	return "<" + id + ownID + "@" + host + ">"
}

// letterID returns the ID of a message that was written here, empty for others.
func (s *Server) letterID(messageID string) string {
	id, host, _ := strings.Cut(strings.Trim(messageID, "<> "), "@")
	id, ours := strings.CutSuffix(id, ownID)
	if !ours && host != s.cfg.Hostname || !isID(id) { // as they were at first
		return ""
	}
	return id
}

// trim cuts foreign text to what can stand in a header.
func (l *letter) trim() {
	for _, s := range []*string{&l.From, &l.To, &l.Cc, &l.Bcc} {
		*s = cleanPeople(*s)
	}
	l.Subject, l.Text, l.HTML = cleanChars(l.Subject, maxSubject), lines(l.Text), cleanRich(l.HTML)
	if l.HTML != "" && !l.TextMode {
		l.Text = plainOf(l.HTML)
	}
	l.InReplyTo, l.References = cleanIDs(l.InReplyTo), cleanIDs(l.References)
	l.Answers = clean(l.Answers, 2000)
}

// forwardsAsAttachment reports whether the message forwards another one as a message/rfc822 part.
func (l *letter) forwardsAsAttachment() bool { return strings.HasPrefix(l.Answers, asAttachment+" ") }

// tooMany ends a field with addresses that was cut: half an address may be that of a stranger.
const tooMany = " …"

// errManyPeople says that a field with addresses is too long.
var errManyPeople = covey.Errorf(covey.Limit, "%w", covey.Boundf("these are too many addresses: write to some of them at a time"))

// cleanPeople returns addresses as they can stand in a header. parsePeople refuses those of which some had no
// room.
func cleanPeople(s string) string {
	if s = clean(s, len(s)); len(s) > maxPeople {
		return clean(s, maxPeople) + tooMany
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
		if len(ids) == maxThread {
			ids = slices.Delete(ids, 1, 2)
		}
		ids = append(ids, id)
	}
	return strings.Join(ids, " ")
}

// keep returns the field that keeps a letter in its draft. It stays in the copy in Sent, so it
// says nothing of Bcc that the field of that name has: whoever takes that out of a copy to pass
// it on would not look here.
func (l *letter) keep() string {
	kept := *l
	if _, err := parsePeople(l.Bcc); err == nil {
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

// kept reads what keep wrote, from the header of a draft; false if it is not there. Bcc is empty
// if the header's own field has all of it.
func kept(header []byte) (l letter, ok bool) {
	text := strings.ReplaceAll(field(header, draftField), " ", "")
	b, err := base64.StdEncoding.DecodeString(text)
	if text == "" || err != nil || json.Unmarshal(b, &l) != nil {
		return letter{}, false
	}
	l.trim()
	return l, true
}

// fields yields the fields of a header, each with its line ends.
func fields(header []byte) func(yield func(name, whole string) bool) {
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

// field returns the value of the first field with a name, on one line.
func field(header []byte, name string) string {
	for n, whole := range fields(header) {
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

// A recipient is a person that a letter goes to.
type recipient struct {
	name string
	addr covey.Address
}

// parsePeople reads addresses as people type them: with names or without, and with commas,
// semicolons or line ends between. The error says which one is none.
func parsePeople(text string) ([]recipient, error) {
	if strings.HasSuffix(text, tooMany) {
		return nil, errManyPeople
	}
	var list []recipient
	for _, one := range splitPeople(text) {
		if words := strings.Fields(one); len(words) > 1 && !slices.ContainsFunc(words, func(w string) bool { return strings.IndexByte(w, '@') < 1 || strings.ContainsAny(w, `"<>(`) }) {
			some, err := parsePeople(strings.Join(words, ",")) // addresses alone need no commas
			if err != nil {
				return nil, err
			}
			list = append(list, some...)
			continue
		}
		a, err := parsePerson(one)
		at := -1
		if err == nil {
			at = strings.LastIndexByte(a.Address, '@')
		}
		if at < 1 {
			return nil, covey.Errorf(covey.Invalid, "%w", covey.Boundf("“%s” is not an address", clean(one, 100)))
		}
		domain, err := covey.ParseDomain(a.Address[at+1:])
		to := covey.Address{Local: a.Address[:at], Domain: domain}
		if err != nil || len(to.String()) > maxAddress { // shared calendars and mailing lists have longer ones than RFC 5321
			return nil, covey.Errorf(covey.Invalid, "%w", covey.Boundf("“%s” is not an address", clean(one, 100)))
		}
		list = append(list, recipient{cleanChars(a.Name, maxName), to})
	}
	return list, nil
}

// parsePerson reads one address. Its name may lack the quotes that it should have, as when it is copied from a page or
// a mail program: Ann [Sales] <ann@example.org>.
func parsePerson(text string) (*mail.Address, error) {
	whole, err := mail.ParseAddress(text)
	i := strings.LastIndexByte(text, '<')
	if err == nil || i < 1 {
		return whole, err
	}
	name := strings.TrimSpace(strings.ReplaceAll(text[:i], `"`, ""))
	a, wrong := mail.ParseAddress(text[i:])
	if wrong != nil || strings.Contains(name, "@") && !strings.EqualFold(name, a.Address) { // the comma between two is missing
		return nil, err
	}
	a.Name = name
	return a, nil
}

// splitPeople splits a list at its separators, except inside quotes and brackets. Words without an @ that a comma separates from a
// name with an address belong to that name: Lee, Ann <ann@example.org>.
func splitPeople(text string) (list []string) {
	quoted, bracket, from := false, false, 0
	names, namesFrom := 0, 0 // the last elements of list that may begin a name, and where in text
	cut := func(to int) {
		one := strings.TrimSpace(text[from:to])
		if name, _, ok := strings.Cut(one, "<"); ok && names > 0 && name != "" && !strings.Contains(name, "@") {
			list, one = list[:len(list)-names], strings.TrimSpace(text[namesFrom:to])
		}
		if one != "" {
			list = append(list, one)
		}
		if names == 0 {
			namesFrom = from
		}
		if names++; one == "" || strings.ContainsAny(one, "@<") || to == len(text) || text[to] != ',' {
			names = 0
		}
		from = min(to+1, len(text))
	}
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && quoted:
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '<':
			bracket = true
		case c == '>':
			bracket = false
		case !bracket && (c == ',' || c == ';' || c == '\n'):
			cut(i)
		}
	}
	cut(len(text))
	return list
}

// header returns an address as it stands in a header, and whether that needs UTF-8 there.
func (r recipient) header() (text string, utf8 bool) {
	addr := r.addr
	utf8 = !ascii(addr.Local)
	if name, err := mx.ASCII(addr.Domain); err == nil && !utf8 && !strings.HasPrefix(addr.Domain, "[") {
		addr.Domain = name
	}
	utf8 = utf8 || !ascii(addr.Domain)
	if r.name == "" && !utf8 {
		return addr.String(), false
	}
	if r.name == "" {
		return "<" + addr.String() + ">", true
	}
	return phrase(r.name) + " <" + addr.String() + ">", utf8
}

// phrase returns a name as it stands in front of an address (RFC 2047 section 5).
func phrase(name string) string {
	switch {
	case !ascii(name):
		return mime.BEncoding.Encode("utf-8", name)
	case strings.Contains(name, "=?"): // clients decode it even between quotes
		return encodeASCII(name)
	}
	return quoteName(name)
}

func ascii(s string) bool { return !strings.ContainsFunc(s, func(c rune) bool { return c > '~' }) }

// typed returns addresses of a message as somebody would type them.
func typed(list []message.Address) string {
	var out []string
	for _, a := range joinNames(list) {
		if address := addressOf(&a); address != "" {
			out = append(out, addressee(cleanChars(a.NameText(), maxName), address))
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

// addressee returns an address as somebody would type it, with a name that says more than it does.
func addressee(name, address string) string {
	if name == "" || name == address || strings.HasPrefix(address, name+"@") {
		return address
	}
	return quoteName(name) + " <" + address + ">"
}

// quoteName puts quotes around a name that a list could not hold otherwise.
func quoteName(name string) string {
	if !strings.ContainsAny(name, `()<>[]:;@\,."`) {
		return name
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(name) + `"`
}
