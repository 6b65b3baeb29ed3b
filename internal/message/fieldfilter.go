package message

import (
	"bytes"
	"strings"

	"github.com/emersion/go-imap/v2"
)

// A FieldFilter selects the fields of HEADER.FIELDS or HEADER.FIELDS.NOT. Build it once to filter
// the headers of many messages.
type FieldFilter struct {
	names map[string]bool // in lower case
	keep  bool            // keep the named fields, rather than all others
}

// NewFieldFilter returns the filter of a section, or nil if the section has no list of fields.
func NewFieldFilter(item *imap.FetchItemBodySection) *FieldFilter {
	list, keep := item.HeaderFields, true
	if len(list) == 0 {
		list, keep = item.HeaderFieldsNot, false
	}
	if item.Specifier != imap.PartSpecifierHeader || len(list) == 0 {
		return nil
	}
	f := &FieldFilter{names: make(map[string]bool, len(list)), keep: keep}
	for _, name := range list {
		f.names[strings.ToLower(name)] = true
	}
	return f
}

// Apply returns the selected fields and the final empty line. It overwrites header.
func (f *FieldFilter) Apply(header []byte) []byte {
	out := header[:0]
	keep := false
	low := make([]byte, 0, 64)
	for line := range bytes.Lines(header) {
		text, _ := cutEOL(line)
		switch {
		case len(text) == 0:
			keep = true
		case text[0] == ' ' || text[0] == '\t':
		default:
			name, _, ok := splitField(text)
			low = append(low[:0], name...)
			for i, c := range low {
				low[i] = lowerASCII(c)
			}
			keep = ok && f.names[string(low)] == f.keep
		}
		if keep {
			out = append(out, line...)
		}
	}
	return out
}
