package userfile

import (
	"strings"
	"unicode"
)

// SpreadsheetText keeps a spreadsheet from evaluating a cell as a formula, by inserting an apostrophe.
// It also does so after a semicolon or tab, where a spreadsheet in some locales starts a new cell.
func SpreadsheetText(cell string) string {
	var b strings.Builder
	atStart := true
	for _, r := range cell {
		if atStart && strings.ContainsRune("=+-@＝＋－＠", r) {
			b.WriteByte('\'')
		}
		b.WriteRune(r)
		atStart = strings.ContainsRune(";\t\r\n", r) || atStart && (r == '"' || unicode.IsSpace(r))
	}
	return b.String()
}
