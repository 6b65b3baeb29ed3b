// Package csvlayout detects the charset, the header and the meaning of the columns of an address
// book in CSV. It identifies a column by its name, then by its position in a Thunderbird or Outlook
// export, and then by its values. It does not parse CSV, and the caller limits the sample's size.
package csvlayout

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey/internal/textclean"
)

// maxPreamble limits the rows before the header, such as a title or Excel's "sep=;".
const maxPreamble = 20

// A Layout describes the rows and columns of a file.
type Layout struct {
	Header   []string // nil if there is none
	FirstRow int      // index of the first row that can be a contact

	kinds       []Kind
	sample      [][]string // the first rows after the header
	knownNames  int
	addressRows int
}

// Detect returns the layout of a file that begins with rows, or nil if it has neither an email
// column nor a header with a name and a phone column.
func Detect(rows [][]string) *Layout {
	l := findHeader(rows)
	l.identifyColumns(rows)
	if l.HasEmail() {
		return l
	}
	l = findPhoneHeader(rows)
	if l != nil {
		l.identifyColumns(rows)
	}
	return l
}

// identifyColumns finds the columns that the header does not name.
func (l *Layout) identifyColumns(rows [][]string) {
	rows = rows[l.FirstRow:]
	l.sample = rows
	for _, row := range rows {
		for len(l.kinds) < len(row) {
			l.kinds = append(l.kinds, Unknown)
		}
		if slices.ContainsFunc(row, IsAddress) {
			l.addressRows++
		}
	}
	l.findFamilyName()
	l.applyPositions(l.exporterColumns(rows))
	l.findAddresses(rows)
	if l.HasEmail() && l.Header == nil && !l.has(Given) {
		l.guessName(rows)
		l.guessPhone(rows)
	}
}

// HasEmail reports whether there is a column of email addresses.
func (l *Layout) HasEmail() bool { return l.has(Email) || l.has(EmailDisplay) }

// Kind returns the meaning of a column, counted from 0. An Unknown column can still hold additional
// addresses; see IsAddress.
func (l *Layout) Kind(column int) Kind {
	if column >= len(l.kinds) {
		return Unknown
	}
	return l.kinds[column]
}

// Name returns the name of a column for a report, or else its position, as in "#3".
func (l *Layout) Name(column int) string {
	const limit = 80
	name := ""
	if column < len(l.Header) {
		name = textclean.Line(l.Header[column], limit)
	}
	return cmp.Or(name, "#"+strconv.Itoa(column+1))
}

// HasKnownNames reports whether any column was recognized by its name.
func (l *Layout) HasKnownNames() bool { return l.knownNames > 0 }

// Better reports whether l explains a file better than other, which used another delimiter.
func (l *Layout) Better(other *Layout) bool {
	return cmp.Or(l.knownNames-other.knownNames, l.addressRows-other.addressRows) > 0
}

func (l *Layout) has(kind Kind) bool { return slices.Contains(l.kinds, kind) }

// findHeader picks the row with the most known names among those that name an email column or have
// a label above the first address.
func findHeader(rows [][]string) *Layout {
	addressRow, addressColumn := firstAddress(rows)
	best := new(Layout)
	for i, row := range rows[:min(len(rows), maxPreamble)] {
		if slices.ContainsFunc(row, IsAddress) {
			continue
		}
		l := fromHeader(row)
		l.FirstRow = i + 1
		isTitle := i < addressRow && countValues(row) <= 1 && len(row) < len(rows[addressRow])
		hasLabel := i < addressRow && addressColumn < len(row) && isLabel(row[addressColumn])
		isCandidate := l.has(Email) || hasLabel && !isTitle
		switch {
		case isCandidate && (best.Header == nil || l.knownNames > best.knownNames):
			best = l
		case isTitle && best.Header == nil && best.FirstRow == i:
			best.FirstRow++
		}
		if best.has(Email) && best.knownNames > 1 {
			break
		}
	}
	return best
}

// findPhoneHeader picks the first row that has a name and a phone column, or returns nil.
func findPhoneHeader(rows [][]string) *Layout {
	for i, row := range rows[:min(len(rows), maxPreamble)] {
		l := fromHeader(row)
		hasName := slices.ContainsFunc([]Kind{Given, Family, DisplayName, Nickname, Company}, l.has)
		if hasName && l.has(Phone) {
			l.FirstRow = i + 1
			return l
		}
	}
	return nil
}

// firstAddress returns the position of the first address, or zeros if there is none.
func firstAddress(rows [][]string) (row, column int) {
	for i := range rows {
		if j := slices.IndexFunc(rows[i], IsAddress); j >= 0 {
			return i, j
		}
	}
	return 0, 0
}

// isLabel distinguishes a column name from a missing, mistyped or Exchange (X.500) address.
func isLabel(field string) bool { return field != "" && !strings.ContainsAny(field, "@=") }

func countValues(row []string) (n int) {
	for _, field := range row {
		if field != "" {
			n++
		}
	}
	return n
}

func fromHeader(names []string) *Layout {
	l := &Layout{Header: names}
	for _, name := range names {
		kind := kindOf(name, vocabularies...)
		if kind != Unknown && kind != Unsupported && kind != OtherPerson {
			l.knownNames++
		}
		if kind == Phone && IsFax(name) {
			kind = Fax
		}
		l.kinds = append(l.kinds, kind)
	}
	return l
}

// findFamilyName resolves ambiguous names if there is a given name but no family name. "Apelido" (a
// nickname in Brazil, but not in Portugal), "Name" or "Nom" is then the family name.
func (l *Layout) findFamilyName() {
	if !l.has(Given) || l.has(Family) {
		return
	}
	i := slices.IndexFunc(l.Header, func(name string) bool { return normalize(name) == "apelido" })
	if i < 0 {
		i = slices.Index(l.kinds, DisplayName)
	}
	if i >= 0 {
		l.kinds[i] = Family
	}
}
