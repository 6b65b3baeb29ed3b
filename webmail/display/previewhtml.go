package display

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/html"

	"github.com/covey-mail/covey/internal/clutter"
)

// maxMenuItem is the average number of characters up to which links are a menu. Headlines are longer.
const maxMenuItem = 24

var hiddenStyle = regexp.MustCompile(`(?i)display\s*:\s*none`)

// An openingReader converts the start of an HTML part to text, and notes which lines are menus.
type openingReader struct {
	textConverter
	menus map[string]bool

	inLink bool
	line   linkCount // of the last line in out
}

// A linkCount says how much of a line consists of links.
type linkCount struct {
	start    int // offset of the line
	links    int
	unlinked bool // the line has words outside its links
}

// htmlOpening returns the opening of an HTML document.
func htmlOpening(source string) opening {
	if quote := findQuote(source); quote >= 0 {
		source = source[:quote] + "<blockquote>…" // not all quotes are blockquote elements
	}
	r := openingReader{textConverter: textConverter{scanner: newScanner(source), preview: true, lineStart: true}, menus: make(map[string]bool)}
	for t := r.next(); t != html.ErrorToken && r.out.Len() <= previewText; t = r.next() {
		switch t {
		case html.TextToken:
			r.addText(string(r.Text()))
		case html.StartTagToken, html.SelfClosingTagToken:
			r.startTag()
		case html.EndTagToken:
			name, _ := r.TagName()
			r.inLink = r.inLink && string(name) != "a"
			r.end(string(name))
		}
	}
	r.endLine(r.out.Len())
	return opening{lines: trimmedLines(r.out.String(), Options{}), menus: r.menus, isHTML: true}
}

func (r *openingReader) startTag() {
	tag := r.scanner.text[r.from:r.at]
	b, more := r.TagName()
	name := string(b)
	// Hidden text at the very start is written for previews. Later, it is the layout for another screen.
	if r.out.Len() > 0 && !isVoid(name) && hiddenStyle.MatchString(tag) {
		r.skip(name)
		return
	}
	r.start(name, more)
	switch name {
	case "a":
		r.inLink = r.href != ""
	case "td", "th": // "View in browser" is often in the cell next to the opening line
		r.breakLines(1)
	}
}

func (r *openingReader) addText(text string) {
	before := r.out.Len()
	r.textConverter.text(text)
	added := r.out.String()[before:]
	if i := strings.LastIndexByte(added, '\n'); i >= 0 {
		r.endLine(before)
		r.line = linkCount{start: before + i + 1}
	}
	switch {
	case !clutter.HasWords(added):
	case r.inLink:
		r.line.links++
	default:
		r.line.unlinked = true
	}
}

// endLine records whether the line that ends at an offset is a menu, such as "Women | Men | Sale".
func (r *openingReader) endLine(end int) {
	text := strings.TrimSpace(r.out.String()[r.line.start:end])
	if !r.line.unlinked && utf8.RuneCountInString(text) <= r.line.links*maxMenuItem {
		r.menus[text] = true
	}
}
