package userfile

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/listfile"
)

// useMicrosoftAddresses sets the address columns of an export from Microsoft 365, and reports
// whether the file is one. Mail goes to the primary SMTP address. The user principal name, which may
// be in onmicrosoft.com, is used only for users who have none.
func (c *columns) useMicrosoftAddresses(header listfile.List) bool {
	principal := header.Column(listfile.PrincipalNames)
	if principal < 0 {
		return false
	}
	c.address = principal
	for _, names := range append(strings.Split(listfile.PrimaryAddressNames, ","), "proxy addresses, email addresses") {
		if i := header.Column(names); i >= 0 {
			c.preferred = append(c.preferred, i)
		}
	}
	return true
}

// addressText returns the text that holds the address of a row.
func (c columns) addressText(r row) string {
	for _, i := range c.preferred {
		text := r.at(i).text
		if _, primary, ok := strings.Cut(text, "SMTP:"); ok { // secondary addresses have a lower-case smtp:
			text = primary[:primaryEnd(primary)]
		}
		if isAddress(text) {
			return text
		}
	}
	return r.at(c.address).text
}

// secondaryAddresses returns the other SMTP addresses of a row, which may be invalid.
func (c columns) secondaryAddresses(r row) (list []string) {
	for _, i := range c.preferred {
		for _, text := range strings.Split(r.at(i).text, "smtp:")[1:] {
			list = append(list, text[:primaryEnd(text)])
		}
	}
	return list
}

// primaryEnd returns the end of the first address in a list. The admin center separates addresses
// with a plus sign, which can also appear in a local part.
func primaryEnd(list string) int {
	at := max(strings.IndexByte(list, '@'), 0)
	if end := strings.IndexAny(list[at:], `+;, |"]}`); end >= 0 {
		return at + end
	}
	return len(list)
}

// guest reports whether a row is for a guest in Microsoft 365, whose mailbox is in another
// organization.
func (r row) guest() bool {
	return slices.ContainsFunc(r.cells, func(c cell) bool { return strings.Contains(c.text, "#EXT#@") && isAddress(c.text) })
}

// HasSecondaryAddresses reports whether an export from Microsoft 365 gives a user secondary addresses;
// see AddAliases.
func (f *File) HasSecondaryAddresses() bool {
	return len(f.columns.preferred) > 0 && slices.ContainsFunc(f.lines, func(line string) bool { return strings.Contains(line, "smtp:") })
}
