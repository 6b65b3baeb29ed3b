package csvlayout

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/charset"
)

// maxHeader is the number of bytes searched for column names in each charset.
const maxHeader = 8 << 10

// Charset returns the Windows code page that the header at the start of a file implies. It returns
// "" for UTF-8, and if no code page yields more known column names than Windows-1252.
func Charset(start []byte) string {
	lines := start[:bytes.LastIndexAny(start, "\r\n")+1] // start may end inside a character
	if len(start) < maxHeader {
		lines = start
	}
	if utf8.Valid(lines) {
		return ""
	}
	head := string(lines[:min(len(lines), maxHeader)])
	name := ""
	best := vocabularies[0].countNames(head)
	for _, v := range vocabularies[1:] {
		if n := v.countNames(head); n > best {
			name, best = v.charset, n
		}
	}
	return name
}

// countNames decodes head in v's charset, and returns the largest number of Western names and names
// from v in one line. Lines with an address are contacts, and do not count.
func (v vocabulary) countNames(head string) (best int) {
	for _, line := range splitAny(charset.Text(head, v.charset), "\r\n") {
		if strings.Contains(line, "@") {
			continue
		}
		n := 0
		for _, name := range splitAny(line, ",;\t|") {
			if kindOf(name, vocabularies[0], v) != Unknown {
				n++
			}
		}
		best = max(best, n)
	}
	return best
}

func splitAny(s, separators string) []string {
	return strings.FieldsFunc(s, func(r rune) bool { return strings.ContainsRune(separators, r) })
}
