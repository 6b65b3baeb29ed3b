package webmail

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/webmail/vcard"
)

const (
	maxOmittedBytes = 800                 // of the list as JSON, because the result must fit in the notice cookie
	maxOmitted      = maxOmittedBytes / 2 // names kept; more than can be shown
)

// propertyLabels names the common vCard properties. Others are shown as they appear in the file.
var propertyLabels = map[string]i18n.Text{
	"ADR":        i18n.Text("contact field::Postal address"),
	"LABEL":      i18n.Text("contact field::Postal address"),
	"BDAY":       i18n.Text("contact field::Birthday"),
	"CATEGORIES": i18n.Text("contact field::Groups"),
	"NICKNAME":   i18n.Text("contact field::Nickname"),
	"ORG":        i18n.Text("contact field::Company"),
	"PHOTO":      i18n.Text("contact field::Photo"),
	"TITLE":      i18n.Text("contact field::Job title"),
	"URL":        i18n.Text("contact field::Website"),
}

// addOmitted records the fields of one file that were not imported.
func (in *contactImport) addOmitted(report vcard.Report) {
	names := strings.Split(report.OmittedColumns, "\n")
	for name := range strings.SplitSeq(report.OmittedProperties, "\n") {
		if label, ok := propertyLabels[name]; ok {
			name = in.lang.T(label)
		}
		names = append(names, name)
	}
	in.omit(names)
}

func (in *contactImport) omit(names []string) {
	for _, name := range names {
		if name != "" && len(in.omitted) < maxOmitted && !slices.Contains(in.omitted, name) {
			in.omitted = append(in.omitted, name)
		}
	}
}

// omittedList joins the omitted fields, and ends with an ellipsis if they do not all fit.
func (in *contactImport) omittedList() string {
	size := 0
	for i, name := range in.omitted {
		encoded, _ := json.Marshal(name) // cannot fail for a string
		size += len(encoded)
		if size > maxOmittedBytes {
			return strings.Join(in.omitted[:i], ", ") + ", …"
		}
	}
	return strings.Join(in.omitted, ", ")
}
