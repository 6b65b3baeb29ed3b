package display

import (
	"bufio"
	"io"
	"maps"
	"slices"
	"strings"

	"golang.org/x/net/html"

	"github.com/covey-mail/covey/internal/charset"
)

// HTML writes foreign HTML anew, with nothing in it that runs, and nothing that is fetched but what
// o allows. It is the content of a body, with style sheets: for a document that has the headers of
// Policy, never for a page. A character set that o does not name is the one the text declares.
func HTML(dst io.Writer, src io.Reader, o Options) (Report, error) {
	text, cut, err := readText(src, o, charset.Declared)
	if err != nil {
		return Report{}, err
	}
	w := bufio.NewWriter(dst)
	c := newCleaner(w, text, o)
	c.run()
	c.report.Cut = c.report.Cut || cut
	return c.report, w.Flush()
}

// A cleaner writes one HTML text anew.
type cleaner struct {
	scanner
	w      *bufio.Writer
	o      Options
	report Report

	// picture writes the URL of a picture of the same message; false: there is none, and nothing was
	// written.
	picture func(name string) bool
	page    bool // the text's html and body are those of the document
	fold    int  // where the quote begins that is folded; -1 for none

	tags  int
	attrs []attribute
	open  map[string]int // start tags written without an end tag
}

type attribute struct{ name, value string }

func newCleaner(w *bufio.Writer, text string, o Options) *cleaner {
	c := &cleaner{scanner: newScanner(text), w: w, o: o, fold: -1, open: make(map[string]int)}
	c.picture = func(name string) bool {
		url := ""
		if o.Images != nil {
			url = o.Images(name)
		}
		escape(w, url)
		return url != ""
	}
	return c
}

func (c *cleaner) run() {
	for {
		switch t := c.next(); t {
		case html.ErrorToken:
			c.report.Cut = c.report.Cut || c.truncated()
			c.close()
			return
		case html.TextToken:
			escape(c.w, string(c.Text()))
		case html.StartTagToken, html.SelfClosingTagToken:
			if c.tags++; c.tags > maxTags {
				c.report.Cut = true
				c.close()
				return
			}
			c.start(t)
		case html.EndTagToken:
			name, _ := c.TagName()
			c.end(tags[string(name)])
		}
	}
}

func (c *cleaner) start(t html.TokenType) {
	if c.from == c.fold {
		c.w.WriteString(`<details class="covey-quote"><summary>` + foldedQuote + `</summary>`)
		c.open["details"]++
	}
	b, more := c.TagName()
	name, known := tags[string(b)]
	if !known {
		c.unknown(string(b), t, more)
		return
	}
	c.attributes(more)
	switch name {
	case "img":
		c.image()
		return
	case "a", "area":
		c.link()
	}
	c.write(name)
	if !void(name) {
		c.open[name]++
	}
}

// unknown takes the start tag of an element that is not written.
func (c *cleaner) unknown(name string, t html.TokenType, more bool) {
	switch {
	case name == "style":
		c.attributes(more)
		c.sheet()
	case (name == "svg" || name == "math") && t == html.SelfClosingTagToken:
	case withContent(name):
		c.skip(name)
	case name == "html" && c.page, name == "body":
		c.attributes(more)
		if !c.page {
			name = "div"
			c.open[name]++
		}
		c.write(name) // a browser gives the attributes to the one that there is
	}
}

func (c *cleaner) end(name string) {
	if name == "" || c.open[name] == 0 {
		return
	}
	c.open[name]--
	c.w.WriteString("</" + name + ">")
}

// close writes the end tags that are missing, so that what comes next stands beside this text. Those
// of tables come first: others do not reach out of one.
func (c *cleaner) close() {
	names := slices.Sorted(maps.Keys(c.open))
	for _, name := range append([]string{"table"}, names...) {
		for ; c.open[name] > 0; c.open[name]-- {
			if !endless(name) {
				c.w.WriteString("</" + name + ">")
			}
		}
	}
}

// attributes reads those of the current tag that may be written. Of a name that comes twice the first
// counts.
func (c *cleaner) attributes(more bool) {
	c.attrs = c.attrs[:0]
	for more {
		var key, value []byte
		key, value, more = c.TagAttr()
		name, ok := attributes[string(key)]
		if ok && name != "src" && len(value) > maxAttribute {
			c.report.Cut = true
			continue
		}
		if ok && !slices.ContainsFunc(c.attrs, func(a attribute) bool { return a.name == name }) {
			c.attrs = append(c.attrs, attribute{name, string(value)})
		}
	}
}

// value returns the value of an attribute of the current tag, empty if it is not there.
func (c *cleaner) value(name string) string {
	for _, a := range c.attrs {
		if a.name == name {
			return a.value
		}
	}
	return ""
}

// set gives an attribute of the current tag its value.
func (c *cleaner) set(name, value string) {
	c.attrs = slices.DeleteFunc(c.attrs, func(a attribute) bool { return a.name == name })
	c.attrs = append(c.attrs, attribute{name, value})
}

func (c *cleaner) write(name string) {
	c.w.WriteString("<" + name)
	c.writeAttributes(name)
}

// writeAttributes writes the rest of a start tag: all attributes but src and media, which are matters of image and sheet.
func (c *cleaner) writeAttributes(name string) {
	for _, a := range c.attrs {
		switch a.name {
		case "style":
			if a.value = declarations(a.value, name == "html" || name == "body"); a.value == "" {
				continue
			}
		case "href":
			if name != "a" && name != "area" || a.value == "" {
				continue
			}
		case "usemap":
			if !strings.HasPrefix(a.value, "#") {
				continue
			}
		case "src", "media":
			continue
		}
		c.w.WriteString(" " + a.name + `="`)
		escape(c.w, a.value)
		c.w.WriteByte('"')
	}
	c.w.WriteByte('>')
}

// link makes the current tag's href safe: a link opens a page of its own, which learns nothing of
// this one.
func (c *cleaner) link() {
	href := letterLink(safeLink(c.value("href")), c.o.Letters)
	c.set("href", href)
	if href != "" && href[0] != '#' {
		c.set("target", "_blank")
		c.set("rel", "noopener noreferrer")
	}
}

// sheet writes the style sheet that comes next.
func (c *cleaner) sheet() {
	if c.next() != html.TextToken {
		return // it is empty
	}
	if len(c.Raw()) > maxStyleSheet {
		c.report.Cut = true
		return
	}
	css := string(c.Text())
	if media := c.value("media"); media != "" {
		if strings.ContainsAny(media, "{};") {
			return
		}
		css = "@media " + media + "{" + css + "}"
	}
	out, dark := styleSheet(css)
	c.report.Dark = c.report.Dark || dark
	if out != "" {
		c.w.WriteString("<style>" + out + "</style>")
	}
}

// escape writes s as text or as an attribute's value in double quotes.
func escape(w *bufio.Writer, s string) {
	from := 0
	for i := 0; i < len(s); i++ {
		as := ""
		switch c := s[i]; {
		case c == '&':
			as = "&amp;"
		case c == '<':
			as = "&lt;"
		case c == '>':
			as = "&gt;"
		case c == '"':
			as = "&#34;"
		case c >= ' ' && c != 0x7f, c == '\n', c == '\t':
			continue
		}
		w.WriteString(s[from:i])
		w.WriteString(as)
		from = i + 1
	}
	w.WriteString(s[from:])
}
