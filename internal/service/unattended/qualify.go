package unattended

import (
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/addrscan"
)

const (
	maxQualified = 32 << 10 // bytes of rewritten fields in a message; domains could otherwise multiply its header
	foldAfter    = 78       // bytes in a line (RFC 5322 section 2.1.1)
)

// A qualifier completes the recipient fields of one message.
type qualifier struct {
	domain string
	left   int // of maxQualified
}

// qualify adds the missing domains and commas to a field like To. It returns a field that is malformed
// or too long unchanged.
func (q *qualifier) qualify(field string) string {
	if len(field) > q.left {
		return field
	}
	name, list, _ := strings.Cut(field, ":")
	found, err := addrscan.Find(list)
	if err != nil {
		return field
	}
	var out strings.Builder
	out.WriteString(name + ":")
	copied, lastFold := 0, 0
	for _, a := range found {
		missing := q.missing(a)
		if missing == "" {
			continue
		}
		text := list[copied:a.End]
		before, ok := strings.CutSuffix(text, a.Text)
		onlySeparator := ok && strings.Trim(before, ", ") == ""
		if onlySeparator && out.Len()-lastFold > foldAfter {
			text = strings.TrimRight(before, " ") + "\r\n " + a.Text
			lastFold = out.Len()
		}
		out.WriteString(text + missing)
		copied = a.End
		if out.Len() > q.left {
			return field
		}
	}
	out.WriteString(list[copied:])
	q.left -= out.Len()
	return out.String()
}

// missing returns the text to insert after an address.
func (q *qualifier) missing(a addrscan.Address) (text string) {
	if _, err := covey.ParseAddress(a.Text + "@" + q.domain); err == nil && !strings.Contains(a.Text, "@") {
		text = "@" + q.domain
	}
	if a.LacksComma {
		text += ","
	}
	return text
}
