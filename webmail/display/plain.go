package display

import (
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/net/html"

	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/message"
)

// plainText returns the text of an HTML document: lines and paragraphs where a browser has them, quotes
// with their marks, links with their addresses. What is hidden is left out. A paragraph is one line,
// whatever its length.
func plainText(src io.Reader, o Options) (text string, cut bool, err error) {
	source, cut, err := readText(src, o, charset.Declared)
	if err != nil {
		return "", false, err
	}
	p := plainer{scanner: newScanner(source)}
	p.read(p.full)
	return strings.TrimRight(p.out.String(), " \n") + "\n", cut || p.full() || p.truncated(), nil
}

// TextOf returns what a short HTML text says to readers without HTML, as Plain has it.
func TextOf(source string) string {
	p := plainer{scanner: newScanner(source)}
	p.read(func() bool { return false })
	return strings.TrimRight(p.out.String(), " \n") + "\n"
}

// Preview returns the start of a message's text on one line, at most message.MaxPreview octets. Its
// Summary has that of most messages; this one looks behind long style sheets, too. Errors are those of
// src.
func Preview(s *Shown, src message.Source) (string, error) {
	var out strings.Builder
	for _, l := range s.Body {
		if isPicture(l.Part.Media) {
			continue
		}
		b := body{src: src}
		r, o := b.open(l)
		if b.err != nil {
			return "", b.err
		}
		text, _, err := readText(r, o, charset.Declared)
		if err != nil {
			return "", err
		}
		if l.Part.Media == "text/html" {
			p := plainer{scanner: newScanner(text), preview: true}
			p.read(func() bool { return p.out.Len() > 2*message.MaxPreview })
			text = p.out.String()
		}
		for word := range strings.FieldsSeq(text) {
			if out.Len() >= message.MaxPreview {
				break
			}
			out.WriteString(word + " ")
		}
	}
	text := out.String()
	n := min(len(text), message.MaxPreview)
	for n > 0 && n < len(text) && !utf8.RuneStart(text[n]) {
		n--
	}
	return strings.TrimSpace(text[:n]), nil
}

// maxAddress is how long an address may be to be written behind its link's text: those of newsletters are
// longer, and mean nothing to a reader.
const maxAddress = 120

// A plainer writes the text of HTML.
type plainer struct {
	scanner
	out     strings.Builder
	preview bool // with what is hidden, which senders write for that, and without marks and addresses

	lines int    // line ends that are due before the next text
	blank bool   // a blank is
	fresh bool   // nothing is written on the line yet
	item  bool   // the next text begins an item of a list
	lists []int  // that are open: the number of the last item, -1 without numbers
	quote int    // blockquotes that are open
	level int    // how many were when the last text was written
	pre   int    // elements in which white space counts
	href  string // the address of the link that is open
	link  int    // where its text begins
}

// full reports whether more text was written than a quote can use. Quote marks can make it several
// times as long as the HTML.
func (p *plainer) full() bool { return p.out.Len() > maxBody/2 }

// read takes all tokens, until enough says so.
func (p *plainer) read(enough func() bool) {
	for p.fresh = true; !enough(); {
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

func (p *plainer) text(s string) {
	for _, r := range s {
		switch {
		case p.full():
			return
		case p.pre > 0 && r == '\n':
			p.lines = min(p.lines+1, 3)
		case unicode.IsSpace(r) && (r != '\u00a0' || p.preview) && p.pre == 0:
			p.blank = true
		case unicode.IsControl(r) && r != '\t', r == '\ufeff', r == '\u200b', r == '\u00ad':
		case p.preview && (unicode.Is(unicode.Cf, r) || r == '\u034f'): // what fills a preview up
		default:
			p.begin()
			if r == '\u00a0' {
				r = ' '
			}
			p.out.WriteRune(r)
		}
	}
}

// begin writes the line ends and the blank that are due before a text.
func (p *plainer) begin() {
	if p.out.Len() == 0 {
		p.lines = 0
	}
	quote := min(p.quote, maxDepth)
	if p.preview {
		quote = 0
	}
	for ; p.lines > 0; p.lines-- {
		p.fresh = true
		p.out.WriteByte('\n')
		if p.lines > 1 {
			p.out.WriteString(strings.Repeat(">", min(quote, p.level)))
		}
	}
	if p.fresh && quote > 0 {
		p.out.WriteString(strings.Repeat(">", quote) + " ")
	}
	p.level = quote
	if p.item {
		mark := "- "
		if n := len(p.lists) - 1; n >= 0 && p.lists[n] >= 0 {
			mark = strconv.Itoa(p.lists[n]) + ". "
		}
		p.out.WriteString(mark)
	} else if p.blank && !p.fresh {
		p.out.WriteByte(' ')
	}
	p.blank, p.fresh, p.item = false, false, false
}

// due asks for line ends before the next text: 1 for a new line, 2 for a paragraph.
func (p *plainer) due(lines int) {
	p.lines = max(p.lines, lines)
	p.blank = false
}

// apart returns how many line ends there are around an element.
func apart(name string) int {
	switch name {
	case "p", "h1", "h2", "h3", "h4", "h5", "h6", "blockquote", "ul", "ol", "dl", "pre", "hr", "table", "figure":
		return 2
	case "div", "li", "tr", "dt", "dd", "address", "article", "aside", "center", "details", "footer", "form", "header", "main", "nav", "section",
		"summary", "caption", "fieldset", "figcaption", "body", "thead", "tbody", "tfoot":
		return 1
	}
	return 0
}

func (p *plainer) start(name string, more bool) {
	if withContent(name) {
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
	if !p.preview && !void(name) && strings.Contains(strings.ReplaceAll(style, " ", ""), "display:none") {
		p.skip(name)
		return
	}
	switch name {
	case "br":
		p.lines = min(p.lines+1, 3)
		p.blank = false
	case "td", "th":
		p.blank = true
	case "img":
		if !p.preview {
			p.text(alt)
		}
	case "pre":
		p.pre++
	case "a":
		p.href, p.link = safeLink(href), p.out.Len()
	}
	if n := apart(name); n > 0 {
		p.due(n)
	}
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
		p.due(2)
	}
}

func (p *plainer) end(name string) {
	switch name {
	case "pre":
		p.pre = max(0, p.pre-1)
	case "a":
		p.address()
	}
	if n := apart(name); n > 0 {
		p.due(n)
	}
	if name == "blockquote" {
		p.quote = max(0, p.quote-1)
	}
	if (name == "ol" || name == "ul") && len(p.lists) > 0 {
		p.lists = p.lists[:len(p.lists)-1]
	}
}

// address writes the address of the link that ends, if its text does not have it.
func (p *plainer) address() {
	text := p.out.String()[min(p.link, p.out.Len()):]
	address := strings.TrimPrefix(p.href, "mailto:")
	if !p.preview && address != "" && address[0] != '#' && len(address) <= maxAddress && strings.TrimSpace(text) != "" &&
		!strings.Contains(text, strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://"), "/")) {
		p.out.WriteString(" <" + address + ">")
	}
	p.href = ""
}
