package vcard

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/calendar/csvlayout"
)

// maxPostal limits the sets of columns for postal addresses, and the addresses in each.
const maxPostal = 10

// A table converts CSV rows to cards, and records the columns whose values it leaves out.
type table struct {
	layout  *csvlayout.Layout
	columns [MaxColumns]csvlayout.Column
	omitted [MaxColumns]bool
}

func (s *splitter) readCSV(file *File) (err error) {
	var t table
	s.report.AssumedCharset, err = file.Rows(func(layout *csvlayout.Layout, values []string) error {
		if t.layout == nil {
			t.layout = layout
			copy(t.columns[:], layout.Columns())
		}
		if strings.Trim(strings.Join(values, ""), "`-=_ ") == "" { // a rule, or the end of pasted text
			s.report.StrayLines++
			return nil
		}
		return s.finish(&draft{card: *t.card(values)}, Complete)
	})
	for i, omitted := range t.omitted {
		if omitted {
			s.report.OmittedColumns = append(s.report.OmittedColumns, t.layout.Name(i))
		}
	}
	return err
}

// A row collects the values of one contact.
type row struct {
	Fields
	names      csvlayout.NameParts
	details    details
	postalSets []string
	postal     map[string]*details // by csvlayout.Column.Set
	moreEmails []string            // from columns of unknown meaning
	websites   []Property
}

type details [csvlayout.OtherNumber]string

func (t *table) card(values []string) *Card {
	r := row{postal: make(map[string]*details)}
	for i, value := range values {
		if value != "" && (!t.addValue(&r, values, i) || len(value) >= maxField) {
			t.omitted[i] = true
		}
	}
	return r.card()
}

// addValue adds column i to r, and reports whether nothing of it was lost.
func (t *table) addValue(r *row, values []string, i int) bool {
	value, column := values[i], t.columns[i]
	switch kind := t.layout.Kind(i); {
	case kind == csvlayout.EmailLabel, kind == csvlayout.PhoneLabel:
	case kind == csvlayout.Email:
		return r.addEmails(t.label(values, i, csvlayout.EmailLabel), value)
	case kind == csvlayout.EmailDisplay:
		at := strings.LastIndexByte(value, '(')
		if at >= 0 && len(r.Emails) == 0 && strings.Contains(value[at:], "@") {
			return r.addEmails("", strings.Trim(value[at:], "() "))
		}
	case kind == csvlayout.Phone, kind == csvlayout.Fax, kind == csvlayout.Unknown && column.Detail == csvlayout.OtherNumber:
		label := canonicalLabel(strings.TrimLeft(t.label(values, i, csvlayout.PhoneLabel), "* "))
		for _, number := range multiple(value) {
			if len(r.Phones) == maxEntries {
				return false
			}
			r.Phones = append(r.Phones, Entry{Label: label, Value: number})
		}
	case kind == csvlayout.Note:
		appendLine(&r.Note, value)
	case kind >= csvlayout.Prefix && kind <= csvlayout.Company:
		return setOnce(&r.names[kind], value)
	case kind == csvlayout.Unknown && csvlayout.IsAddress(value):
		r.moreEmails = append(r.moreEmails, value)
	case column.Detail != csvlayout.City && csvlayout.IsPlaceholder(value): // Normal is also a town
	case kind != csvlayout.Unknown:
		return false
	case column.Detail == csvlayout.Birthday:
		date, ok := ParseBirthday(column.Date(value))
		if !ok || !setOnce(&r.Birthday, date) {
			appendLine(&r.Note, t.layout.Name(i)+": "+value)
		}
	default:
		return r.addDetail(column, value)
	}
	return true
}

// label returns the label of column i, which Google writes in the column before it.
func (t *table) label(values []string, i int, kind csvlayout.Kind) string {
	if i > 0 && t.layout.Kind(i-1) == kind && !csvlayout.IsPlaceholder(values[i-1]) {
		return values[i-1]
	}
	return t.columns[i].Label
}

func multiple(field string) []string {
	values := strings.Split(field, csvlayout.Separator)
	for i := range values {
		values[i] = strings.TrimSpace(values[i])
	}
	return values
}

func setOnce(to *string, value string) bool {
	*to = cmp.Or(*to, value)
	return *to == value
}

func appendLine(to *string, line string) { *to = strings.TrimSpace(*to + "\n" + line) }

func (r *row) addEmails(label, field string) bool {
	label, preferred := strings.CutPrefix(label, "*")
	at := len(r.Emails)
	if preferred {
		at = 0
	}
	for _, list := range multiple(field) {
		if strings.HasPrefix(strings.ToLower(list), "/o=") { // Exchange's internal X.500 address
			continue
		}
		name, addresses := splitAddresses(WithoutScheme(list, "mailto:"))
		r.Name = cmp.Or(r.Name, name)
		for _, address := range addresses {
			if len(r.Emails) == maxEntries {
				return false
			}
			if !r.hasEmail(address) {
				r.Emails = slices.Insert(r.Emails, at, Entry{Label: canonicalLabel(label), Value: address})
				at++
			}
		}
	}
	return true
}

func (r *row) addDetail(column csvlayout.Column, value string) bool {
	switch detail := column.Detail; {
	case detail == csvlayout.NoDetail:
		return false
	case detail <= csvlayout.AddressLabel:
		if r.postal[column.Set] == nil {
			if len(r.postalSets) == maxPostal {
				return false
			}
			r.postal[column.Set] = &details{csvlayout.AddressLabel: column.Label}
			r.postalSets = append(r.postalSets, column.Set)
		}
		appendLine(&r.postal[column.Set][detail], value)
		return len(multiple(r.postal[column.Set][detail])) <= maxPostal
	case detail == csvlayout.Groups:
		for _, name := range multiple(strings.ReplaceAll(value, ";", csvlayout.Separator)) {
			if !csvlayout.IsPlaceholder(name) {
				r.Categories = append(r.Categories, strings.TrimPrefix(name, "* "))
			}
		}
	case detail == csvlayout.Website:
		for _, url := range multiple(value) {
			r.websites = append(r.websites, Property{Name: "URL", Value: singleSpaced(url)})
		}
	default:
		return setOnce(&r.details[detail], value)
	}
	return true
}

// addPostal adds the addresses in one set of columns. Google joins those with the same label.
func (r *row) addPostal(d *details) {
	var lists [csvlayout.WholeAddress + 1][]string
	count := 0
	for i := range lists {
		lists[i] = multiple(d[i])
		count = max(count, len(lists[i]))
	}
	for n := range min(count, maxPostal) {
		var one details
		for i, list := range lists {
			if n < len(list) {
				one[i] = list[n]
			}
		}
		a := postalOf(one[csvlayout.POBox:])
		if a == (Postal{}) {
			a.Street = one[csvlayout.WholeAddress]
		}
		a.Label = canonicalLabel(d[csvlayout.AddressLabel])
		r.Postal = append(r.Postal, a)
	}
}

func (r *row) addBirthParts() {
	year, month, day := r.details[csvlayout.BirthYear], r.details[csvlayout.BirthMonth], r.details[csvlayout.BirthDay]
	if year+month+day == "" {
		return
	}
	text := fmt.Sprintf("%s-%02s-%02s", cmp.Or(year, "-"), month, day)
	if date, ok := ParseBirthday(text); !ok || !setOnce(&r.Birthday, date) {
		appendLine(&r.Note, "Birthday: "+text)
	}
}

func (r *row) card() *Card {
	for _, field := range r.moreEmails {
		r.addEmails("", field)
	}
	for _, set := range r.postalSets {
		r.addPostal(r.postal[set])
	}
	r.addBirthParts()
	n := r.names
	if r.hasEmail(n[csvlayout.DisplayName]) { // exporters use the address when there is no name
		n[csvlayout.DisplayName] = ""
	}
	r.Name = cmp.Or(n[csvlayout.DisplayName], n.FullName(), n[csvlayout.Company], n[csvlayout.Nickname], r.Name)
	r.Company = n[csvlayout.Company]
	r.Title = r.details[csvlayout.JobTitle]

	c := New("")
	c.Apply(r.Fields)
	if n.FullName() != "" {
		family := strings.TrimPrefix(n[csvlayout.Family], n[csvlayout.Given]+" ") // it may be the whole name
		parts := []string{family, n[csvlayout.Given], n[csvlayout.Middle], n[csvlayout.Prefix], n[csvlayout.Suffix]}
		c.set(Property{Name: "N", Value: joinValue(parts, ";")})
	}
	if department := r.details[csvlayout.Department]; department != "" {
		c.set(Property{Name: "ORG", Value: joinValue([]string{r.Company, department}, ";")})
	}
	c.SetText("NICKNAME", n[csvlayout.Nickname])
	c.Properties = append(c.Properties, r.websites...)
	return c
}
