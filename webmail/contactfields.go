package webmail

import (
	"cmp"
	"slices"
	"strings"

	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/calendar/vcard"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/textclean"
)

// A contactField connects inputs of the contact form to a part of a card. It is the unit in which
// changes from two devices are merged.
type contactField struct {
	title  i18n.Text
	inputs []string // the names of the inputs in one row
	label  string   // the name of the row's label menu, if the field can have several rows
	get    func(*vcard.Fields) []fieldRow
	set    func(*contactEdit, []fieldRow)
}

// A fieldRow is one value of a field, such as one postal address.
type fieldRow struct {
	Label string
	Text  [7]string // by input
}

var contactFields = []contactField{
	textField("name", i18n.Text("Name"), func(f *vcard.Fields) *string { return &f.Name }),
	textField("company", propertyLabels["ORG"], func(f *vcard.Fields) *string { return &f.Company }),
	textField("title", propertyLabels["TITLE"], func(f *vcard.Fields) *string { return &f.Title }),
	textField("note", i18n.Text("Notes"), func(f *vcard.Fields) *string { return &f.Note }),
	{
		title: i18n.Text("Email address"), inputs: []string{"addresses"}, label: "address_label",
		get: func(f *vcard.Fields) []fieldRow { return entryRows(f.Emails) },
		set: (*contactEdit).setEmails,
	},
	{
		title: i18n.Text("Phone"), inputs: []string{"phone"}, label: "phone_label",
		get: func(f *vcard.Fields) []fieldRow { return entryRows(f.Phones) },
		set: (*contactEdit).setPhones,
	},
	{
		title: propertyLabels["ADR"], inputs: []string{"street", "apartment", "pobox", "postcode", "city", "region", "country"}, label: "postal_label",
		get: postalRows,
		set: (*contactEdit).setPostal,
	},
	{
		title: propertyLabels["BDAY"], inputs: []string{"birthday"},
		get: func(f *vcard.Fields) []fieldRow { return textRows(f.Birthday) },
		set: (*contactEdit).setBirthday,
	},
	{
		title: propertyLabels["CATEGORIES"], inputs: []string{"groups"},
		get: func(f *vcard.Fields) []fieldRow { return textRows(strings.Join(f.Categories, "\n")) },
		set: (*contactEdit).setGroups,
	},
}

func textField(name string, title i18n.Text, value func(*vcard.Fields) *string) contactField {
	return contactField{
		title: title, inputs: []string{name},
		get: func(f *vcard.Fields) []fieldRow { return textRows(*value(f)) },
		set: func(e *contactEdit, rows []fieldRow) { *value(&e.Fields) = firstText(rows) },
	}
}

func textRows(text string) []fieldRow { return []fieldRow{{Text: [7]string{text}}} }

func firstText(rows []fieldRow) string {
	if len(rows) == 0 {
		return ""
	}
	return rows[0].Text[0]
}

func entryRows(entries []vcard.Entry) (rows []fieldRow) {
	for _, e := range entries {
		rows = append(rows, fieldRow{e.Label, [7]string{e.Value}})
	}
	return rows
}

func postalRows(f *vcard.Fields) (rows []fieldRow) {
	for _, a := range f.Postal {
		rows = append(rows, fieldRow{a.Label, [7]string{a.Street, a.Apartment, a.POBox, a.Code, a.City, a.Region, a.Country}})
	}
	return rows
}

func (e *contactEdit) setPostal(rows []fieldRow) {
	e.Postal = nil
	for _, row := range rows {
		t := row.Text
		e.Postal = append(e.Postal, vcard.Postal{Label: row.Label, Street: t[0], Apartment: t[1], POBox: t[2], Code: t[3], City: t[4], Region: t[5], Country: t[6]})
	}
}

func (e *contactEdit) setEmails(rows []fieldRow) {
	e.Emails = e.entries(e.Emails, rows, "address_label", func(text string) (addresses []string) {
		for _, item := range addrlist.Split(text) {
			list, err := addrlist.Parse(item)
			if err != nil || len(list) != 1 {
				e.form.Problem = cmp.Or(e.form.Problem, e.lang.T("“{address}” is not a valid email address.", textclean.Line(item, 100)))
				continue
			}
			e.Name = cmp.Or(e.Name, list[0].Name)
			addresses = append(addresses, list[0].Address.String())
		}
		return addresses
	})
}

func (e *contactEdit) setPhones(rows []fieldRow) {
	e.Phones = e.entries(e.Phones, rows, "phone_label", func(text string) []string { return strings.Split(text, account.PhoneSeparator) })
}

// entries converts rows, each of which may list several values. What a phone has stored is not parsed,
// so it need not be valid. If the form has no label menus, the values keep their labels.
func (e *contactEdit) entries(old []vcard.Entry, rows []fieldRow, menu string, parse func(string) []string) (list []vcard.Entry) {
	for _, row := range rows {
		if indexOfValue(old, row.Text[0]) >= 0 {
			list = append(list, vcard.Entry{Label: row.Label, Value: row.Text[0]})
			continue
		}
		for _, value := range parse(row.Text[0]) {
			if len(list) <= maxFieldRows && indexOfValue(list, value) < 0 {
				list = append(list, vcard.Entry{Label: row.Label, Value: value})
			}
		}
	}
	if e.post.Has(menu) {
		return list
	}
	for i := range list {
		if same := indexOfValue(old, list[i].Value); same >= 0 {
			list[i].Label = old[same].Label
		} else if i < len(old) && indexOfValue(list, old[i].Value) < 0 { // it was corrected in place
			list[i].Label = old[i].Label
		}
	}
	return list
}

func indexOfValue(list []vcard.Entry, value string) int {
	return slices.IndexFunc(list, func(e vcard.Entry) bool { return strings.EqualFold(e.Value, value) })
}

func (e *contactEdit) setBirthday(rows []fieldRow) {
	date, ok := vcard.ParseBirthday(firstText(rows))
	if !ok && date != "" {
		e.form.Problem = e.lang.T("Enter the birthday as 1980-12-31, or as --12-31 without a year.")
	}
	e.Birthday = date
}

func (e *contactEdit) setGroups(rows []fieldRow) {
	e.Categories = nil
	for line := range strings.Lines(firstText(rows)) {
		if name := strings.TrimSpace(line); name != "" {
			e.Categories = append(e.Categories, name)
		}
	}
}
