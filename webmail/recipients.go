package webmail

import (
	"cmp"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/submission"
)

// A recipientField is To, Cc or Bcc on the compose page.
type recipientField struct {
	Name, Value string
	Label       i18n.Text
	Count       int
	Focus       bool
}

// newRecipientField returns the field with the given name.
func newRecipientField(name, value string) recipientField {
	return recipientField{
		Name: name, Label: typedFields[name], Value: value, Count: len(addrlist.Split(value)), Focus: name == "to" && value == "",
	}
}

// Rows returns the height of the field without JavaScript, for browsers that cannot fit it to its
// content. It is 1 for a list that fits on one line.
func (f recipientField) Rows() int {
	const lineLength = 60 // bytes
	if f.Count < 2 {
		return 1
	}
	return len(f.Value)/lineLength + 1
}

// separateLines puts commas between addresses that were entered on separate lines.
func separateLines(text string) string {
	if !strings.Contains(text, "\n") || len(text) > submission.MaxAddressField {
		return text
	}
	items := addrlist.Split(text)
	for i, item := range items[:max(len(items)-1, 0)] {
		if strings.Contains(item, "@") {
			items[i] += ","
		} else {
			items[i] += ";" // before a comma, it would be read as part of the next recipient's name
		}
	}
	return strings.Join(items, " ")
}

// recipients returns the distinct addresses in To, Cc and Bcc. It skips a field that is not valid.
func recipients(f *submission.Fields) (list []addrlist.Entry) {
	seen := make(map[covey.Address]bool)
	for _, text := range []string{f.To, f.Cc, f.Bcc} {
		entries, _ := addrlist.Parse(text) // nil if invalid
		for _, e := range entries {
			if key := e.Address.Key(); !seen[key] {
				list, seen[key] = append(list, e), true
			}
		}
	}
	return list
}

// sentToText returns a sentence such as "Sent to Marcus and 40 others.", or "" if there are no recipients.
func sentToText(lang *i18n.Language, f *submission.Fields) string {
	list := recipients(f)
	name := func(i int) string {
		return textclean.Line(cmp.Or(shortName(list[i].Name), list[i].Address.String()), 100)
	}
	switch len(list) {
	case 0:
		return ""
	case 1:
		return lang.T("Sent to {name}.", strings.TrimSuffix(name(0), "."))
	case 2:
		return lang.T("Sent to {first} and {second}.", name(0), strings.TrimSuffix(name(1), "."))
	}
	return lang.N(len(list)-1, "Sent to {name} and {n} other.", "Sent to {name} and {n} others.", name(0))
}
