package csvlayout

import (
	"regexp"
	"strings"
)

const (
	bareAddress = `[^\s@,;:|<>()"/]+@[\pL\pM\pN.-]+\.[\pL\pM\pN-]+`
	mailbox     = `(?:(?:mailto:)?` + bareAddress + `|[^@:;|\t\n<>]*<` + bareAddress + `>)`
)

var (
	addressValue = oneOf(mailbox + `(?:[\s,;:]+` + mailbox + `)*`)
	displayValue = oneOf(`.*\(` + bareAddress + `\)`)
	nameValue    = oneOf(`\pL[\pL\pM\pZ.,'’&()-]*`)
	phoneValue   = oneOf(`[+0(][\d ()./-]{6,}|\d{3}[ .-]\d{3}[ .-]\d{3,4}`)
	dateValue    = oneOf(`\d\d[./-]\d\d?[./-]\d{2,4}`)
	faxLabel     = regexp.MustCompile(`(?i)(\b|_|tele|home|work|other)(fax|faks)|télécopie|факс|φαξ|ファックス|팩스|传真|傳真`)
	voiceLabel   = regexp.MustCompile(`(?i)voice|cell|[/&+]| (and|or) `)
	placeholder  = oneOf(`0+[./-]0+[./-]0+|SMTP|EX|\* [mM]y ?Contacts|(?i:normale?|false|falsch|faux|falso|unspecified|keine angabe)`)
)

// IsAddress reports whether a value consists only of email addresses.
func IsAddress(value string) bool {
	return strings.Contains(value, "@") && addressValue.MatchString(value)
}

// IsFax reports whether the label of a number marks it as only a fax number, unlike "Phone/Fax".
func IsFax(label string) bool {
	return faxLabel.MatchString(label) && !voiceLabel.MatchString(label)
}

// IsPlaceholder reports whether Outlook or Google writes value in a field that the user never set.
func IsPlaceholder(value string) bool { return placeholder.MatchString(value) }

func isPhone(value string) bool {
	return phoneValue.MatchString(value) && !dateValue.MatchString(value)
}

func isWord(value string) bool { return len(strings.Fields(value)) == 1 }

// mostly reports whether a column has values, and at least half of them match.
func mostly(rows [][]string, column int, match func(string) bool) bool {
	var values, matches int
	for _, row := range rows {
		if column >= len(row) || row[column] == "" {
			continue
		}
		values++
		if match(row[column]) {
			matches++
		}
	}
	return matches > 0 && 2*matches >= values
}

// findAddresses marks the unknown columns that hold email addresses.
func (l *Layout) findAddresses(rows [][]string) {
	named := l.has(Email)
	for i, kind := range l.kinds {
		switch {
		case kind != Unknown:
		case !named && mostly(rows, i, IsAddress):
			l.kinds[i] = Email
		case mostly(rows, i, displayValue.MatchString):
			l.kinds[i] = EmailDisplay
		}
	}
	// As a last resort, the values override a name such as "Account".
	for i := 0; i < len(l.kinds) && !l.has(Email); i++ {
		if l.kinds[i] != OtherPerson && mostly(rows, i, IsAddress) {
			l.kinds[i] = Email
		}
	}
}

// guessName marks the first column of text as the name. If it holds single words, the text in the
// next column, or after an empty one for the middle name, is the family name.
func (l *Layout) guessName(rows [][]string) {
	for i := range l.kinds {
		if l.kinds[i] != Unknown || !mostly(rows, i, nameValue.MatchString) {
			continue
		}
		l.kinds[i] = Given
		next := i + 1
		if !mostly(rows, next, func(string) bool { return true }) {
			next++
		}
		if l.Kind(next) == Unknown && mostly(rows, i, isWord) && mostly(rows, next, nameValue.MatchString) {
			l.kinds[next] = Family
		}
		return
	}
}

// guessPhone marks the only column of phone numbers. If there are several, any may be the fax.
func (l *Layout) guessPhone(rows [][]string) {
	var found []int
	for i, kind := range l.kinds {
		if kind == Unknown && mostly(rows, i, isPhone) {
			found = append(found, i)
		}
	}
	if len(found) == 1 {
		l.kinds[found[0]] = Phone
	}
}

// Separator separates multiple values in one field of Google's exports.
const Separator = ":::"

// NameParts holds a row's first value for each kind of column that can supply the name.
type NameParts [Company + 1]string

// familyFirst matches names in the scripts that put the family name first.
var familyFirst = regexp.MustCompile(`^[\p{Han}\p{Hangul}][\p{Han}\p{Hangul}\p{Hiragana}\p{Katakana}ー]*$`)

// FullName joins the parts from Prefix to Suffix.
func (n NameParts) FullName() string {
	given, family := n[Given], n[Family]
	from := Prefix
	switch {
	case strings.HasPrefix(family, given+" "): // "Name" was the whole name after all
		from = Family
	case familyFirst.MatchString(family + given):
		n[Given], n[Family] = family, given
	}
	return strings.Join(strings.Fields(strings.Join(n[from:Suffix+1], " ")), " ")
}
