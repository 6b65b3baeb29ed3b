package display

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Text writes plain text as HTML that can stand in any page: it has classes and no styles. Quotes can be
// folded if they are long, each level by itself; the one that the text ends with is folded.
func Text(dst io.Writer, src io.Reader, o Options) (Report, error) {
	w := bufio.NewWriter(dst)
	text, cut, err := readText(src, o, nil)
	if err != nil {
		return Report{}, err
	}
	more := writeText(w, text, o)
	return Report{Cut: cut || more}, w.Flush()
}

// writeText reports whether the text has more lines than are shown.
func writeText(w *bufio.Writer, text string, o Options) (more bool) {
	lines, more := textLines(text, o)
	bridge(lines)
	t := texter{w: w, letters: o.Letters, fold: lastQuote(lines)}
	t.write(lines)
	return more
}

// A texter writes lines.
type texter struct {
	w         *bufio.Writer
	letters   string   // see Options
	fold      int      // the line that begins the quote to be folded, or -1
	open      []string // the end tags of the quotes that are open
	signature bool
}

// bridge makes empty lines between quoted ones part of the quote.
func bridge(lines []textLine) {
	for i := 1; i+1 < len(lines); i++ {
		if l := &lines[i]; l.depth == 0 && strings.TrimSpace(l.text) == "" {
			l.depth = min(lines[i-1].depth, lines[i+1].depth)
		}
	}
}

// lastQuote returns the line that begins the quote a text ends with, -1 for none: behind it there is
// nothing but a signature. Without a word before it, it is what there is to read.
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

func (t *texter) write(lines []textLine) {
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
		linkText(t.w, l.text, t.letters)
		t.w.WriteByte('\n')
	}
	t.quote(len(lines), 0, nil)
	if t.signature {
		t.endSignature()
	}
	t.w.WriteString("</div>")
}

func (t *texter) endSignature() {
	t.w.WriteString("</div>")
	t.signature = false
}

// longQuote is how many lines a quote has that can be folded, if the text goes on behind it.
const longQuote = 6

// quote opens and closes quotes until they are as deep as line i.
func (t *texter) quote(i, depth int, lines []textLine) {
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
		case level == 1 && i == t.fold:
			fmt.Fprintf(t.w, `<details class="covey-quote"><summary>%s</summary>`, countLines(n))
		case n >= longQuote:
			fmt.Fprintf(t.w, `<details class="covey-quote" open=""><summary>%s</summary>`, countLines(n))
		default:
			end = "</blockquote>"
		}
		t.w.WriteString("<blockquote>")
		t.open = append(t.open, end)
	}
}

func countLines(n int) string {
	if n == 1 {
		return foldedQuote + ", 1 line"
	}
	return fmt.Sprintf("%s, %d lines", foldedQuote, n)
}
