// Package rules defines users' mail filters and vacation replies (RFC 3834).
//
// The package is pure: it has no I/O, clock or state. Package delivery/filter applies it to new
// mail on the node that leads the user's shard (see DESIGN.md). Package webmail edits the settings
// and applies filters to existing mail.
//
// The settings are stored in account records, as a version byte followed by fields in the encoding
// of package wire. See Set.Encode and Vacation.Encode.
//
// A user can have 100 filters with 10 conditions each, 200 bytes of text per condition, and 16,000
// bytes in total. A vacation reply can be 10,000 bytes long.
package rules

import (
	"cmp"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/wire"
)

// Keys of the account records.
const (
	FiltersKey  = "filters"
	VacationKey = "vacation"
)

// Limits on filters. Lengths are in bytes.
const (
	MaxRules      = 100
	MaxConditions = 10 // per rule
	MaxText       = 200
	maxFolder     = 1000
	maxSet        = 16_000 // size of an encoded Set; a record holds 16 KiB
)

// A Set is a user's filters, in the order in which they run.
type Set []Rule

// A Rule is a filter: conditions, and actions for the messages that match.
type Rule struct {
	Off  bool        // the rule is disabled
	Any  bool        // match any condition rather than all
	When []Condition // 1 to 10 conditions

	Folder string // full name of the destination folder; empty means do not move
	Star   bool
	Read   bool // mark as read
	GoOn   bool // continue with later rules after a match
}

// A Condition tests one part of a message. It ignores differences in case, spacing and Unicode
// normalization.
type Condition struct {
	Part Part
	Is   bool // the part must equal Text rather than contain it
	Text string
}

// A Part selects what a condition tests. The values are saved in filters and must not change.
type Part uint8

const (
	From    Part = iota // each author's name, address, or "name <address>"
	To                  // like From, for each recipient in To and Cc
	List                // the mailing list's name or ID
	Subject             // the decoded subject
	lastPart
)

// An Outcome is the combined effect of filters on a message.
type Outcome struct {
	Folder string // destination folder; empty means do not move
	Flags  covey.SystemFlags
	Rules  int // number of rules that matched
}

// A Mail holds the header data that filters test.
type Mail struct {
	Header  *message.Envelope
	Heading *message.Heading
}

// Apply runs the filters on a message. If several matching rules name a folder, the first wins.
func (s Set) Apply(m Mail) (out Outcome) {
	p := parts{mail: m}
	for i := range s {
		r := &s[i]
		if r.Off || !r.matches(&p) {
			continue
		}
		out.Rules++
		out.Folder = cmp.Or(out.Folder, r.Folder)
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

func (r *Rule) matches(p *parts) bool {
	for i := range r.When {
		if matched := r.When[i].matches(p); matched == r.Any {
			return matched
		}
	}
	return !r.Any && len(r.When) > 0
}

func (c *Condition) matches(p *parts) bool {
	n, err := message.NewNeedle(strings.TrimSpace(c.Text))
	if err != nil || n.Folded() == "" || c.Part >= lastPart {
		return false // Check rejects such a condition
	}
	text := n.Folded()
	return slices.ContainsFunc(p.normalized(c.Part), func(s string) bool { return s == text || !c.Is && strings.Contains(s, text) })
}

// parts caches the normalized texts of a message by Part. They are computed on first use, because a
// text can be 4 KiB long and there can be 1,000 conditions.
type parts struct {
	mail   Mail
	cached [lastPart]bool
	text   [lastPart][]string
}

func (p *parts) normalized(part Part) []string {
	if p.cached[part] {
		return p.text[part]
	}
	p.cached[part] = true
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

// Refile updates the filters' destination folders after a folder and its subfolders have been
// renamed. It reports whether any filter changed.
func (s Set) Refile(from, to string) (changed bool) {
	for i := range s {
		rest, ok := strings.CutPrefix(s[i].Folder, from)
		if ok && from != "" && from != to && (rest == "" || rest[0] == '/') {
			s[i].Folder, changed = to+rest, true
		}
	}
	return changed
}

// Check validates the filters. The error text can be shown to the user.
func (s Set) Check() error {
	if len(s) > MaxRules {
		return covey.Errorf(covey.Limit, "%w", covey.Boundf("you can have at most %d filters", MaxRules))
	}
	for i := range s {
		r := &s[i]
		switch {
		case len(r.When) == 0:
			return covey.Errorf(covey.Invalid, "%w", covey.Boundf("enter the text that the filter should match"))
		case len(r.When) > MaxConditions:
			return covey.Errorf(covey.Limit, "%w", covey.Boundf("a filter can have at most %d conditions", MaxConditions))
		case len(r.Folder) > maxFolder:
			return covey.Errorf(covey.Limit, "%w", covey.Boundf("the folder name is too long"))
		}
		for _, c := range r.When {
			switch {
			case c.Part >= lastPart:
				return covey.Errorf(covey.Invalid, "unknown message part %d in condition", c.Part)
			case strings.TrimSpace(c.Text) == "":
				return covey.Errorf(covey.Invalid, "%w", covey.Boundf("enter the text that the filter should match"))
			case len(c.Text) > MaxText:
				return covey.Errorf(covey.TooBig, "%w", tooLong("the text to match", MaxText))
			}
		}
	}
	return nil
}

const setVersion = 1

const (
	bitOff = 1 << iota
	bitAny
	bitStar
	bitRead
	bitContinue
	ruleBits = iota
)

// Encode validates the filters and returns the record value, which consists of:
//   - a version byte and the number of rules
//   - for each rule: a flags byte, the folder, the number of conditions and the conditions
//   - for each condition: a byte with the Part (plus 128 for an exact match) and the text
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
		return nil, covey.Errorf(covey.TooBig, "%w", covey.Boundf("your filters exceed the total size limit"))
	}
	return b, nil
}

// Decode is the inverse of Encode. It returns covey.Corrupt for data that is malformed or exceeds a
// limit.
func Decode(b []byte) (Set, error) {
	r := wire.NewReader(b)
	if r.Byte() != setVersion {
		r.Fail("unknown filters version")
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
			r.Fail("unknown filter flags")
		}
		s[i] = Rule{
			Off: bits&bitOff != 0, Any: bits&bitAny != 0, Star: bits&bitStar != 0, Read: bits&bitRead != 0, GoOn: bits&bitContinue != 0,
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
