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

// HTML sanitizes untrusted HTML. The result runs no code and fetches only what o allows. It may
// include style sheets, so it must never be embedded in a page: put it in the body of a document
// served with the headers from Policy. If o has no charset, the one declared in the HTML is used.
func HTML(dst io.Writer, src io.Reader, o Options) (Report, error) {
	text, cut, err := readText(src, o, charset.FromHTML)
	if err != nil {
		return Report{}, err
	}
	w := bufio.NewWriter(dst)
	c := newCleaner(w, text, o)
	c.run()
	c.report.Cut = c.report.Cut || cut
	return c.report, w.Flush()
}

// A cleaner sanitizes one HTML part.
type cleaner struct {
	scanner
	w      *bufio.Writer
	o      Options
	report Report

	// writeImageURL writes the URL of an image in the same message. If there is no such image, it writes
	// nothing and returns false.
	writeImageURL func(name string) bool
	page          bool         // this part's html and body attributes apply to the document
	links         *linkChecker // nil if links are not checked
	fold          fold

	tags  int
	attrs []attribute
	open  map[string]int // number of unclosed start tags, by name
}

type attribute struct{ name, value string }

func newCleaner(w *bufio.Writer, text string, o Options) *cleaner {
	c := &cleaner{scanner: newScanner(text), w: w, o: o, open: make(map[string]int)}
	c.writeImageURL = func(name string) bool {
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
		t := c.next()
		c.updateFold()
		switch t {
		case html.ErrorToken:
			c.report.Cut = c.report.Cut || c.truncated()
			c.close()
			return
		case html.TextToken:
			text := string(c.Text())
			escape(c.w, text)
			if c.links != nil {
				c.links.addText(text)
			}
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
			if string(name) == "a" {
				c.endLink()
			}
		}
	}
}

func (c *cleaner) start(t html.TokenType) {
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
	case "a":
		c.endLink()
		c.link()
		if c.links != nil {
			c.links.target = c.value("href")
		}
	case "area":
		c.link()
	}
	c.write(name)
	if !isVoid(name) {
		c.open[name]++
	}
}

// unknown handles the start tag of an element that is not on the allowlist.
func (c *cleaner) unknown(name string, t html.TokenType, more bool) {
	switch {
	case name == "style":
		c.attributes(more)
		c.sheet()
	case (name == "svg" || name == "math") && t == html.SelfClosingTagToken:
	case dropsContent(name):
		c.skip(name)
	case name == "html" && c.page, name == "body":
		c.attributes(more)
		if !c.page {
			name = "div"
			c.open[name]++
		}
		c.write(name) // the browser merges the attributes into the existing element
	}
}

func (c *cleaner) end(name string) {
	if name == "" || c.open[name] == 0 {
		return
	}
	if c.postpone(name) {
		return
	}
	c.open[name]--
	c.w.WriteString("</" + name + ">")
}

// close writes the missing end tags, so that the next part is not nested in this one.
func (c *cleaner) close() {
	c.endLink()
	c.endFold()
	c.closeTo(nil)
}

// closeTo writes end tags until only the given numbers of elements are open. Tables are closed first,
// because an end tag inside a table cannot close an element outside it.
func (c *cleaner) closeTo(keep map[string]int) {
	names := slices.Sorted(maps.Keys(c.open))
	for _, name := range append([]string{"table"}, names...) {
		for ; c.open[name] > keep[name]; c.open[name]-- {
			if !hasOptionalEnd(name) {
				c.w.WriteString("</" + name + ">")
			}
		}
	}
}

// attributes reads the current tag's allowed attributes. Only the first of any duplicates is kept.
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

// value returns an attribute of the current tag, or "" if it is missing.
func (c *cleaner) value(name string) string {
	for _, a := range c.attrs {
		if a.name == name {
			return a.value
		}
	}
	return ""
}

func (c *cleaner) set(name, value string) {
	c.attrs = slices.DeleteFunc(c.attrs, func(a attribute) bool { return a.name == name })
	c.attrs = append(c.attrs, attribute{name, value})
}

func (c *cleaner) write(name string) {
	c.w.WriteString("<" + name)
	c.writeAttributes(name)
}

// writeAttributes finishes a start tag. It skips src and media, which are handled separately.
func (c *cleaner) writeAttributes(name string) {
	for _, a := range c.attrs {
		switch a.name {
		case "style":
			if a.value = declarations(a.value, name == "html" || name == "body"); a.value == "" {
				continue
			}
			c.report.colors = max(c.report.colors, declarationColors(a.value, name == "a"))
		case "color", "text":
			c.report.colors = max(c.report.colors, textColor(a.value))
		case "bgcolor":
			c.report.colors = max(c.report.colors, backgroundColor(a.value))
		case "link", "vlink", "alink":
			c.report.colors = max(c.report.colors, neutral)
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

// link sanitizes the current tag's href. Links open in a new tab, without a referrer or access to
// the opener.
func (c *cleaner) link() {
	href := composeLink(safeLink(c.value("href")), c.o.Letters)
	c.set("href", href)
	if href != "" && href[0] != '#' {
		c.set("target", "_blank")
		c.set("rel", "noopener noreferrer")
	}
}

// sheet sanitizes and writes the content of a style element.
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
	c.report.Dark, c.report.colors = c.report.Dark || dark, max(c.report.colors, sheetColors(out))
	if out != "" {
		c.w.WriteString("<style>" + out + "</style>")
	}
}

// escape writes s escaped for use as text or as a double-quoted attribute value. It drops control
// characters.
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
