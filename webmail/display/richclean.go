package display

import (
	"encoding/base64"
	"slices"
	"strings"

	"golang.org/x/net/html"
)

const (
	maxRichDepth = 200       // nested elements; browsers stop at 512
	maxRichToken = 512 << 10 // bytes of one tag, comment or text; the tokenizer keeps 32 bytes for each attribute
)

// RichOptions configure CleanRich.
type RichOptions struct {
	// Max is the size of the result, in bytes, at which writing stops.
	Max int

	// Image maps an image's src to the URL to write, or to "" to replace the image with its alt
	// text. It is not called for data: URLs, which are kept if they hold an image.
	Image func(src string) string

	// Editor writes styles as data-style attributes, because the page's Content-Security-Policy
	// forbids style attributes.
	Editor bool
}

// CleanRich sanitizes the HTML of a message that is being composed. It keeps text formatting,
// lists, quotes, tables, links and inline styles (from style or data-style attributes). It removes
// scripts, remote resources, hidden elements, and IDs and classes that could interfere with the
// page. Every element is closed inside its parent. The result is empty if it has neither text nor
// an image. The cut result is true if the source was too long or too deeply nested to keep whole.
//
// Time and memory are linear in the source because no tree is built; see the package comment.
func CleanRich(source string, o RichOptions) (rich string, cut bool) {
	w := richWriter{RichOptions: o, maxDepth: maxRichDepth}
	w.write(source)
	return w.result(), w.cut
}

// richTags maps each allowed element to its name in the output. Other elements lose their tags.
var richTags = allowlist(`a b big blockquote br caption center code col colgroup dd del div dl dt font h1 h2 h3 h4 h5 h6 hr i img ins li mark ol p
	pre q rp rt ruby s small span strike sub sup table tbody td tfoot th thead tr tt u ul bdi bdo`,
	map[string]string{
		"strong": "b", "em": "i", "cite": "i", "dfn": "i", "var": "i", "kbd": "code", "samp": "code", "image": "img", "dir": "ul", "menu": "ul",
		"listing": "pre", "plaintext": "pre", "xmp": "pre", "abbr": "span", "label": "span", "nobr": "span", "time": "span",
		"address": "div", "article": "div", "aside": "div", "body": "div", "details": "div", "fieldset": "div", "figcaption": "div", "figure": "div",
		"footer": "div", "form": "div", "header": "div", "hgroup": "div", "html": "div", "legend": "div", "main": "div", "nav": "div", "section": "div", "summary": "div",
	})

// richAttributes are copied unchanged on any element, because they affect only appearance.
var richAttributes = allowlist(`align bgcolor border cellpadding cellspacing color colspan dir face height lang nowrap reversed rowspan rules size span
	start type valign value width`, nil)

// A richWriter sanitizes one or more HTML documents and concatenates the results.
type richWriter struct {
	RichOptions
	maxDepth int
	sheet    *richSheet // the rules of the current text; nil ignores style sheets

	scanner
	out     strings.Builder
	open    []richElement
	page    richPage
	content bool // text or an image was written
	cut     bool
}

// A richElement is an open element.
type richElement struct {
	name      string // name in the source
	outName   string // name in the output
	id, class string // for style sheets
	written   bool
	hidden    bool // neither it nor its content is written
}

// A richTag holds the attributes of a start tag.
type richTag struct {
	richElement
	attrs                 []attribute // those in richAttributes
	href, src, alt, style string
	text, link            string // color attributes of the body element
}

func (w *richWriter) full() bool { return w.out.Len() > w.Max }

func (w *richWriter) hidden() bool { return len(w.open) > 0 && w.open[len(w.open)-1].hidden }

func (w *richWriter) result() string {
	if !w.content {
		return ""
	}
	return strings.TrimSpace(w.out.String())
}

// write sanitizes and appends an HTML document.
func (w *richWriter) write(source string) {
	w.scanner, w.page = newScanner(source), richPage{}
	w.SetMaxBuf(maxRichToken)
	for done := false; !done && !w.full(); {
		switch t := w.next(); t {
		case html.ErrorToken:
			done, w.cut = true, w.cut || w.Err() == html.ErrBufferExceeded
		case html.TextToken:
			w.text(string(w.Text()))
		case html.StartTagToken, html.SelfClosingTagToken:
			w.start(t)
		case html.EndTagToken:
			name, _ := w.TagName()
			w.end(string(name))
		}
	}
	w.closeFrom(0)
	w.cut = w.cut || w.full()
}

var textEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "\x00", "")

func (w *richWriter) text(s string) {
	if strings.TrimSpace(s) != "" {
		w.implyPage("")
	}
	if w.hidden() {
		return
	}
	if remaining := max(w.Max-w.out.Len(), 0); len(s) > remaining {
		s, w.cut = strings.ToValidUTF8(s[:remaining], ""), true
	}
	w.content = w.content || strings.TrimSpace(s) != ""
	_, _ = textEscaper.WriteString(&w.out, s) // writing to a buffer cannot fail
}

func (w *richWriter) start(t html.TokenType) {
	b, more := w.TagName()
	name := string(b)
	if dropsContent(name) || name == "textarea" {
		if t == html.StartTagToken || isRawText(name) {
			w.skip(name)
		}
		return
	}
	as, known := richTags[name]
	if !known {
		return
	}
	if w.implyPage(name); !w.prepareFor(as) {
		return
	}
	if !isVoid(as) && len(w.open) >= w.maxDepth {
		w.cut = true
		return
	}
	w.begin(w.readTag(richElement{name: name, outName: as, hidden: w.hidden()}, more))
}

// begin opens an element with the styles that apply to it.
func (w *richWriter) begin(tag richTag) {
	if !tag.hidden {
		tag.style, tag.hidden = richStyle(w.page.declarations(&tag) + w.sheet.declarations(&tag.richElement, w.open) + tag.style)
		w.cut = w.cut || w.sheet.exhausted()
	}
	if !tag.hidden {
		tag.written = w.writeTag(&tag)
	}
	if !isVoid(tag.outName) {
		w.open = append(w.open, tag.richElement)
	}
}

// readTag reads the attributes of the current tag. Only the first of any duplicates is kept.
func (w *richWriter) readTag(e richElement, more bool) richTag {
	tag := richTag{richElement: e}
	for more {
		var key, value []byte
		key, value, more = w.TagAttr()
		var field *string
		switch string(key) {
		case "id":
			field = &tag.id
		case "class":
			field = &tag.class
		case "href":
			field = &tag.href
		case "src":
			field = &tag.src
		case "alt":
			field = &tag.alt
		case "text":
			field = &tag.text
		case "link":
			field = &tag.link
		case "style", "data-style":
			field = &tag.style
		case "hidden":
			tag.hidden = true
		}
		if field != nil && *field == "" {
			*field = string(value)
		}
		name, ok := richAttributes[string(key)]
		if e.outName == "table" && string(key) == "role" && string(value) == "presentation" { // see isLayoutTable
			name, ok = "role", true
		}
		if ok && !slices.ContainsFunc(tag.attrs, func(a attribute) bool { return a.name == name }) {
			tag.attrs = append(tag.attrs, attribute{name, string(value)})
		}
	}
	return tag
}

// writeTag writes a start tag and reports whether it did. It omits a tag that would have no effect.
func (w *richWriter) writeTag(tag *richTag) bool {
	attrs := tag.attrs
	switch tag.outName {
	case "img":
		src := withoutControls(tag.src)
		if !isImageData(src) {
			src = w.Image(src)
		}
		if src == "" {
			w.text(tag.alt)
			return false
		}
		w.content = true
		attrs = slices.DeleteFunc(attrs, func(a attribute) bool {
			return (a.name == "width" || a.name == "height") && (a.value == "" || strings.Trim(a.value, "0123456789") != "")
		})
		attrs = append([]attribute{{"src", src}, {"alt", tag.alt}}, attrs...)
	case "a":
		if href := safeLink(tag.href); href != "" && href[0] != '#' {
			attrs = append([]attribute{{"href", href}}, attrs...)
		}
	}
	if tag.style != "" {
		name := "style"
		if w.Editor {
			name = "data-style"
		}
		attrs = append(attrs, attribute{name, tag.style})
	}
	if len(attrs) == 0 && (tag.outName == "a" || tag.outName == "span" || tag.outName == "font" || isPage(tag.name)) {
		return false
	}
	w.out.WriteString("<" + tag.outName)
	for _, a := range attrs {
		w.out.WriteString(" " + a.name + `="` + attributeEscaper.Replace(a.value) + `"`)
	}
	w.out.WriteByte('>')
	return true
}

var attributeEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", `"`, "&#34;", "\x00", "")

// ImageType returns the media type of a PNG, JPEG, GIF or WebP image, or "" for other data.
func ImageType(data []byte) string { return sniffImageType(data) }

// isImageData reports whether src is a data: URL that holds a PNG, JPEG, GIF or WebP image.
func isImageData(src string) bool {
	if len(src) < len("data:") || !strings.EqualFold(src[:len("data:")], "data:") || !isImageDataURL(src) {
		return false
	}
	_, data, _ := strings.Cut(src, ",")
	start, _ := base64.StdEncoding.DecodeString(data[:min(len(data), 2*PictureStart)]) // the bytes decoded before an error are enough
	return sniffImageType(start) != ""
}

func isHeading(name string) bool { return len(name) == 2 && name[0] == 'h' && isDigit(name[1]) }

// prepareFor does what a browser does before a start tag: it closes and opens any implied elements.
// It returns false for a tag that a browser would ignore.
func (w *richWriter) prepareFor(as string) bool {
	switch as {
	case "td", "th", "tr", "tbody", "thead", "tfoot", "caption", "colgroup", "col":
		return w.prepareInTable(as)
	case "table":
		if at := w.innermost("table", "td", "th", "caption"); at >= 0 && w.open[at].outName == "table" {
			w.closeFrom(at)
		}
	case "li":
		w.closeUnless("li", "ul", "ol", "blockquote")
	case "dd", "dt":
		w.closeUnless("dd", "dl")
		w.closeUnless("dt", "dl")
	case "a":
		w.closeUnless("a")
	}
	if blockBreaks(as) > 0 {
		w.closeUnless("p")
	}
	if n := len(w.open) - 1; n >= 0 && isHeading(as) && isHeading(w.open[n].outName) {
		w.closeFrom(n)
	}
	return true
}

func (w *richWriter) prepareInTable(as string) bool {
	parents := []string{"table"}
	switch as {
	case "td", "th":
		parents = append(parents, "tbody", "thead", "tfoot", "tr")
	case "tr":
		parents = append(parents, "tbody", "thead", "tfoot")
	case "col":
		parents = append(parents, "colgroup")
	}
	at := w.innermost(parents...)
	if at < 0 {
		return false
	}
	w.closeFrom(at + 1)
	if (as == "td" || as == "th") && w.open[at].outName != "tr" {
		row := richElement{name: "tr", outName: "tr", hidden: w.hidden(), written: !w.hidden()}
		if w.open = append(w.open, row); row.written {
			w.out.WriteString("<tr>")
		}
	}
	return true
}

// innermost returns the index of the innermost open element that is written as one of names, or -1.
func (w *richWriter) innermost(names ...string) int {
	for i := len(w.open) - 1; i >= 0; i-- {
		if slices.Contains(names, w.open[i].outName) {
			return i
		}
	}
	return -1
}

// closeUnless closes the innermost open element with the given output name, unless a table or an
// element listed in barriers is open inside it.
func (w *richWriter) closeUnless(name string, barriers ...string) {
	if at := w.innermost(append(barriers, name, "table")...); at >= 0 && w.open[at].outName == name {
		w.closeFrom(at)
	}
}

// end handles an end tag. The tag cannot close elements outside the innermost table.
func (w *richWriter) end(name string) {
	if isPage(name) { // browsers put what follows into the body
		return
	}
	for i := len(w.open) - 1; i >= 0; i-- {
		if e := &w.open[i]; e.name == name || isHeading(name) && isHeading(e.name) {
			w.closeFrom(i)
			return
		} else if e.outName == "table" {
			return
		}
	}
}

// closeFrom closes the open element at the given index and all elements inside it.
func (w *richWriter) closeFrom(from int) {
	for _, e := range slices.Backward(w.open[from:]) {
		if e.written {
			w.out.WriteString("</" + e.outName + ">")
		}
	}
	w.open = w.open[:from]
}
