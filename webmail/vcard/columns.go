package vcard

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey/internal/csvlayout"
	"github.com/covey-mail/covey/internal/textclean"
)

// googleSeparator separates multiple values in one field.
const googleSeparator = ":::"

// A table converts CSV rows to cards, and records the columns whose values it leaves out.
type table struct {
	layout  *csvlayout.Layout
	omitted [maxColumns]bool
}

func (t *table) card(row []string) Card {
	var b builder
	var names nameParts
	var rest []int // columns that are omitted unless their value ends up in the name
	rank := unranked
	for i, value := range row {
		switch kind := t.layout.Kind(i); {
		case kind == csvlayout.EmailLabel:
			rank = unranked
			if strings.HasPrefix(value, "*") {
				rank = 1
			}
		case value == "", kind == csvlayout.PhoneLabel:
		case kind == csvlayout.Email:
			b.addAddresses(value, rank)
		case kind == csvlayout.Unknown && csvlayout.IsAddress(value):
			b.addAddresses(value, unranked+1)
		case kind == csvlayout.EmailDisplay:
			if at := strings.LastIndexByte(value, '('); at >= 0 && len(b.addresses) == 0 && strings.Contains(value[at:], "@") {
				b.addresses.add(strings.Trim(value[at:], "() "), unranked)
			}
		case kind == csvlayout.Phone, kind == csvlayout.Fax:
			numbers := &b.phones
			if t.labeledFax(row, i) {
				numbers = &b.faxes
			}
			for phone := range strings.SplitSeq(value, googleSeparator) {
				numbers.add(strings.TrimSpace(phone), unranked)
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
	b.fullName = names.fullName()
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
		if !omitted {
			continue
		}
		name := ""
		if i < len(t.layout.Header) {
			name = textclean.Line(t.layout.Header[i], maxFieldName)
		}
		names = append(names, cmp.Or(name, "#"+strconv.Itoa(i+1)))
	}
	return names
}

func (b *builder) addAddresses(field string, rank int) {
	for address := range strings.SplitSeq(field, googleSeparator) {
		if !strings.HasPrefix(strings.ToLower(address), "/o=") { // skip Exchange's internal X.500 addresses
			b.addresses.add(withoutScheme(strings.TrimSpace(address), "mailto:"), rank)
		}
	}
}

// nameParts holds a row's first value for each kind of column that can supply the name.
type nameParts [csvlayout.Company + 1]string

// familyFirst matches names in the scripts that put the family name first.
var familyFirst = regexp.MustCompile(`^[\p{Han}\p{Hangul}][\p{Han}\p{Hangul}\p{Hiragana}\p{Katakana}ー]*$`)

func (n nameParts) fullName() string {
	given, family := n[csvlayout.Given], n[csvlayout.Family]
	from := csvlayout.Prefix
	switch {
	case strings.HasPrefix(family, given+" "): // "Name" was the whole name after all
		from = csvlayout.Family
	case familyFirst.MatchString(family + given):
		n[csvlayout.Given], n[csvlayout.Family] = family, given
	}
	return singleSpaced(strings.Join(n[from:csvlayout.Suffix+1], " "))
}

func singleSpaced(s string) string { return strings.Join(strings.Fields(s), " ") }
