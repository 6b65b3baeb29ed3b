package webmail

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/calendar/vcard"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/textclean"
)

// A contactForm is the form for one card.
type contactForm struct {
	ID, Name        string
	ETag            string // empty for a new contact
	Group, HasPhoto bool
	Basic           bool                  // only the fields of a record, because the cluster is being upgraded
	Requested       bool                  // otherwise the form is hidden until the user follows the link to it
	Rows            map[string][]fieldRow // by the field's first input
	Seen            map[string]string     // a hash of each stored field, to tell later who changed it

	Problem     string   // why the contact was not saved
	Conflicts   []string // what another device has stored in fields that the user changed too
	PhotoLost   bool     // a page cannot fill in a file input
	RemovePhoto bool
}

func newContactForm(d *account.ContactDetails) *contactForm {
	f := &d.Fields
	form := &contactForm{
		ID: d.ID, ETag: d.ETag,
		Name: textclean.Line(f.Name, 200), Group: f.Group, HasPhoto: vcard.PhotoType(f.Photo) != "",
		Rows: make(map[string][]fieldRow),
		Seen: map[string]string{"photo": shortHash(f.Photo)},
	}
	for _, field := range contactFields {
		rows := field.normalize(field.get(f))
		form.Rows[field.inputs[0]] = rows
		form.Seen[field.inputs[0]] = hashRows(rows)
	}
	return form
}

func shortHash(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:8])
}

func hashRows(rows []fieldRow) string { return shortHash(fmt.Appendf(nil, "%q", rows)) }

// normalize drops empty rows, and returns the others in a form that a browser sends back unchanged.
func (f *contactField) normalize(rows []fieldRow) (out []fieldRow) {
	for _, row := range rows {
		for i, name := range f.inputs {
			text := strings.TrimSpace(textclean.Lines(row.Text[i]))
			switch name {
			case "note", "street", "groups":
				row.Text[i] = text
			case "addresses":
				row.Text[i] = strings.ReplaceAll(text, "\n", "; ")
			default:
				row.Text[i] = textclean.Line(text, vcard.MaxSize)
			}
		}
		row.Label = textclean.Line(row.Label, vcard.MaxSize)
		if row.Text != (fieldRow{}).Text {
			out = append(out, row)
		}
	}
	return out
}

// Text returns the value of a field that has one input.
func (f *contactForm) Text(name string) string { return firstText(f.Rows[name]) }

// Joined returns the values of a field that has several rows.
func (f *contactForm) Joined(name, separator string) string {
	var texts []string
	for _, row := range f.Rows[name] {
		texts = append(texts, row.Text[0])
	}
	return strings.Join(texts, separator)
}

func (f *contactForm) textSize() int64 {
	n := len(strings.Join(f.Conflicts, ""))
	for _, rows := range f.Rows {
		for _, row := range rows {
			n += len(row.Label) + len(strings.Join(row.Text[:], ""))
		}
	}
	return int64(n)
}

// Blank returns n empty rows.
func (*contactForm) Blank(n int) []fieldRow { return make([]fieldRow, n) }

type labelOption struct {
	Value string
	Title i18n.Text // empty for a label that the user has named on a phone
}

// entryLabels are the standard labels of vcard.Entry. Only phone numbers have more than the first three.
var entryLabels = []labelOption{
	{"home", i18n.Text("contact label::Home")},
	{"work", i18n.Text("contact label::Work")},
	{"other", i18n.Text("contact label::Other")},
	{"cell", i18n.Text("contact label::Mobile")},
	{"main", i18n.Text("contact label::Main")},
	{"fax", i18n.Text("contact label::Fax")},
	{"home fax", i18n.Text("contact label::Home fax")},
	{"work fax", i18n.Text("contact label::Work fax")},
	{"pager", i18n.Text("contact label::Pager")},
}

// In returns the label in a language.
func (o labelOption) In(lang *i18n.Language) string {
	if o.Title == "" {
		return o.Value
	}
	return lang.T(o.Title)
}

type labelMenu struct {
	Name, Selected string
	Options        []labelOption
}

// Menu returns the row's menu of labels.
func (r fieldRow) Menu(name string) labelMenu {
	options := entryLabels
	if name != "phone_label" {
		options = options[:3]
	}
	if own := r.labelOption(); r.Label != "" && !slices.Contains(options, own) {
		options = append(slices.Clip(options), own)
	}
	return labelMenu{name, r.Label, options}
}

func (r fieldRow) labelOption() labelOption {
	if i := slices.IndexFunc(entryLabels, func(o labelOption) bool { return o.Value == r.Label }); i >= 0 {
		return entryLabels[i]
	}
	return labelOption{Value: r.Label}
}
