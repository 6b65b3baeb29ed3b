package display

import (
	"io"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/net/html"

	"github.com/covey-mail/covey/internal/charset"
)

// plainText converts an HTML document to plain text. It keeps line and paragraph breaks, marks
// quotes with ">", appends link targets, and omits hidden elements. It does not wrap paragraphs.
func plainText(src io.Reader, o Options) (text string, cut bool, err error) {
	source, cut, err := readText(src, o, charset.FromHTML)
	if err != nil {
		return "", false, err
	}
	p := textConverter{scanner: newScanner(source)}
	p.read(p.full)
	return strings.TrimRight(p.out.String(), " \n") + "\n", cut || p.full() || p.truncated(), nil
}

// TextOf converts a short HTML text to plain text in the same way as Plain.
func TextOf(source string) string {
	p := textConverter{scanner: newScanner(source)}
	return p.convert()
}

func (p *textConverter) convert() string {
	p.read(func() bool { return false })
	return strings.TrimRight(p.out.String(), " \n") + "\n"
}

// maxAppendedURL is the maximum length of a URL that is appended to its link text. Longer URLs are
// usually tracking links that mean nothing to the reader.
const maxAppendedURL = 120

// A textConverter converts HTML to plain text.
type textConverter struct {
	scanner
	out     strings.Builder
	preview bool // include the hidden text that newsletters add for previews; omit URLs
	editor  bool // see EditorText

	lines     int    // newlines pending before the next text
	space     bool   // a space is pending
	lineStart bool   // the current line is still empty
	item      bool   // the next text starts a list item
	lists     []int  // the last item number of each open list; -1 for a bulleted list
	quote     int    // open blockquote elements
	level     int    // quote depth of the text written last
	pre       int    // open pre elements
	href      string // target of the open link
	link      int    // offset of that link's text in out
}

// full reports whether the output is already longer than the largest allowed quote. Quote marks can
// make the output several times longer than the HTML.
func (p *textConverter) full() bool { return p.out.Len() > maxBody/2 }

// read processes tokens until the input ends or the given function returns true.
func (p *textConverter) read(enough func() bool) {
	for p.lineStart = true; !enough(); {
		switch t := p.next(); t {
		case html.ErrorToken:
			return
		case html.TextToken:
			p.text(string(p.Text()))
		case html.StartTagToken, html.SelfClosingTagToken:
			b, more := p.TagName()
			p.start(string(b), more)
		case html.EndTagToken:
			b, _ := p.TagName()
			p.end(string(b))
		}
	}
}

func (p *textConverter) text(s string) {
	for _, r := range s {
		switch {
		case p.full():
			return
		case p.pre > 0 && r == '\n':
			p.addLine()
		case unicode.IsSpace(r) && (r != '\u00a0' || p.preview) && p.pre == 0:
			p.space = true
		case unicode.IsControl(r) && r != '\t', r == '\ufeff', r == '\u200b', r == '\u00ad':
		case p.preview && (unicode.Is(unicode.Cf, r) || r == '\u034f'): // invisible characters that newsletters use to pad their preview text
		default:
			if p.editor && r == '>' && p.quote == 0 && !p.item && (p.lineStart || p.lines > 0) {
				p.begin()
				p.out.WriteByte(' ')
			}
			p.begin()
			if r == '\u00a0' {
				r = ' '
			}
			p.out.WriteRune(r)
		}
	}
}

// begin writes any pending newlines, space, quote marks and list marker.
func (p *textConverter) begin() {
	if p.out.Len() == 0 {
		p.lines = 0
	}
	quote := min(p.quote, maxDepth)
	for ; p.lines > 0; p.lines-- {
		p.lineStart = true
		p.out.WriteByte('\n')
		if p.lines > 1 {
			p.out.WriteString(strings.Repeat(">", min(quote, p.level)))
		}
	}
	if p.lineStart && quote > 0 {
		p.out.WriteString(strings.Repeat(">", quote) + " ")
	}
	p.level = quote
	if p.editor && p.lineStart && len(p.lists) > 1 {
		p.out.WriteString(strings.Repeat("  ", len(p.lists)-1))
	}
	if p.item {
		mark := "- "
		if n := len(p.lists) - 1; n >= 0 && p.lists[n] >= 0 {
			mark = strconv.Itoa(p.lists[n]) + ". "
		}
		p.out.WriteString(mark)
	} else if p.space && !p.lineStart {
		p.out.WriteByte(' ')
	}
	p.space, p.lineStart, p.item = false, false, false
}

// breakLines requests newlines before the next text: 1 for a new line, 2 for a new paragraph.
func (p *textConverter) breakLines(lines int) {
	p.lines = max(p.lines, lines)
	p.space = false
}

// addLine requests one more newline before the next text, up to a limit.
func (p *textConverter) addLine() {
	limit := 3
	if p.editor {
		limit = 100
	}
	p.lines = min(p.lines+1, limit)
}

// breakAt requests the newlines for the start or end of an element.
func (p *textConverter) breakAt(name string) {
	if p.editor && (name == "blockquote" || name == "ul" || name == "ol" || name == "table") {
		p.breakLines(1)
	} else if n := blockBreaks(name); n > 0 {
		p.breakLines(n)
	}
}

// blockBreaks returns the number of newlines around an element, which is 0 for inline elements.
func blockBreaks(name string) int {
	switch name {
	case "p", "h1", "h2", "h3", "h4", "h5", "h6", "blockquote", "ul", "ol", "dl", "pre", "hr", "table", "figure":
		return 2
	case "div", "li", "tr", "dt", "dd", "address", "article", "aside", "center", "details", "footer", "form", "header", "main", "nav", "section",
		"summary", "caption", "fieldset", "figcaption", "body", "thead", "tbody", "tfoot":
		return 1
	}
	return 0
}

func (p *textConverter) start(name string, more bool) {
	if dropsContent(name) {
		p.skip(name)
		return
	}
	var href, alt, style string
	for more {
		var key, value []byte
		key, value, more = p.TagAttr()
		if len(value) > maxAttribute {
			continue
		}
		switch string(key) {
		case "href":
			href = string(value)
		case "alt":
			alt = string(value)
		case "style":
			style = strings.ToLower(string(value))
		}
	}
	if !p.preview && !isVoid(name) && strings.Contains(strings.ReplaceAll(style, " ", ""), "display:none") {
		p.skip(name)
		return
	}
	switch name {
	case "br":
		p.addLine()
		p.space = false
	case "td", "th":
		p.space = true
	case "img":
		if !p.preview {
			p.text(alt)
		}
	case "pre":
		p.pre++
	case "a":
		p.href, p.link = safeLink(href), p.out.Len()
	}
	p.breakAt(name)
	switch {
	case name == "blockquote":
		p.quote++
	case name == "li":
		p.item = !p.preview
		if n := len(p.lists) - 1; n >= 0 && p.lists[n] >= 0 {
			p.lists[n]++
		}
	case (name == "ol" || name == "ul") && len(p.lists) < maxDepth:
		number := 0
		if name == "ul" {
			number = -1
		}
		p.lists = append(p.lists, number)
	case name == "hr" && !p.preview:
		p.text("-----")
		p.breakLines(2)
	}
}

func (p *textConverter) end(name string) {
	switch name {
	case "pre":
		p.pre = max(0, p.pre-1)
	case "a":
		p.address()
	}
	p.breakAt(name)
	if name == "blockquote" {
		p.quote = max(0, p.quote-1)
	}
	if (name == "ol" || name == "ul") && len(p.lists) > 0 {
		p.lists = p.lists[:len(p.lists)-1]
	}
}

// address appends the target of the link that just ended, unless the link text already contains it.
func (p *textConverter) address() {
	text := p.out.String()[min(p.link, p.out.Len()):]
	address := strings.TrimPrefix(p.href, "mailto:")
	if strings.HasPrefix(address, "tel:") && strings.Contains(digitsOf(text), digitsOf(address)) {
		address = ""
	}
	if !p.preview && address != "" && address[0] != '#' && len(address) <= maxAppendedURL && strings.TrimSpace(text) != "" &&
		!strings.Contains(text, strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://"), "/")) {
		p.out.WriteString(" <" + address + ">")
	}
	p.href = ""
}

func digitsOf(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsDigit(r) {
			return r
		}
		return -1
	}, s)
}

// maxLines limits the lines of plain text that are shown.
const maxLines = 100_000

// maxDepth limits the nesting of quotes. Deeper quotes are shown at this depth.
const maxDepth = 12

// A textLine is a line, or a whole paragraph of flowed text.
type textLine struct {
	depth int // quote depth
	text  string
}

// signature is the line that separates the signature from the text.
const signature = "-- "

func (l textLine) isSignature() bool { return l.depth == 0 && (l.text == signature || l.text == "--") }

// textLines splits plain text into lines, and reports whether it stopped at maxLines.
func textLines(text string, o Options) (lines []textLine, cut bool) {
	var flowing bool // the previous line ended with a soft break
	var parts []string
	depth := 0
	lines = make([]textLine, 0, min(strings.Count(text, "\n")+1, maxLines))
	end := func() {
		if flowing {
			lines = append(lines, textLine{depth, strings.Join(parts, "")})
			parts, flowing = parts[:0], false
		}
	}
	for text != "" {
		if len(lines)+len(parts) >= maxLines {
			cut = true
			break
		}
		var line string
		line, text, _ = strings.Cut(text, "\n")
		line = strings.TrimSuffix(line, "\r")
		d, rest := splitQuote(line, o.Flowed)
		if flowing && (d != depth || rest == signature) { // RFC 3676 section 4.5, 4.3
			end()
		}
		depth = d
		soft := o.Flowed && strings.HasSuffix(rest, " ") && rest != signature
		if !soft && !flowing {
			lines = append(lines, textLine{depth, rest})
			continue
		}
		if soft && o.DelSp {
			rest = rest[:len(rest)-1]
		}
		parts, flowing = append(parts, rest), true
		if !soft {
			end()
		}
	}
	end()
	return lines, cut
}

// splitQuote returns the quote depth of a line and the text after the quote marks. In flowed text
// the marks are adjacent and may be followed by one space (RFC 3676 sections 4.4 and 4.5). Other
// text may also use "> > ".
func splitQuote(line string, flowed bool) (depth int, rest string) {
	for strings.HasPrefix(line, ">") {
		depth++
		line = line[1:]
		if after := strings.TrimPrefix(line, " "); !flowed && strings.HasPrefix(after, ">") {
			line = after
		}
	}
	if flowed || depth > 0 {
		line = strings.TrimPrefix(line, " ")
	}
	return min(depth, maxDepth), line
}
