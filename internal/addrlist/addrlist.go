// Package addrlist parses and formats lists of email addresses as users type them, which is more
// lenient than RFC 5322.
package addrlist

import (
	"net/mail"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textclean"
)

// Length limits.
const (
	MaxName    = 200 // characters in a display name
	MaxAddress = 400 // bytes in an address; valid ones are shorter
)

// A Entry is a person that a letter goes to.
type Entry struct {
	Name    string
	Address covey.Address
}

// ErrTooMany says that a field with addresses is too long.
var ErrTooMany = covey.Errorf(covey.Limit, "%w", covey.Boundf("these are too many addresses: write to some of them at a time"))

// TruncatedMark ends a field with addresses that was cut: half an address may be that of a stranger.
const TruncatedMark = " …"

// Parse reads addresses as people type them: with names or without, and with commas,
// semicolons or line ends between. The error says which one is none.
func Parse(text string) ([]Entry, error) {
	if strings.HasSuffix(text, TruncatedMark) {
		return nil, ErrTooMany
	}
	var list []Entry
	for _, one := range Split(text) {
		if words := strings.Fields(one); len(words) > 1 && !slices.ContainsFunc(words, func(w string) bool { return strings.IndexByte(w, '@') < 1 || strings.ContainsAny(w, `"<>(`) }) {
			some, err := Parse(strings.Join(words, ",")) // addresses alone need no commas
			if err != nil {
				return nil, err
			}
			list = append(list, some...)
			continue
		}
		a, err := parseAddress(one)
		at := -1
		if err == nil {
			at = strings.LastIndexByte(a.Address, '@')
		}
		if at < 1 {
			return nil, covey.Errorf(covey.Invalid, "%w", covey.Boundf("“%s” is not an address", textclean.Line(one, 100)))
		}
		domain, err := covey.ParseDomain(a.Address[at+1:])
		to := covey.Address{Local: a.Address[:at], Domain: domain}
		if err != nil || len(to.String()) > MaxAddress { // shared calendars and mailing lists have longer ones than RFC 5321
			return nil, covey.Errorf(covey.Invalid, "%w", covey.Boundf("“%s” is not an address", textclean.Line(one, 100)))
		}
		list = append(list, Entry{textclean.LineChars(a.Name, MaxName), to})
	}
	return list, nil
}

// parseAddress reads one address. Its name may lack the quotes that it should have, as when it is copied from a page or
// a mail program: Ann [Sales] <ann@example.org>.
func parseAddress(text string) (*mail.Address, error) {
	whole, err := mail.ParseAddress(text)
	i := strings.LastIndexByte(text, '<')
	if err == nil || i < 1 {
		return whole, err
	}
	name := strings.TrimSpace(strings.ReplaceAll(text[:i], `"`, ""))
	a, wrong := mail.ParseAddress(text[i:])
	if wrong != nil || strings.Contains(name, "@") && !strings.EqualFold(name, a.Address) { // the comma between two is missing
		return nil, err
	}
	a.Name = name
	return a, nil
}

// Split splits a list at its separators, except inside quotes and brackets. Words without an @ that a comma separates from a
// name with an address belong to that name: Lee, Ann <ann@example.org>.
func Split(text string) (list []string) {
	quoted, bracket, from := false, false, 0
	names, namesFrom := 0, 0 // the last elements of list that may begin a name, and where in text
	cut := func(to int) {
		one := strings.TrimSpace(text[from:to])
		if name, _, ok := strings.Cut(one, "<"); ok && names > 0 && name != "" && !strings.Contains(name, "@") {
			list, one = list[:len(list)-names], strings.TrimSpace(text[namesFrom:to])
		}
		if one != "" {
			list = append(list, one)
		}
		if names == 0 {
			namesFrom = from
		}
		if names++; one == "" || strings.ContainsAny(one, "@<") || to == len(text) || text[to] != ',' {
			names = 0
		}
		from = min(to+1, len(text))
	}
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && quoted:
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '<':
			bracket = true
		case c == '>':
			bracket = false
		case !bracket && (c == ',' || c == ';' || c == '\n'):
			cut(i)
		}
	}
	cut(len(text))
	return list
}

// Format returns an address as somebody would type it, with a name that says more than it does.
func Format(name, address string) string {
	if name == "" || name == address || strings.HasPrefix(address, name+"@") {
		return address
	}
	return QuoteName(name) + " <" + address + ">"
}

// QuoteName puts quotes around a name that a list could not hold otherwise.
func QuoteName(name string) string {
	if !strings.ContainsAny(name, `()<>[]:;@\,."`) {
		return name
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(name) + `"`
}
