package display

import (
	"bufio"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/html"
)

var (
	// addedLink matches a link from LinkRich. CleanRich writes neither target nor rel.
	addedLink = regexp.MustCompile(`<a href="[^"]*" target="_blank" rel="noopener noreferrer">([^<]*)</a>`)

	// continuedWord matches the rest of a word after a change of formatting.
	continuedWord = regexp.MustCompile(`^(</?(b|i|u|s|font|span)( [^>]*)?>)+[.?:]?[\w/@#%=-]`)
)

// LinkRich turns the URLs and email addresses in the output of CleanRich into links. If the result
// would exceed maxBytes, it returns rich unchanged.
func LinkRich(rich string, maxBytes int) string {
	var out strings.Builder
	w := bufio.NewWriter(&out)
	openLinks := 0
	midWord := false // the previous run ended inside a word
	s := newScanner(rich)
	for t := s.next(); t != html.ErrorToken && out.Len() <= maxBytes; t = s.next() {
		token := rich[s.from:s.at]
		switch {
		case t == html.TextToken && openLinks == 0:
			midWord = linkRun(w, token, rich[s.at:], midWord)
			continue
		case strings.HasPrefix(token, "<a "):
			openLinks++
		case token == "</a>":
			openLinks--
		}
		w.WriteString(token)
	}
	_ = w.Flush() // writing to a buffer cannot fail
	if out.Len() > maxBytes || s.at < len(rich) {
		return rich
	}
	return out.String()
}

// linkRun writes a run of escaped text with links, given the HTML that follows it and whether it
// starts inside a word. It reports whether it ends inside one.
func linkRun(w *bufio.Writer, escaped, rest string, startsMidWord bool) (endsMidWord bool) {
	isContinued := continuedWord.MatchString(rest)
	last, _ := utf8.DecodeLastRuneInString(escaped)
	endsMidWord = isContinued && last < utf8.RuneSelf && isLocalPart(string(last))
	hasURL := strings.Contains(escaped, "://") || strings.Contains(strings.ToLower(escaped), "www.")
	// Mail clients recognize the line that introduces a quote, which is therefore left as it is.
	isAttribution := strings.HasSuffix(escaped, ":") && strings.HasPrefix(rest, "</div><blockquote")
	hasAddress := strings.Contains(escaped, "@") && !isAttribution
	if !hasURL && !hasAddress {
		w.WriteString(escaped)
		return endsMidWord
	}
	text := html.UnescapeString(escaped)
	inWord := func(r rune) bool { return !endsWord(r) }
	if startsMidWord && !hasURL { // the end of an address can be someone else's address
		after := strings.TrimLeftFunc(text, inWord)
		escape(w, text[:len(text)-len(after)])
		text = after
	}
	whole := text
	if isContinued { // a link to part of a URL would lead to the wrong place
		whole = strings.TrimRightFunc(text, inWord)
	}
	linkText(w, whole, "")
	escape(w, text[len(whole):])
	return endsMidWord
}

// UnlinkRich removes the links that LinkRich added. Otherwise, a URL that is corrected in a reopened
// draft would keep its old target.
func UnlinkRich(rich string) string { return addedLink.ReplaceAllString(rich, "$1") }
