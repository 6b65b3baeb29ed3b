// Package rules says what the filters of a user do with a message that comes for them, and
// whether their vacation reply answers it, and how (RFC 3834).
//
// All of it is pure: no I/O, no clock, no state. Package delivery/filter applies it to new mail
// on the node that leads the user's shard; DESIGN.md says why there. Package webmail shows it,
// and applies filters to mail that is there already.
//
// What a user wants is kept in records of the account, each a version and then fields as
// package wire writes them: see Set.Encode and Vacation.Encode.
//
// Limits: 100 filters with 10 conditions each, 200 octets of text in one, 16,000 octets of all
// together; a vacation reply of 10,000 octets.
package rules

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/wire"
)

// The keys of the records of an account.
const (
	FiltersKey  = "filters"
	VacationKey = "vacation"
)

// Limits of what a user may ask for. Texts are in octets.
const (
	MaxRules      = 100
	MaxConditions = 10 // of one rule
	MaxText       = 200
	maxFolder     = 1000
	maxSet        = 16_000 // of an encoded Set: a record takes 16 KiB
)

// A Set is the filters of a user, in their order.
type Set []Rule

// A Rule does something with messages of some kind.
type Rule struct {
	Off  bool        // it is kept, and does nothing
	Any  bool        // one of the conditions is enough; else all must hold
	When []Condition // 1 to 10

	Folder string // the full name of the folder that they go to; empty: they stay where they are
	Star   bool
	Read   bool // they are marked as read

	GoOn bool // later rules are looked at, too
}

// A Condition is about one part of a message. Case, blanks and the way in which accents are
// written make no difference.
type Condition struct {
	Part Part
	Is   bool // the part is the text; else it contains it
	Text string
}

// A Part is what a condition looks at. The numbers are stored.
type Part uint8

const (
	From    Part = iota // each author: the name, the address, or both
	To                  // each recipient in To and Cc, likewise
	List                // the mailing list: its name, or its id
	Subject             // as people read it
	lastPart
)

// An Outcome is what filters do with a message.
type Outcome struct {
	Folder string // where it goes; empty: it stays
	Flags  covey.SystemFlags
	Rules  int // how many held
}

// A Mail is what filters look at.
type Mail struct {
	Header  *message.Envelope
	Heading *message.Heading
}

// Apply returns what the filters do with a message. If several name a folder, the first counts.
func (s Set) Apply(m Mail) (out Outcome) {
	p := parts{mail: m}
	for i := range s {
		r := &s[i]
		if r.Off || !r.holds(&p) {
			continue
		}
		out.Rules++
		if out.Folder == "" {
			out.Folder = r.Folder
		}
		if r.Star {
			out.Flags |= covey.Flagged
		}
		if r.Read {
			out.Flags |= covey.Seen
		}
		if !r.GoOn {
			break
		}
	}
	return out
}

func (r *Rule) holds(p *parts) bool {
	for i := range r.When {
		if holds := r.When[i].holds(p); holds == r.Any {
			return holds
		}
	}
	return !r.Any && len(r.When) > 0
}

func (c *Condition) holds(p *parts) bool {
	n, err := message.NewNeedle(strings.TrimSpace(c.Text))
	if err != nil || n.Folded() == "" || c.Part >= lastPart {
		return false // it cannot have been saved
	}
	text := n.Folded()
	return slices.ContainsFunc(p.of(c.Part), func(s string) bool { return s == text || !c.Is && strings.Contains(s, text) })
}

// parts are the texts of a message by Part, in the form in which they are compared. They are made
// when they are first asked for, and once: a text may have 4 KiB, and there may be 1,000
// conditions.
type parts struct {
	mail Mail
	made [lastPart]bool
	text [lastPart][]string
}

func (p *parts) of(part Part) []string {
	if p.made[part] {
		return p.text[part]
	}
	p.made[part] = true
	for _, s := range p.mail.texts(part) {
		p.text[part] = append(p.text[part], message.Fold(strings.TrimSpace(s)))
	}
	return p.text[part]
}

func (m Mail) texts(part Part) []string {
	switch part {
	case From:
		return addresses(m.Header.From)
	case To:
		return append(addresses(m.Header.To), addresses(m.Header.Cc)...)
	case Subject:
		return []string{m.Header.SubjectText()}
	case List:
		if m.Heading == nil || m.Heading.ListID == "" {
			return nil
		}
		name, id := ListName(m.Heading.ListID)
		return []string{name, id, name + " <" + id + ">"}
	}
	return nil
}

// addresses returns the name, the address, and both, of each.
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

// ListName returns the name and the id of a mailing list, from a List-Id (RFC 2919 section 3).
// There may be no name.
func ListName(field string) (name, id string) {
	i := strings.LastIndexByte(field, '<')
	if i < 0 {
		return "", strings.TrimSpace(field)
	}
	id, _, _ = strings.Cut(field[i+1:], ">")
	a := message.Address{Name: strings.Trim(strings.TrimSpace(field[:i]), `"`)}
	return a.NameText(), strings.TrimSpace(id)
}

// Refile has the filters follow a folder that has another name, and those below it. It reports whether
// any of them went there.
func (s Set) Refile(from, to string) (changed bool) {
	for i := range s {
		rest, ok := strings.CutPrefix(s[i].Folder, from)
		if ok && from != "" && from != to && (rest == "" || rest[0] == '/') {
			s[i].Folder, changed = to+rest, true
		}
	}
	return changed
}

// Check returns what is wrong with the filters, in words for their user.
func (s Set) Check() error {
	if len(s) > MaxRules {
		return covey.Errorf(covey.Limit, "%w", covey.Boundf("there are at most %d filters", MaxRules))
	}
	for i := range s {
		r := &s[i]
		switch {
		case len(r.When) == 0:
			return covey.Errorf(covey.Invalid, "%w", covey.Boundf("a filter needs a text to look for"))
		case len(r.When) > MaxConditions:
			return covey.Errorf(covey.Limit, "%w", covey.Boundf("a filter has at most %d conditions", MaxConditions))
		case len(r.Folder) > maxFolder:
			return covey.Errorf(covey.Limit, "%w", covey.Boundf("the name of the folder is too long"))
		}
		for _, c := range r.When {
			switch {
			case c.Part >= lastPart:
				return covey.Errorf(covey.Invalid, "a condition about part %d", c.Part)
			case strings.TrimSpace(c.Text) == "":
				return covey.Errorf(covey.Invalid, "%w", covey.Boundf("a filter needs a text to look for"))
			case len(c.Text) > MaxText:
				return covey.Errorf(covey.TooBig, "%w", tooLong("the text to look for", MaxText))
			}
		}
	}
	return nil
}

const setVersion = 1

// Bits of a stored Rule.
const (
	bitOff = 1 << iota
	bitAny
	bitStar
	bitRead
	bitGoOn
	ruleBits = iota
)

// Encode returns the value of the record: an octet version; the count of rules, and of each an
// octet of bits, the string folder, and the count of conditions; of each of these an octet, the
// part and 128 for Is, and the string text. The error says what is wrong with the filters.
func (s Set) Encode() ([]byte, error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	b := wire.AppendUint([]byte{setVersion}, uint64(len(s)))
	for i := range s {
		r := &s[i]
		bits := byte(0)
		for bit, on := range [ruleBits]bool{r.Off, r.Any, r.Star, r.Read, r.GoOn} {
			if on {
				bits |= 1 << bit
			}
		}
		b = wire.AppendBytes(append(b, bits), r.Folder)
		b = wire.AppendUint(b, uint64(len(r.When)))
		for _, c := range r.When {
			part := byte(c.Part)
			if c.Is {
				part |= 0x80
			}
			b = wire.AppendBytes(append(b, part), c.Text)
		}
	}
	if len(b) > maxSet {
		return nil, covey.Errorf(covey.TooBig, "%w", covey.Boundf("the filters are too long, all together"))
	}
	return b, nil
}

// Decode reads what Encode wrote. What breaks the form or a limit is covey.Corrupt.
func Decode(b []byte) (Set, error) {
	r := wire.NewReader(b)
	if r.Byte() != setVersion {
		r.Fail("unknown version of filters")
	}
	n := r.Count(3)
	if n > MaxRules {
		r.Fail("too many filters")
		n = 0
	}
	s := make(Set, n)
	for i := range s {
		bits := r.Byte()
		if bits >= 1<<ruleBits {
			r.Fail("bits of a filter")
		}
		s[i] = Rule{
			Off: bits&bitOff != 0, Any: bits&bitAny != 0, Star: bits&bitStar != 0, Read: bits&bitRead != 0, GoOn: bits&bitGoOn != 0,
			Folder: r.String(),
		}
		conditions := r.Count(2)
		if conditions > MaxConditions {
			r.Fail("too many conditions")
			break
		}
		for range conditions {
			part := r.Byte()
			s[i].When = append(s[i].When, Condition{Part: Part(part &^ 0x80), Is: part&0x80 != 0, Text: r.String()})
		}
	}
	if err := r.End(); err != nil {
		return nil, err
	}
	if err := s.Check(); err != nil {
		return nil, covey.Errorf(covey.Corrupt, "stored filters: %v", err)
	}
	return s, nil
}
