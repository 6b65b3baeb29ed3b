// Package vcard parses, edits and encodes vCard 4.0 (RFC 6350) and 3.0 (RFC 2426), and reads 2.1.
//
// Parse is for stored cards: it keeps every byte or rejects the card. Split is for the address books
// that people export as vCard or CSV: it repairs what it can, and reports the rest.
//
// Limits: 4 MiB and 20,000 properties per card, and 64 KiB of parameters per property.
package vcard

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textclean"
)

// MaxSize is the size of the largest card, in bytes.
const MaxSize = 4 << 20

const (
	maxProperties = 20_000 // a group has one per member
	maxHead       = 64 << 10
	maxParts      = 1000

	beginLine = "BEGIN:VCARD"
	endLine   = "END:VCARD"
	bom       = "\ufeff"
)

// ErrSyntax matches every error of Parse and Describe. They have the kind covey.Invalid, and wrap a
// covey.Bound that names the cause.
var ErrSyntax = errors.New("invalid vCard")

func syntaxError(cause covey.Bound) error {
	return covey.Errorf(covey.Invalid, "%w: %w", ErrSyntax, cause)
}

// A Card is one vCard.
type Card struct {
	// Properties are the lines between BEGIN and END. Callers may add, remove and replace them.
	Properties []Property

	begin, end string // as written, with the empty lines around them
}

// New returns a card of version 3.0, which is the most widely supported. The UID may be empty.
func New(uid string) *Card {
	c := &Card{Properties: []Property{NewText("VERSION", "3.0")}}
	c.SetText("UID", uid)
	return c
}

// Parse parses exactly one card. It does not retain data.
func Parse(data []byte) (*Card, error) {
	if len(data) > MaxSize {
		return nil, syntaxError("the vCard is larger than 4 MiB")
	}
	text := string(data)
	if !utf8.ValidString(text) {
		return nil, syntaxError("the vCard is not in UTF-8")
	}
	if strings.ContainsFunc(text, isForbidden) {
		return nil, syntaxError("the vCard contains a control character")
	}
	p, rest := cutProperty(strings.TrimLeft(text, bom+"\r\n"))
	if !p.delimits("BEGIN") {
		return nil, syntaxError("the vCard does not start with BEGIN:VCARD")
	}
	c := &Card{begin: text[:len(text)-len(rest)]}
	for rest != "" {
		before := text[:len(text)-len(rest)]
		p, rest = cutProperty(rest)
		switch {
		case p.delimits("END") && rest == "":
			c.end = p.raw
			return c.checkVersion()
		case p.Name == "BEGIN", p.Name == "END":
			return nil, syntaxError("the data must be exactly one vCard")
		case !p.wellFormed():
			return nil, syntaxError(covey.Boundf("line %d of the vCard is malformed", strings.Count(before, "\n")+1))
		case len(c.Properties) == maxProperties:
			return nil, syntaxError("the vCard has too many lines")
		}
		c.Properties = append(c.Properties, p)
	}
	return nil, syntaxError("the vCard does not end with END:VCARD")
}

func (c *Card) checkVersion() (*Card, error) {
	version := c.Text("VERSION")
	if len(c.All("VERSION")) != 1 || !slices.Contains([]string{"2.1", "3.0", "4.0"}, version) {
		return nil, syntaxError("the vCard needs one VERSION, 3.0 or 4.0")
	}
	for i := range c.Properties {
		c.Properties[i].legacy = version == "2.1"
	}
	return c, nil
}

// isForbidden reports whether XML, and therefore a CardDAV report, cannot carry r.
func isForbidden(r rune) bool {
	return r < ' ' && r != '\t' && r != '\r' && r != '\n' || r == 0xfffe || r == 0xffff
}

func withoutForbidden(s string) string {
	return strings.Map(func(r rune) rune {
		if isForbidden(r) {
			return -1
		}
		return r
	}, s)
}

const nameCharacters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_."

func (p Property) wellFormed() bool {
	return p.Name != "" && strings.Trim(p.Group+p.Name, nameCharacters) == ""
}

// cutProperty parses the first line of text, with its continuations and the empty lines after it.
func cutProperty(text string) (p Property, rest string) {
	var unfolded strings.Builder
	line, rest := cutLine(text)
	printable := parseProperty(line).isPrintable()
	unfolded.WriteString(line)
	for rest != "" {
		next, after := cutLine(rest)
		more, ok := continuation(next)
		if printable && endsInSoftBreak(line, next) {
			more = "\n" + next // the quoted-printable decoder joins the lines
		} else if !ok {
			break
		}
		unfolded.WriteString(more)
		line, rest = next, after
	}
	p = parseProperty(unfolded.String())
	p.raw = text[:len(text)-len(rest)]
	return p, rest
}

func cutLine(text string) (line, rest string) {
	line, rest, _ = strings.Cut(text, "\n")
	return strings.TrimRight(line, "\r"), rest
}

// continuation returns what line adds to the line before it, unless it starts a property.
func continuation(line string) (more string, ok bool) {
	if line == "" {
		return "", true
	}
	return line[1:], line[0] == ' ' || line[0] == '\t'
}

// endsInSoftBreak reports whether a quoted-printable line continues in the next one. Phones also
// end a value with "=" if its text ends with a line break.
func endsInSoftBreak(line, next string) bool {
	return strings.HasSuffix(strings.TrimRight(line, " \t"), "=") && !isLine(next, endLine)
}

func isLine(line, want string) bool { return strings.EqualFold(strings.TrimSpace(line), want) }

// Encode returns the card. Lines that were parsed and not edited keep their bytes.
func (c *Card) Encode() []byte {
	var b strings.Builder
	b.WriteString(cmp.Or(c.begin, beginLine+"\r\n"))
	for _, p := range c.Properties {
		if p.raw != "" {
			b.WriteString(p.raw)
		} else {
			textclean.WriteFolded(&b, withoutForbidden(p.String()))
		}
	}
	b.WriteString(cmp.Or(c.end, endLine+"\r\n"))
	return []byte(b.String())
}

// All returns the properties with a name, which is in uppercase.
func (c *Card) All(name string) (list []Property) {
	for _, p := range c.Properties {
		if p.Name == name {
			list = append(list, p)
		}
	}
	return list
}

func (c *Card) index(name string) int {
	return slices.IndexFunc(c.Properties, func(p Property) bool { return p.Name == name })
}

// first returns the first property with a name, or an empty one.
func (c *Card) first(name string) Property {
	if i := c.index(name); i >= 0 {
		return c.Properties[i]
	}
	return Property{Name: name}
}

// Text returns the trimmed text of the first property with a name, or "".
func (c *Card) Text(name string) string { return strings.TrimSpace(c.first(name).Text()) }

// SetText changes or adds the first property with a name. An empty text removes it.
func (c *Card) SetText(name, text string) { c.set(c.first(name).WithValue(Escape(text))) }

func (c *Card) set(p Property) {
	switch i := c.index(p.Name); {
	case i >= 0 && p.Value == "":
		c.Properties = slices.Delete(c.Properties, i, i+1)
	case i >= 0:
		c.Properties[i] = p
	case p.Value != "":
		c.Properties = append(c.Properties, p)
	}
}
