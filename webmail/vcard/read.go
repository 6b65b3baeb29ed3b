package vcard

import (
	"bufio"
	"cmp"
	"encoding/base64"
	"io"
	"mime/quotedprintable"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/csvlayout"
)

// Read calls yield for each vCard in r, and stops if yield returns an error. It accepts a card that
// lacks its BEGIN or END line. It returns only errors from r or yield; having no cards is not one.
func Read(r io.Reader, yield func(Card) error) error {
	return readCards(r, new(Report), yield)
}

func readCards(r io.Reader, report *Report, yield func(Card) error) error {
	lines := lineReader{r: bufio.NewReader(r)}
	c := cardReader{yield: yield}
	for c.err == nil {
		text, err := lines.next()
		if err == io.EOF {
			c.emit(&c.unclosed, &c.closed, &c.open)
			break
		}
		if err != nil {
			return err
		}
		if p := parse(text); p.name != "" {
			c.add(p)
			report.AssumedCharset = report.AssumedCharset || p.assumed && slices.Contains(textProperties, p.name)
		}
	}
	report.OmittedProperties = strings.Join(c.omitted, "\n")
	return c.err
}

// textProperties lists the properties that builder.set keeps.
var textProperties = []string{"FN", "N", "ORG", "NICKNAME", "EMAIL", "TEL", "NOTE"}

// A cardReader groups properties into cards. If a card begins inside another, the outer card either
// lacks its END or embeds the inner one. The line after the inner card shows which is the case.
type cardReader struct {
	yield      func(Card) error
	err        error    // the first error from yield
	open       *builder // the card that receives properties
	unclosed   *builder // the card that was still open when the next one began
	closed     *builder // the inner card, once its END has been read
	afterAgent bool     // the last property was AGENT, whose value is a card in version 2.1
	inAgent    bool
	omitted    omissions
}

func (c *cardReader) add(p property) {
	afterAgent := c.afterAgent
	c.afterAgent = p.name == "AGENT" && strings.TrimSpace(p.value) == ""
	switch {
	case c.inAgent:
		c.inAgent = !p.is("END")
		return
	case p.is("BEGIN") && afterAgent:
		c.inAgent = true
		return
	case p.is("BEGIN"):
		c.emit(&c.unclosed, &c.closed)
		c.unclosed, c.open = c.open, new(builder)
		return
	case c.closed != nil: // the outer card continues
		if len(c.closed.addresses) > 0 {
			c.emit(&c.closed)
		}
		c.open, c.unclosed, c.closed = c.unclosed, nil, nil
	case c.open == nil && slices.Contains([]string{"VERSION", "FN", "N", "EMAIL"}, p.name):
		c.open = new(builder)
	}
	switch {
	case c.open == nil:
	case !p.is("END"):
		c.open.set(p)
	case c.unclosed != nil:
		c.closed, c.open = c.open, nil
	default:
		c.emit(&c.open)
	}
}

// emit yields the cards that are not nil, and sets them to nil.
func (c *cardReader) emit(cards ...**builder) {
	for _, b := range cards {
		if *b != nil && c.err == nil {
			card := (*b).card()
			card.Note = strings.TrimSpace(unescape(card.Note, (*b).version)) // in 2.1, VERSION may follow NOTE
			c.omitted.addCard(*b, card.Name)
			c.err = c.yield(card)
		}
		*b = nil
	}
}

// A builder collects the fields of a contact from a vCard or a CSV row.
type builder struct {
	displayName, fullName, company, nickname string
	addresses, phones, faxes                 rankedList
	note, version                            string
	omitted                                  omissions
}

func (b *builder) set(p property) {
	text := strings.TrimSpace(unescape(p.value, b.version))
	switch p.name {
	case "VERSION":
		b.version = text
	case "FN":
		b.displayName = cmp.Or(b.displayName, text)
	case "N":
		b.fullName = cmp.Or(b.fullName, p.fullName(b.version))
	case "ORG":
		b.company = cmp.Or(b.company, strings.TrimSpace(unescape(split(p.value)[0], b.version)))
		b.omitted.add(p.name, strings.Join(split(p.value)[1:], "")) // departments
	case "NICKNAME":
		b.nickname = cmp.Or(b.nickname, text)
	case "EMAIL":
		b.addresses.add(withoutScheme(text, "mailto:"), p.rank)
	case "TEL":
		b.phones.add(withoutScheme(text, "tel:"), p.rank)
	case "FAX":
		b.faxes.add(withoutScheme(text, "tel:"), p.rank)
	case "NOTE":
		b.addNote(strings.TrimSpace(p.value))
	default:
		b.omitted.add(p.name, text)
	}
}

func (b *builder) addNote(text string) {
	if text != "" && len(b.note) < maxLine {
		b.note = strings.TrimPrefix(b.note+"\n"+text, "\n")
	}
}

func (b *builder) card() Card {
	for _, fax := range b.faxes.sorted() {
		b.addNote("Fax: " + fax) // phone numbers have no labels
	}
	c := Card{Addresses: b.addresses.sorted(), Phones: b.phones.sorted(), Note: b.note}
	c.Name = cmp.Or(b.displayName, b.fullName, b.company, b.nickname)
	if slices.Contains(c.Addresses, c.Name) { // exporters use the address when there is no name
		c.Name = cmp.Or(b.fullName, b.company, b.nickname, c.Name)
	}
	return c
}

// A rankedList holds distinct values with their preference.
type rankedList []rankedValue

type rankedValue struct {
	value string
	rank  int
}

// maxValue bounds an address or a phone number. It is far above any real one.
const maxValue = 1 << 10

func (l *rankedList) add(value string, rank int) {
	value = strings.Clone(value[:min(len(value), maxValue)])
	if i := slices.IndexFunc(*l, func(v rankedValue) bool { return v.value == value }); i >= 0 {
		(*l)[i].rank = min((*l)[i].rank, rank)
	} else if value != "" && len(*l) < maxList {
		*l = append(*l, rankedValue{value, rank})
	}
}

func (l rankedList) sorted() (values []string) {
	slices.SortStableFunc(l, func(a, b rankedValue) int { return a.rank - b.rank })
	for _, v := range l {
		values = append(values, v.value)
	}
	return values
}

func withoutScheme(s, scheme string) string {
	if len(s) >= len(scheme) && strings.EqualFold(s[:len(scheme)], scheme) {
		return s[len(scheme):]
	}
	return s
}

// A property is one line of a card.
type property struct {
	name    string // in uppercase; "FAX" for a TEL that is only a fax number
	value   string // as UTF-8, still with its escapes
	rank    int    // preference among properties with this name; 1 is the highest
	assumed bool   // see Report.AssumedCharset
}

// unranked is the rank of a property that is not marked as preferred (RFC 6350 section 5.3).
const unranked = 101

// parse parses a line into its name, parameters and value. It ignores a group prefix.
func parse(line string) property {
	quoted, end := false, -1
	for i := 0; i < len(line) && end < 0; i++ {
		switch {
		case line[i] == '"':
			quoted = !quoted
		case line[i] == ':' && !quoted:
			end = i
		}
	}
	if end < 0 {
		return property{}
	}
	head, value := strings.ToUpper(line[:end]), line[end+1:]
	name, params, _ := strings.Cut(head, ";")
	p := property{name: strings.TrimSpace(name[strings.LastIndexByte(name, '.')+1:]), rank: unranked}
	set := ""
	for param := range strings.FieldsFuncSeq(strings.ReplaceAll(params, `"`, ""), func(r rune) bool { return r == ';' || r == ',' }) {
		switch key, arg, _ := strings.Cut(strings.TrimSpace(param), "="); {
		case key == "CHARSET": // version 2.1
			set = arg
		case key == "PREF", key == "TYPE" && arg == "PREF": // PREF=1 in 4.0, TYPE=PREF in 3.0, PREF in 2.1
			n, _ := strconv.Atoi(arg)
			p.rank = min(p.rank, max(n, 1))
		case key == "QUOTED-PRINTABLE", arg == "QUOTED-PRINTABLE":
			if b, err := io.ReadAll(quotedprintable.NewReader(strings.NewReader(value))); err == nil {
				value = string(b)
			}
		case key == "ENCODING" && (arg == "B" || arg == "BASE64") && p.name != "PHOTO":
			b, _ := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(value), ""))
			value = cmp.Or(string(b), value)
		}
	}
	if p.name == "TEL" && csvlayout.IsFax(params) {
		p.name = "FAX"
	}
	p.value = charset.Text(value, set)
	p.assumed = !utf8.ValidString(value) && len(line) < maxLine && charset.NewDecoder(set) == nil // truncation may split a character
	return p
}

// The is method reports whether p is BEGIN:VCARD or END:VCARD, for a name of "BEGIN" or "END".
func (p property) is(name string) bool {
	return p.name == name && strings.EqualFold(strings.TrimSpace(p.value), "VCARD")
}

// fullName formats an N property, whose components are family name, given name, additional names,
// prefix and suffix.
func (p property) fullName(version string) string {
	var parts [5]string
	for i, part := range split(p.value) {
		if i < len(parts) {
			parts[i] = strings.TrimSpace(unescape(part, version))
		}
	}
	return strings.Join(strings.Fields(strings.Join([]string{parts[3], parts[1], parts[2], parts[0], parts[4]}, " ")), " ")
}

// split splits a value at its unescaped semicolons.
func split(s string) (parts []string) {
	from := 0
	for i := 0; i < len(s); i++ {
		switch s[i] {
		case '\\':
			i++
		case ';':
			parts, from = append(parts, s[from:i]), i+1
		}
	}
	return append(parts, s[from:])
}
