// Package rules defines users' mail filters and vacation replies (RFC 3834). Simple filters and the
// scripts of package sieve both take an Input and return Actions.
//
// The package is pure: it has no clock or state, and reads only the message that it is given.
// Package delivery/filter applies it to new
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
	LeavingKey  = "leaving" // a Vacation that an administrator has written for a disabled account; since directory.LevelPeople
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

	Delete  bool          // move to Trash; takes precedence over Folder
	Forward covey.Address // where to send a copy; zero means nowhere
}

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

// Apply is like Run for a message of which only the envelope and heading are known. It reports only
// the folder and flags. If a condition needs the full header, the outcome is empty.
func (s Set) Apply(m Mail) Outcome {
	a, err := s.Run(&Input{Message: &Message{Summary: &message.Summary{Header: *m.Header}, Heading: m.Heading}})
	if err != nil {
		return Outcome{}
	}
	out := Outcome{Flags: a.Deliveries[0].Flags.System, Rules: a.Matched}
	if folder := a.Deliveries[0].Folder; folder != Inbox {
		out.Folder = folder
	}
	return out
}

// Run runs the filters on a message. The result has exactly one delivery. If several matching rules
// name a folder, the first wins. Run fails only if the message cannot be read.
func (s Set) Run(in *Input) (Actions, error) {
	var a Actions
	var d Delivery
	for i := range s {
		r := &s[i]
		if r.Off {
			continue
		}
		if matched, err := r.matches(in); err != nil {
			return Actions{}, err
		} else if !matched {
			continue
		}
		a.Matched++
		if r.Delete {
			d.Folder = cmp.Or(d.Folder, Trash)
		}
		d.Folder = cmp.Or(d.Folder, r.Folder)
		if r.Star {
			d.Flags.System |= covey.Flagged
		}
		if r.Read {
			d.Flags.System |= covey.Seen
		}
		if !r.Forward.IsZero() && !in.Spam {
			a.Redirect(r.Forward) // addresses beyond the limit are skipped
		}
		if !r.GoOn {
			break
		}
	}
	d.Folder = cmp.Or(d.Folder, Inbox)
	a.Deliveries = []Delivery{d}
	return a, nil
}

func (r *Rule) matches(in *Input) (bool, error) {
	for i := range r.When {
		if matched, err := r.When[i].matches(in); err != nil || matched == r.Any {
			return matched, err
		}
	}
	return !r.Any && len(r.When) > 0, nil
}

// Extended reports whether the filters use a condition or action that nodes below
// directory.LevelTeam cannot decode.
func (s Set) Extended() bool {
	return s.UsesBodyOrNot() || slices.ContainsFunc(s, func(r Rule) bool {
		return r.Delete || !r.Forward.IsZero() || slices.ContainsFunc(r.When, func(c Condition) bool { return c.Part > Subject })
	})
}

// UsesBodyOrNot reports whether the filters have a condition that nodes below directory.LevelPeople
// cannot decode.
func (s Set) UsesBodyOrNot() bool {
	return slices.ContainsFunc(s, func(r Rule) bool {
		return slices.ContainsFunc(r.When, func(c Condition) bool { return c.Part == Body || c.Not })
	})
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
		case !r.Forward.IsZero() && !isAddress(r.Forward):
			return covey.Errorf(covey.Invalid, "%w", covey.Boundf("enter a valid address to forward to"))
		}
		for _, c := range r.When {
			if err := c.check(); err != nil {
				return err
			}
		}
	}
	return nil
}

func isAddress(a covey.Address) bool {
	parsed, err := covey.ParseAddress(a.String())
	return err == nil && parsed == a
}

// Versions of the encoding. Filters use the lowest that can represent them.
const (
	setVersion      = 1
	extendedVersion = 2 // see Extended
	bodyVersion     = 3 // see UsesBodyOrNot
)

// Bits in the byte that holds a condition's Part.
const (
	bitIs  = 0x80
	bitNot = 0x40
)

func (s Set) version() byte {
	switch {
	case s.UsesBodyOrNot():
		return bodyVersion
	case s.Extended():
		return extendedVersion
	}
	return setVersion
}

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
//   - for each condition: a byte with the Part (plus 128 for Is, and from version 3 on 64 for Not) and the text
//   - from version 2 on, after each rule's conditions: Delete, and the Forward address or ""
func (s Set) Encode() ([]byte, error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	version := s.version()
	b := wire.AppendUint([]byte{version}, uint64(len(s)))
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
				part |= bitIs
			}
			if c.Not {
				part |= bitNot
			}
			b = wire.AppendBytes(append(b, part), c.Text)
		}
		if version >= extendedVersion {
			b = wire.AppendBytes(wire.AppendBool(b, r.Delete), r.Forward.String())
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
	version := r.Byte()
	if version < setVersion || version > bodyVersion {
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
			s[i].When = append(s[i].When, Condition{Part: Part(part &^ (bitIs | bitNot)), Is: part&bitIs != 0, Not: part&bitNot != 0, Text: r.String()})
		}
		if version >= extendedVersion {
			s[i].Delete = r.Bool()
			if to := r.String(); to != "" {
				var err error
				if s[i].Forward, err = covey.ParseAddress(to); err != nil {
					r.Fail("invalid forwarding address")
				}
			}
		}
	}
	if version < bodyVersion && s.UsesBodyOrNot() {
		r.Fail("unknown condition for this filters version")
	}
	if err := r.End(); err != nil {
		return nil, err
	}
	if err := s.Check(); err != nil {
		return nil, covey.Errorf(covey.Corrupt, "stored filters: %v", err)
	}
	return s, nil
}
