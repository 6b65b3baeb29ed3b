package display

import (
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/html"
)

// Mail clients mark their quotes with these strings in a tag's class, id, type, name or style.
var (
	// quoteMarks identify an element that contains a quote. The last two are from GMX and Zoho.
	quoteMarks = []string{"yahoo_quoted", "protonmail_quote", "tutanota_quote", "name=quote ", "class=zmail_extra "}

	// blockquoteMarks distinguish a quote from an indent.
	blockquoteMarks = []string{"type=cite", "gmail_quote"}

	// attributionMarks identify an element that starts with an attribution. People also write answers in it.
	attributionMarks = []string{"moz-cite-prefix", "gmail_quote"}

	// historyMarks identify an element from which the history runs to the end of the message.
	historyMarks = []string{"appendonsend", "divrplyfwdmsg", "zwchr", "reference-message-container", "outlookmessageheader",
		"border-top:solid #e1e1e1", "border-top:solid #b5c4df"}
)

const (
	maxHTMLLines    = 20_000 // nothing is collapsed in a longer text
	maxOpenElements = 512    // as in browsers

	imageText = "\ufffc" // stands for an embedded image, which can be an answer
)

// An htmlLine is the position and the markup of a line of text.
type htmlLine struct {
	start, end  int    // offsets, including the elements that start and the quotes that end with the line
	quoteStart  int    // offset of the outermost quote element that starts with the line
	quoteEnd    int    // offset of the end of that element, or 0
	history     bool   // see historyMarks
	attribution bool   // see attributionMarks
	indented    bool   // its outermost blockquote has none of blockquoteMarks
	color       string // of its last text; empty for black
}

// An openElement is an element whose end tag has not been read yet.
type openElement struct {
	name     string
	start    int // offset
	line     int // index of the first line that starts in it
	quote    bool
	indented bool
	color    string // its own, or else the inherited one
}

// A lineReader splits HTML into the lines that a reader sees.
type lineReader struct {
	scanner
	lines  []textLine
	markup []htmlLine // for each of lines
	open   []openElement
	quotes []openElement  // those of open that are quotes
	counts map[string]int // of open, by name

	current  []byte   // the text of the last line, until it ends
	next     htmlLine // the marks that were found since the last text
	lastText int      // offset of the last text
}

// findQuote returns the offset of the quote to collapse in an HTML text, or -1.
func findQuote(text string) int {
	start, end := findHTMLHistory(text, origin{})
	if start == end {
		return -1
	}
	return start
}

// findHTMLHistory returns the offsets of the range to collapse, which is empty if there is none.
func findHTMLHistory(text string, from origin) (start, end int) {
	r := lineReader{scanner: newScanner(text), counts: make(map[string]int)}
	if from.forward || !r.read() {
		return 0, 0
	}
	h := historyFinder{origin: from, lines: r.lines, markup: r.markup}
	i, j := h.find()
	if i == j {
		return 0, 0
	}
	first := r.markup[i]
	start, end = first.start, r.markup[j-1].end
	above := r.lines[i-1].text
	switch {
	case r.lines[i].depth == 0 && j == len(r.lines):
		end = len(text)
	case r.lines[i].depth == 0:
		end = r.markup[j].start
	case r.markup[i-1].attribution && attribution.MatchString(above):
		start = r.markup[i-1].start
	case first.quoteEnd == end:
		start = first.quoteStart
	}
	return start, end
}

// read reads all lines. It returns false if there are too many.
func (r *lineReader) read() bool {
	for len(r.lines) < maxHTMLLines {
		switch r.scanner.next() {
		case html.ErrorToken:
			r.endLine()
			return true
		case html.TextToken:
			r.addText(string(r.Text()))
		case html.StartTagToken, html.SelfClosingTagToken:
			r.startTag()
		case html.EndTagToken:
			name, _ := r.TagName()
			r.endTag(string(name))
		}
	}
	return false
}

func (r *lineReader) addText(s string) {
	visible := hasText(s)
	if len(r.current) == 0 {
		if !visible {
			return
		}
		r.startLine()
	}
	r.current = append(r.current, s[:min(len(s), maxLineText-len(r.current))]...)
	if visible {
		r.lastText = r.from
		last := &r.markup[len(r.markup)-1]
		last.end, last.color = r.at, r.color()
	}
}

// color returns the color of the current text, or "" for the default.
func (r *lineReader) color() string {
	if len(r.open) == 0 {
		return ""
	}
	return r.open[len(r.open)-1].color
}

func (r *lineReader) startLine() {
	l := r.next
	r.next = htmlLine{}
	if !l.history {
		l.start = r.from
	}
	for _, e := range slices.Backward(r.open) {
		if e.start <= r.lastText {
			break
		}
		if !isTablePart(e.name) {
			l.start = min(l.start, e.start)
		}
	}
	l.indented = len(r.quotes) > 0 && r.quotes[0].indented
	r.markup = append(r.markup, l)
	r.lines = append(r.lines, textLine{depth: len(r.quotes)})
}

func (r *lineReader) endLine() {
	if len(r.current) == 0 {
		return
	}
	l := &r.lines[len(r.lines)-1]
	l.text = strings.Join(strings.Fields(string(r.current)), " ")
	if l.text == "" { // the text came after more white space than is kept
		l.text = imageText
	}
	r.current = r.current[:0]
}

func (r *lineReader) startTag() {
	b, more := r.TagName()
	name := string(b)
	if dropsContent(name) {
		r.skip(name)
		return
	}
	marks := r.marks(more)
	has := func(words ...string) bool {
		return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(marks, word) })
	}
	if name == "br" || blockBreaks(name) > 0 {
		r.endLine()
	}
	if name == "img" && has("src=cid:", "src=data:") { // a remote image is often a tracking pixel
		r.addText(imageText)
	}
	isBlock := name == "div" || name == "blockquote" || name == "hr" || name == "table"
	if isBlock && !r.next.history && has(historyMarks...) {
		r.next.history, r.next.start = true, r.from
	}
	r.next.attribution = r.next.attribution || name == "div" && has(attributionMarks...)
	if _, known := tags[name]; !known || isVoid(name) || len(r.open) == maxOpenElements {
		return
	}
	e := openElement{name: name, start: r.from, line: len(r.lines), quote: isBlock && has(quoteMarks...)}
	if name == "blockquote" && !e.quote {
		e.quote, e.indented = true, !has(blockquoteMarks...)
	}
	e.color = declaredColor(marks, r.color())
	r.open = append(r.open, e)
	r.counts[name]++
	if e.quote {
		r.quotes = append(r.quotes, e)
	}
}

// colorMark matches a text color in a tag's marks.
var colorMark = regexp.MustCompile(`(?:^|[=;\s])color[:=]\s*(rgb\([^)]*\)|[^;\s]+)`)

// declaredColor returns the text color in a tag's marks, or else the inherited one. Black is "".
func declaredColor(marks, inherited string) string {
	if !strings.Contains(marks, "color") {
		return inherited
	}
	m := colorMark.FindStringSubmatch(marks)
	if m == nil {
		return inherited
	}
	switch color := strings.ReplaceAll(m[1], " ", ""); color {
	case "black", "windowtext", "#000", "#000000", "rgb(0,0,0)":
		return ""
	default:
		return color
	}
}

// marks returns the attributes of the current tag that can identify it, as in "class=a id=b ".
func (r *lineReader) marks(more bool) string {
	var marks strings.Builder
	for more {
		var key, value []byte
		key, value, more = r.TagAttr()
		switch string(key) {
		case "class", "id", "type", "style", "name", "src", "color":
			marks.WriteString(string(key) + "=" + strings.ToLower(string(value[:min(len(value), maxLineText)])) + " ")
		}
	}
	return marks.String()
}

// endTag closes the innermost element with the given name. Like a browser, it closes the elements inside a
// block too.
func (r *lineReader) endTag(name string) {
	isBlock := blockBreaks(name) > 0 || isTablePart(name)
	if blockBreaks(name) > 0 {
		r.endLine()
	}
	if r.counts[name] == 0 {
		return
	}
	i := len(r.open) - 1
	for r.open[i].name != name {
		i--
	}
	if !isBlock || name == "p" { // a block inside a paragraph has already ended it
		r.counts[name]--
		r.open = slices.Delete(r.open, i, i+1)
		return
	}
	for _, e := range slices.Backward(r.open[i:]) {
		r.counts[e.name]--
		if e.quote {
			r.endQuote(e)
		}
	}
	r.open = r.open[:i]
}

func (r *lineReader) endQuote(e openElement) {
	r.endLine()
	r.quotes = r.quotes[:len(r.quotes)-1]
	r.next = htmlLine{}
	if e.line < len(r.lines) {
		first := &r.markup[e.line]
		first.quoteStart, first.quoteEnd = e.start, r.at
		r.markup[len(r.markup)-1].end = r.at
	}
}
