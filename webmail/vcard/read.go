package vcard

import (
	"cmp"
	"io"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/calendar/vcard"
)

// Read calls yield for each vCard in r, and stops if yield returns an error. It accepts a card that
// lacks its BEGIN or END line. It returns only errors from r or yield; having no cards is not one.
func Read(r io.Reader, yield func(Card) error) error {
	return readCards(r, new(Report), yield)
}

func readCards(r io.Reader, report *Report, yield func(Card) error) error {
	var omitted omissions
	_, err := vcard.Scan(r, maxLine, (*builder).set, func(b *builder, end vcard.Ending) error {
		report.AssumedCharset = report.AssumedCharset || b.assumed
		if end == vcard.Embedded && len(b.addresses) == 0 {
			return nil
		}
		card := b.card()
		card.Note = strings.TrimSpace(vcard.Unescape(card.Note, b.version)) // in 2.1, VERSION may follow NOTE
		omitted.addCard(b, card.Name)
		return yield(card)
	})
	report.OmittedProperties = strings.Join(omitted, "\n")
	return err
}

// textProperties lists the properties that builder.set keeps.
var textProperties = []string{"FN", "N", "ORG", "NICKNAME", "EMAIL", "TEL", "NOTE"}

// A builder collects the fields of a contact from a vCard or a CSV row.
type builder struct {
	displayName, fullName, company, nickname string
	addresses, phones, faxes                 rankedList
	note, version                            string
	omitted                                  omissions
	assumed                                  bool // see Report.AssumedCharset
}

func (b *builder) set(p vcard.Property) {
	if p.Name == "TEL" && p.IsFax() {
		p.Name = "FAX"
	}
	value, assumed := p.Decode()
	if assumed && !p.Truncated && slices.Contains(textProperties, p.Name) { // truncation may split a character
		b.assumed = true
	}
	text := strings.TrimSpace(vcard.Unescape(value, b.version))
	switch p.Name {
	case "VERSION":
		b.version = text
	case "FN":
		b.displayName = cmp.Or(b.displayName, text)
	case "N":
		b.fullName = cmp.Or(b.fullName, vcard.FullName(b.parts(value)))
	case "ORG":
		b.company = cmp.Or(b.company, b.parts(value)[0])
		b.omitted.add(p.Name, strings.Join(b.parts(value)[1:], "")) // departments
	case "NICKNAME":
		b.nickname = cmp.Or(b.nickname, text)
	case "EMAIL":
		b.addresses.add(vcard.WithoutScheme(text, "mailto:"), p.Rank())
	case "TEL":
		b.phones.add(vcard.WithoutScheme(text, "tel:"), p.Rank())
	case "FAX":
		b.faxes.add(vcard.WithoutScheme(text, "tel:"), p.Rank())
	case "NOTE":
		b.addNote(strings.TrimSpace(value))
	default:
		b.omitted.add(p.Name, text)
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

// parts returns the text of each part of a structured value.
func (b *builder) parts(value string) (parts []string) {
	for _, part := range vcard.SplitValue(value, ';') {
		parts = append(parts, strings.TrimSpace(vcard.Unescape(part, b.version)))
	}
	return parts
}
