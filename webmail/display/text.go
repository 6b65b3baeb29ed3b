package display

import (
	"bufio"
	"fmt"
	"html"
	"io"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/i18n"
)

// Text converts plain text to HTML that can be embedded in any page, using classes and no inline
// styles. Long quotes are collapsible at each level, and a quote at the end of the text starts out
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
	t := textRenderer{w: w, lang: o.lang, prefix: o.Letters, expand: o.Expand, collapseAt: lastQuote(lines)}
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

// lastQuote returns the index of the first line of the trailing quote, or -1 if there is none. Only
// a signature may follow that quote. A quote with no new text before it is not collapsed.
func lastQuote(lines []textLine) int {
	blank := func(l textLine) bool { return l.depth == 0 && strings.TrimSpace(l.text) == "" }
	end := len(lines)
	if i := slices.IndexFunc(lines, textLine.isSignature); i >= 0 && !slices.ContainsFunc(lines[i:], func(l textLine) bool { return l.depth > 0 }) {
		end = i
	}
	for end > 0 && blank(lines[end-1]) {
		end--
	}
	start := end
	for start > 0 && lines[start-1].depth > 0 {
		start--
	}
	if start == end || !slices.ContainsFunc(lines[:start], func(l textLine) bool { return l.depth == 0 && !blank(l) }) {
		return -1
	}
	return start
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

// longQuote is the minimum number of lines for a quote in the middle of a text to be collapsible.
const longQuote = 6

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
