package vcard

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/calendar/csvlayout"
	"github.com/covey-mail/covey/internal/calendar/vcard"
)

func readCSV(file *vcard.File, report *Report, yield func(Card) error) (err error) {
	var t table
	report.AssumedCharset, err = file.Rows(func(layout *csvlayout.Layout, row []string) error {
		if !layout.HasEmail() { // callers of this package store only contacts that have an address
			return vcard.ErrUnknownFormat
		}
		t.layout = layout
		return yield(t.card(row))
	})
	report.OmittedColumns = strings.Join(t.omittedNames(), "\n")
	if format, ok := errors.AsType[vcard.FormatError](err); ok {
		return FormatError(format)
	}
	return err
}

// A table converts CSV rows to cards, and records the columns whose values it leaves out.
type table struct {
	layout  *csvlayout.Layout
	omitted [vcard.MaxColumns]bool
}

func (t *table) card(row []string) Card {
	var b builder
	var names csvlayout.NameParts
	var rest []int // columns that are omitted unless their value ends up in the name
	rank := vcard.Unranked
	for i, value := range row {
		switch kind := t.layout.Kind(i); {
		case kind == csvlayout.EmailLabel:
			rank = vcard.Unranked
			if strings.HasPrefix(value, "*") {
				rank = 1
			}
		case value == "", kind == csvlayout.PhoneLabel:
		case kind == csvlayout.Email:
			b.addAddresses(value, rank)
		case kind == csvlayout.Unknown && csvlayout.IsAddress(value):
			b.addAddresses(value, vcard.Unranked+1)
		case kind == csvlayout.EmailDisplay:
			if at := strings.LastIndexByte(value, '('); at >= 0 && len(b.addresses) == 0 && strings.Contains(value[at:], "@") {
				b.addresses.add(strings.Trim(value[at:], "() "), vcard.Unranked)
			}
		case kind == csvlayout.Phone, kind == csvlayout.Fax:
			numbers := &b.phones
			if t.labeledFax(row, i) {
				numbers = &b.faxes
			}
			for phone := range strings.SplitSeq(value, csvlayout.Separator) {
				numbers.add(strings.TrimSpace(phone), vcard.Unranked)
			}
		case kind == csvlayout.Note:
			b.addNote(value)
		case kind >= csvlayout.Prefix && kind <= csvlayout.Company:
			names[kind] = cmp.Or(names[kind], value)
			rest = append(rest, i)
		case !t.omitted[i]:
			t.omitted[i] = !csvlayout.IsPlaceholder(value)
		}
	}
	b.fullName = names.FullName()
	b.displayName = names[csvlayout.DisplayName]
	b.company = names[csvlayout.Company]
	b.nickname = names[csvlayout.Nickname]
	card := b.card()
	name := singleSpaced(card.Name)
	for _, i := range rest {
		if !t.omitted[i] && !slices.Contains(card.Addresses, row[i]) {
			t.omitted[i] = !strings.Contains(name, singleSpaced(row[i]))
		}
	}
	return card
}

func (t *table) labeledFax(row []string, i int) bool {
	if t.layout.Kind(i) == csvlayout.Fax {
		return true
	}
	return i > 0 && t.layout.Kind(i-1) == csvlayout.PhoneLabel && csvlayout.IsFax(row[i-1])
}

func (t *table) omittedNames() (names []string) {
	for i, omitted := range t.omitted {
		if omitted {
			names = append(names, t.layout.Name(i))
		}
	}
	return names
}

func (b *builder) addAddresses(field string, rank int) {
	for address := range strings.SplitSeq(field, csvlayout.Separator) {
		if !strings.HasPrefix(strings.ToLower(address), "/o=") { // skip Exchange's internal X.500 addresses
			b.addresses.add(vcard.WithoutScheme(strings.TrimSpace(address), "mailto:"), rank)
		}
	}
}

func singleSpaced(s string) string { return strings.Join(strings.Fields(s), " ") }
