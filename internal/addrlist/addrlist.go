// Package addrlist parses and formats lists of email addresses as users type them, which is more
// lenient than RFC 5322.
package addrlist

import (
	"net/mail"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
)

// Length limits.
const (
	MaxName    = 200 // characters in a display name
	MaxAddress = 400 // bytes in an address; valid ones are shorter
)

// An Entry is an address with an optional display name.
type Entry struct {
	Name    string
	Address covey.Address
}

// ErrTooMany means that an address list is too long.
var ErrTooMany = covey.Errorf(covey.Limit, "%w", covey.Boundf("the message has too many addresses; split them across several messages"))

// TruncatedMark is the suffix of an address list that was truncated. Parse rejects such a list,
// because a partial address might belong to someone else.
const TruncatedMark = " …"

// Parse parses a list of addresses, with or without display names, separated by commas, semicolons
// or newlines. The error names the first invalid address.
func Parse(text string) ([]Entry, error) {
	if strings.HasSuffix(text, TruncatedMark) {
		return nil, ErrTooMany
	}
	var list []Entry
	for _, item := range Split(text) {
		if words := strings.Fields(item); len(words) > 1 && !slices.ContainsFunc(words, func(w string) bool { return strings.IndexByte(w, '@') < 1 || strings.ContainsAny(w, `"<>(`) }) {
			entries, err := Parse(strings.Join(words, ",")) // bare addresses may be separated by spaces
			if err != nil {
				return nil, err
			}
			list = append(list, entries...)
			continue
		}
		a, err := parseAddress(item)
		at := -1
		if err == nil {
			at = strings.LastIndexByte(a.Address, '@')
		}
		if at < 1 {
			return nil, covey.Errorf(covey.Invalid, "%w", covey.Boundf("“%s” is not a valid email address", textclean.Line(item, 100)))
		}
		domain, err := covey.ParseDomain(a.Address[at+1:])
		to := covey.Address{Local: a.Address[:at], Domain: domain}
		if err != nil || len(to.String()) > MaxAddress { // allow more than RFC 5321: shared calendars and mailing lists need it
			return nil, covey.Errorf(covey.Invalid, "%w", covey.Boundf("“%s” is not a valid email address", textclean.Line(item, 100)))
		}
		list = append(list, Entry{textclean.LineChars(a.Name, MaxName), to})
	}
	return list, nil
}

// parseAddress parses one address. It accepts a display name that should have been quoted, as is
// common in pasted text: Ann [Sales] <ann@example.org>.
func parseAddress(text string) (*mail.Address, error) {
	parsed, err := mail.ParseAddress(text)
	i := strings.LastIndexByte(text, '<')
	if err == nil || i < 1 {
		return parsed, err
	}
	name := strings.TrimSpace(strings.ReplaceAll(text[:i], `"`, ""))
	a, addrErr := mail.ParseAddress(text[i:])
	if addrErr != nil || strings.Contains(name, "@") && !strings.EqualFold(name, a.Address) { // two addresses without a comma
		return nil, err
	}
	a.Name = name
	return a, nil
}

// Split splits a list at its separators, except inside quotes and angle brackets. It keeps an
// unquoted name that contains a comma in one piece, as in: Lee, Ann <ann@example.org>. The separators of
// East Asian input methods count only after an address, because names and comments contain them unquoted.
func Split(text string) (list []string) {
	var sawAt, comment bool
	quoted, bracket, from := false, false, 0
	names, namesFrom := 0, 0 // how many trailing elements of list may be part of a name, and their offset in text
	cut := func(to int) {
		item := strings.TrimSpace(text[from:to])
		if name, _, ok := strings.Cut(item, "<"); ok && names > 0 && name != "" && !strings.Contains(name, "@") {
			list, item = list[:len(list)-names], strings.TrimSpace(text[namesFrom:to])
		}
		if item != "" {
			list = append(list, item)
		}
		if names == 0 {
			namesFrom = from
		}
		if names++; item == "" || strings.ContainsAny(item, "@<") || to == len(text) || text[to] != ',' {
			names = 0
		}
		_, width := utf8.DecodeRuneInString(text[to:])
		from = to + width
		sawAt, comment = false, false
	}
	sawDot := false // after the last @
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
		case c == '@':
			sawAt, sawDot = true, false
		case c == '.':
			sawDot = true
		case c == '(' || c == ')':
			comment = c == '('
		case sawAt && !bracket && !comment:
			if r, _ := utf8.DecodeRuneInString(text[i:]); strings.ContainsRune("，、；", r) && (sawDot || text[i-1] < utf8.RuneSelf) { // not in a name such as 山田@営業、東京
				cut(i)
			}
		}
	}
	cut(len(text))
	return list
}

// Format formats an address as a user would type it. It omits a name that only repeats the address
// or its local part.
func Format(name, address string) string {
	if name == "" || name == address || strings.HasPrefix(address, name+"@") {
		return address
	}
	return QuoteName(name) + " <" + address + ">"
}

// QuoteName quotes a display name if it contains special characters.
func QuoteName(name string) string {
	if !strings.ContainsAny(name, `()<>[]:;@\,."`) {
		return name
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(name) + `"`
}

// Of formats an address from a message header as a user would type it, without the display name.
func Of(a *message.Address) string {
	given, complete := a.Given()
	if complete {
		given = covey.Address{Local: a.Mailbox, Domain: a.Host}.String()
	}
	return textclean.Line(given, MaxAddress)
}

// FormatAll returns the addresses from a message header as a user would type them.
func FormatAll(list []message.Address) string {
	var out []string
	for _, a := range JoinNames(list) {
		if address := Of(&a); address != "" {
			out = append(out, Format(textclean.LineChars(a.NameText(), MaxName), address))
		}
	}
	return strings.Join(out, ", ")
}

// JoinNames returns the addresses in list without group markers, and repairs unquoted names that
// contain a comma. The header parser reads "Lee, Ann <ann@example.org>" as the incomplete address
// "Lee" followed by an address with the name "Ann".
func JoinNames(list []message.Address) (out []message.Address) {
	partial := 0 // number of trailing elements of out that have no domain
	for _, a := range list {
		given, complete := a.Given()
		if a.Host == "" || given == "" {
			partial = 0
			continue
		}
		if complete && a.Name != "" {
			var words []string
			for _, word := range out[len(out)-partial:] {
				words = append(words, word.Mailbox)
			}
			out, a.Name = out[:len(out)-partial], strings.Join(append(words, a.Name), ", ")
		}
		if out, partial = append(out, a), partial+1; complete {
			partial = 0
		}
	}
	return out
}
