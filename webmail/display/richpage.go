package display

import (
	"slices"
	"strings"
)

// A richPage tracks the html and body elements of a document. Both are written as div elements.
// Browsers ignore color attributes on a div, so those attributes are converted to styles; otherwise
// light text would lose its dark background.
type richPage struct {
	html, body bool   // the element has been opened
	link       string // the color of links
}

func isPage(name string) bool { return name == "html" || name == "body" }

// implyPage opens the html and body elements if the source omits them, so that style rules for them
// still apply. The argument is the name of the upcoming start tag, or "" if text follows.
func (w *richWriter) implyPage(next string) {
	imply := func(name string, begun *bool) {
		if !*begun && next != name && w.sheet != nil {
			w.begin(richTag{richElement: richElement{name: name, outName: "div", hidden: w.hidden()}})
		}
		*begun = true
	}
	if imply("html", &w.page.html); next != "html" {
		imply("body", &w.page.body)
	}
}

// declarations returns the CSS equivalent of those body color attributes that affect the given tag.
// It removes the attributes that it replaces.
func (p *richPage) declarations(tag *richTag) (css string) {
	add := func(property, color string) {
		if color != "" {
			css += property + ":" + color + ";"
		}
	}
	switch tag.name {
	case "html":
		tag.attrs = slices.DeleteFunc(tag.attrs, func(a attribute) bool { return a.name != "dir" })
	case "body":
		if i := slices.IndexFunc(tag.attrs, func(a attribute) bool { return a.name == "bgcolor" }); i >= 0 {
			add("background-color", legacyColor(tag.attrs[i].value))
			tag.attrs = slices.Delete(tag.attrs, i, i+1)
		}
		add("color", legacyColor(tag.text))
		if p.link == "" {
			p.link = legacyColor(tag.link)
		}
	case "a":
		if tag.href != "" {
			add("color", p.link)
		}
	}
	return css
}

// legacyColor converts a color attribute to CSS, or returns "" if browsers ignore it. It follows
// "rules for parsing a legacy color value" in the HTML standard, except that it treats any word as
// a color name.
func legacyColor(value string) string {
	const hex, maxLength, maxName = "0123456789abcdef", 128, 20
	value = strings.ToLower(strings.TrimSpace(value))
	switch {
	case value == "" || value == "transparent":
		return ""
	case len(value) <= maxName && strings.Trim(value, "abcdefghijklmnopqrstuvwxyz") == "" && strings.Trim(value, hex) != "",
		len(value) == 4 && value[0] == '#' && strings.Trim(value[1:], hex) == "":
		return value
	}
	digits := strings.Map(func(r rune) rune {
		if strings.ContainsRune(hex, r) {
			return r
		}
		return '0'
	}, strings.TrimPrefix(value[:min(len(value), maxLength)], "#"))
	n := max((len(digits)+2)/3, 1)
	digits += strings.Repeat("0", 3*n-len(digits))
	from := max(n-8, 0)
	for n-from > 2 && digits[from] == '0' && digits[n+from] == '0' && digits[2*n+from] == '0' {
		from++
	}
	color := "#"
	for i := range 3 {
		part := "0" + digits[i*n+from:i*n+min(from+2, n)]
		color += part[len(part)-2:]
	}
	return color
}
