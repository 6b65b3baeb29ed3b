// Package pagetext finds the text that is not translated on a page in the pseudo-language.
package pagetext

import (
	"regexp"
	"slices"

	"golang.org/x/net/html"
)

var (
	word = regexp.MustCompile(`[A-Za-z]{2}`)
	// Addresses, host and file names, search operators, subject prefixes, and the names of products and
	// protocols are the same in all languages.
	name = regexp.MustCompile(`\S*\w[@./:]\w\S*|Auto:|\b(Covey|CalDAV|CardDAV|IMAP|POP3|SMTP|SSL|TLS|STARTTLS|UTC)\b`)
)

// Attr returns the value of an attribute, and whether the element has it.
func Attr(n *html.Node, key string) (string, bool) {
	for _, a := range n.Attr {
		if a.Key == key {
			return a.Val, true
		}
	}
	return "", false
}

// Untranslated returns the texts and labels that have ASCII words. It skips code, and elements that declare
// their own language.
func Untranslated(n *html.Node) (found []string) {
	check := func(text string) {
		if word.MatchString(name.ReplaceAllString(text, "")) {
			found = append(found, text)
		}
	}
	if n.Type == html.TextNode {
		check(n.Data)
	}
	if _, own := Attr(n, "lang"); own && n.Data != "html" || slices.Contains([]string{"code", "kbd", "style"}, n.Data) {
		return found
	}
	for _, key := range []string{"title", "alt", "label", "placeholder", "aria-label", "aria-description", "data-label"} {
		value, _ := Attr(n, key)
		check(value)
	}
	for child := range n.ChildNodes() {
		found = append(found, Untranslated(child)...)
	}
	return found
}
