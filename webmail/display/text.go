package display

import (
	"bufio"
	"fmt"
	"html"
	"io"
	"strings"

	"github.com/covey-mail/covey/internal/i18n"
)

// Text converts plain text to HTML that can be embedded in any page, using classes and no inline
// styles. Long quotes are collapsible at each level, and the history below a reply starts out
// collapsed.
func Text(dst io.Writer, src io.Reader, o Options) (Report, error) {
	o.lang = languageOf(dst)
	w := bufio.NewWriter(dst)
	text, cut, err := readText(src, o, nil)
	if err != nil {
		return Report{}, err
	}
	more := writeText(w, text, o)
	return Report{Cut: cut || more}, w.Flush()
}

// writeText writes text as HTML and reports whether it was truncated at maxLines.
func writeText(w *bufio.Writer, text string, o Options) (more bool) {
	lines, more := textLines(text, o)
	joinQuotes(lines)
	t := textRenderer{w: w, lang: o.lang, prefix: o.Letters, expand: o.Expand, collapseAt: -1}
	if start, end := findTextHistory(lines, o.origin); start < end {
		markHistory(lines[start:end])
		t.collapseAt = start
	}
	t.write(lines)
	return more
}

// A textRenderer writes lines of plain text as HTML.
type textRenderer struct {
	w          *bufio.Writer
	lang       *i18n.Language
	prefix     string   // see Options.Letters
	expand     bool     // see Options.Expand
	collapseAt int      // index of the first line of the quote to collapse, or -1
	open       []string // the end tags of the open quotes
	signature  bool
}

// joinQuotes makes an empty line between quoted lines part of the quote.
func joinQuotes(lines []textLine) {
	for i := 1; i+1 < len(lines); i++ {
		if l := &lines[i]; l.depth == 0 && strings.TrimSpace(l.text) == "" {
			l.depth = min(lines[i-1].depth, lines[i+1].depth)
		}
	}
}

// findTextHistory returns the range of lines to collapse, which is empty if there is none.
func findTextHistory(lines []textLine, from origin) (start, end int) {
	h := historyFinder{origin: from, lines: make([]textLine, 0, len(lines))}
	index := make([]int32, 0, len(lines)) // in lines, for each of h.lines
	for i, l := range lines {
		if hasText(l.text) {
			text := strings.TrimSpace(l.text)
			h.lines = append(h.lines, textLine{l.depth, text[:min(len(text), maxLineText)]})
			index = append(index, int32(i))
		}
	}
	start, end = h.find()
	if start == end {
		return 0, 0
	}
	start, end = int(index[start]), int(index[end-1])+1
	for start > 0 && lines[start].depth > 0 && lines[start-1].depth > 0 {
		start--
	}
	for end < len(lines) && lines[end].depth > 0 {
		end++
	}
	return start, end
}

// markHistory makes lines one quote. Outlook's history has no quote marks, and other quotes may lack them
// on empty lines.
func markHistory(lines []textLine) {
	unmarked := len(lines) > 0 && lines[0].depth == 0
	for i := range lines {
		if unmarked || lines[i].depth == 0 {
			lines[i].depth++
		}
	}
}

func (t *textRenderer) write(lines []textLine) {
	t.w.WriteString(`<div class="covey-text">`)
	for i, l := range lines {
		if t.signature && l.depth > 0 {
			t.endSignature()
		}
		t.quote(i, l.depth, lines)
		if !t.signature && l.isSignature() {
			t.w.WriteString(`<div class="covey-signature">`)
			t.signature = true
		}
		linkText(t.w, l.text, t.prefix)
		t.w.WriteByte('\n')
	}
	t.quote(len(lines), 0, nil)
	if t.signature {
		t.endSignature()
	}
	t.w.WriteString("</div>")
}

func (t *textRenderer) endSignature() {
	t.w.WriteString("</div>")
	t.signature = false
}

// quote opens or closes quotes to reach the depth of line i.
func (t *textRenderer) quote(i, depth int, lines []textLine) {
	for len(t.open) > depth {
		t.w.WriteString(t.open[len(t.open)-1])
		t.open = t.open[:len(t.open)-1]
	}
	for len(t.open) < depth {
		level, n := len(t.open)+1, 0
		for i+n < len(lines) && lines[i+n].depth >= level {
			n++
		}
		end := "</blockquote></details>"
		switch {
		case t.expand:
			end = "</blockquote>"
		case level == 1 && i == t.collapseAt:
			fmt.Fprintf(t.w, `<details class="covey-quote"><summary>%s</summary>`, t.quoteLabel(n))
		case n >= longQuote:
			fmt.Fprintf(t.w, `<details class="covey-quote" open=""><summary>%s</summary>`, t.quoteLabel(n))
		default:
			end = "</blockquote>"
		}
		t.w.WriteString("<blockquote>")
		t.open = append(t.open, end)
	}
}

func (t *textRenderer) quoteLabel(lines int) string {
	return html.EscapeString(t.lang.N(lines, "Quoted text, {n} line", "Quoted text, {n} lines"))
}
