package webmail

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"html/template"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// gridStyle has CSS declarations by class. The Content-Security-Policy forbids style attributes, so
// positions and colors go into one style element, which the policy allows by its hash.
type gridStyle map[string]string

// number returns a class, after a space, that sets a custom property.
func (s gridStyle) number(property string, n int) string {
	class := property + strconv.Itoa(n)
	if s[class] == "" {
		s[class] = fmt.Sprintf("--%s:%d", property, n)
	}
	return " " + class
}

// color returns a class that sets --color to a calendar's color.
func (s gridStyle) color(stored string) string {
	color := shownColor(stored)
	class := "color" + color[1:]
	s[class] = "--color:" + color
	return class
}

// CSS returns the style sheet.
func (s gridStyle) CSS() template.CSS {
	var b strings.Builder
	for _, class := range slices.Sorted(maps.Keys(s)) {
		fmt.Fprintf(&b, ".%s{%s}", class, s[class])
	}
	return template.CSS(b.String())
}

func allowStyle(h http.Header, style template.CSS) {
	const header = "Content-Security-Policy"
	sum := sha256.Sum256([]byte(style))
	allowed := "style-src 'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
	h.Set(header, strings.Replace(h.Get(header), "style-src", allowed, 1))
}
