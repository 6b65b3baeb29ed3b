// Package rawheader reads fields from an unparsed message header, for the fields that a
// message.Summary does not keep. It decodes nothing and runs in linear time.
package rawheader

import (
	"iter"
	"strings"
)

// Fields yields the name and the complete text of each field, including the name and line endings.
// It stops at the blank line that ends the header.
func Fields(header []byte) iter.Seq2[string, string] {
	return func(yield func(name, field string) bool) {
		for text := string(header); text != ""; {
			end := lineLength(text)
			if strings.TrimRight(text[:end], "\r\n") == "" {
				return
			}
			for end < len(text) && (text[end] == ' ' || text[end] == '\t') {
				end += lineLength(text[end:])
			}
			field := text[:end]
			text = text[end:]
			if name, _, ok := strings.Cut(field, ":"); ok && !yield(strings.TrimSpace(name), field) {
				return
			}
		}
	}
}

// lineLength returns the length of the first line of text, including its line ending.
func lineLength(text string) int {
	if i := strings.IndexByte(text, '\n'); i >= 0 {
		return i + 1
	}
	return len(text)
}

// Get returns the Value of the first field with the given name, or "".
func Get(header []byte, name string) string {
	for n, field := range Fields(header) {
		if strings.EqualFold(n, name) {
			return Value(field)
		}
	}
	return ""
}

// Value returns the text of a field after the colon, on one line.
func Value(field string) string {
	_, value, _ := strings.Cut(field, ":")
	return CollapseSpace(value)
}

// CollapseSpace returns the words of text separated by single spaces.
func CollapseSpace(text string) string {
	var b strings.Builder
	b.Grow(len(text))
	for word := range strings.FieldsSeq(text) {
		if b.Len() > 0 {
			b.WriteByte(' ')
		}
		b.WriteString(word)
	}
	return b.String()
}

// IsMessageID reports whether s is a message ID in angle brackets that is safe to copy into a header.
func IsMessageID(s string) bool {
	return len(s) >= 3 && len(s) <= MaxID && s[0] == '<' && s[len(s)-1] == '>' && !strings.ContainsFunc(s, func(c rune) bool { return c <= ' ' || c > '~' })
}

// MaxID is the maximum length of a message ID or content ID in bytes. It fits on one header line.
const MaxID = 900
