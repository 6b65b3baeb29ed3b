package vcard

import (
	"bufio"
	"cmp"
	"io"
	"slices"
	"strings"
)

// Read calls yield for each vCard in r, and stops if yield returns an error. It accepts a card that
// lacks its BEGIN or END line. It returns only errors from r and yield; input without any card is
// not an error.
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
	return c.err
}

// textProperties lists the properties that builder.set keeps.
var textProperties = []string{"FN", "N", "ORG", "NICKNAME", "EMAIL", "TEL", "NOTE"}

// A cardReader groups properties into cards. When a card begins inside another one, either the
// outer one lacks its END, or it embeds the inner one. What follows the inner card decides.
type cardReader struct {
	yield func(Card) error
	err   error // the first error from yield

	open     *builder // the card that receives properties
	unclosed *builder // the card that was still open when the next one began
	closed   *builder // that next card, after its END

	afterAgent bool // the last property was AGENT, whose value is a card in version 2.1
	inAgent    bool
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
			c.err = c.yield(card)
		}
		*b = nil
	}
}

// A builder collects the fields of a contact from a vCard or a CSV row.
type builder struct {
	displayName, fullName, company, nickname string
	addresses, phones                        rankedList
	note, version                            string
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
	case "NICKNAME":
		b.nickname = cmp.Or(b.nickname, text)
	case "EMAIL":
		b.addresses.add(withoutScheme(text, "mailto:"), p.rank)
	case "TEL":
		b.phones.add(withoutScheme(text, "tel:"), p.rank)
	case "NOTE":
		b.addNote(strings.TrimSpace(p.value))
	}
}

func (b *builder) addNote(text string) {
	if text != "" && len(b.note) < maxLine {
		b.note = strings.TrimPrefix(b.note+"\n"+text, "\n")
	}
}

func (b *builder) card() Card {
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
