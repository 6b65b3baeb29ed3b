package display

import (
	"maps"

	"golang.org/x/net/html"
)

// A fold is the range of an HTML part that the cleaner puts in a closed details element.
type fold struct {
	start, end int // offsets; equal if there is nothing to collapse

	outer     map[string]int // the cleaner's open elements outside the details element; nil unless that is open
	postponed []string       // end tags of those elements that were found inside it
}

// updateFold starts or ends the fold before the current token.
func (c *cleaner) updateFold() {
	f := &c.fold
	switch {
	case c.from >= f.end:
		c.endFold()
	case c.from >= f.start && f.outer == nil:
		c.w.WriteString(`<details class="covey-quote"><summary>` + html.EscapeString(c.o.lang.T("Quoted text")) + `</summary>`)
		f.outer = maps.Clone(c.open)
	}
}

// postpone reports whether an end tag has to wait for the end of the fold, which it would otherwise close.
// The end of a table cell cannot wait, so it ends the fold early.
func (c *cleaner) postpone(name string) bool {
	f := &c.fold
	if f.outer == nil || c.open[name] > f.outer[name] {
		return false
	}
	if isTablePart(name) || name == "table" {
		c.endFold()
		return false
	}
	c.open[name]--
	f.outer[name]--
	f.postponed = append(f.postponed, name)
	return true
}

// endFold closes the details element, if it is open.
func (c *cleaner) endFold() {
	f := c.fold
	if f.outer == nil {
		return
	}
	c.fold = fold{}
	c.closeTo(f.outer)
	c.w.WriteString("</details>")
	for _, name := range f.postponed {
		c.w.WriteString("</" + name + ">")
	}
}

// isTablePart reports whether an element is valid only directly inside a table or one of its parts.
func isTablePart(name string) bool {
	switch name {
	case "caption", "colgroup", "tbody", "td", "tfoot", "th", "thead", "tr":
		return true
	}
	return false
}
