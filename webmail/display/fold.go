package display

import (
	"bytes"
	"slices"
	"strings"

	"golang.org/x/net/html"
)

// quoteTagHints are strings that mail clients put in the HTML tags that introduce quoted text. A
// message that contains none of them is not scanned for a quote.
var quoteTagHints = [...]string{
	"gmail_quote", `type="cite"`, "type=cite", "moz-cite-prefix", "appendonsend", "divrplyfwdmsg", "yahoo_quoted", "protonmail_quote",
	"tutanota_quote", `name="quote"`, "zmail_extra", "zwchr", "reference-message-container", "border-top:solid #", "border-top: solid #", "outlookmessageheader",
}

// A quoteFinder finds the quote at the end of an HTML message. A quote that is followed or
// interrupted by new text must stay visible, and so must a forwarded message.
type quoteFinder struct {
	scanner
	sawText bool // there is text before the quote
	start   int  // offset of the quote, or -1
	intro   int  // offset of an attribution line before the quote element, or -1
	outer   int  // offset of a div without attributes that directly precedes the next tag, or -1
	empty   int  // offset of a div that so far contains only line breaks, or -1

	element string // name of the element that contains the quote; if empty, the quote runs to the end
	depth   int    // open elements with that name
	closed  bool   // the quote has ended
	around  int    // offset of a div whose first content is the quote, or -1
	ended   int    // end tags seen since the quote ended
	atStart bool   // no text of the quote has been read yet

	level      int  // open blockquote elements
	startLevel int  // the level outside the quote
	answerable bool // the quote is Gmail's div and a blockquote in it has ended, so an answer may follow inside the div
	gmail      bool // the quote is Gmail's div
}

// findQuote returns the offset of the quote to collapse in an HTML text, or -1.
func findQuote(text string) int {
	lower := strings.ToLower(text)
	found := false
	for _, mark := range quoteTagHints {
		found = found || strings.Contains(lower, mark)
	}
	if !found {
		return -1
	}
	q := quoteFinder{scanner: newScanner(text), start: -1, intro: -1, outer: -1, empty: -1}
	for {
		switch t := q.next(); t {
		case html.ErrorToken:
			return q.start
		case html.TextToken:
			q.text(strings.TrimSpace(string(q.Text())))
		case html.StartTagToken:
			q.tag()
		case html.EndTagToken:
			q.end()
		}
	}
}

func (q *quoteFinder) end() {
	q.empty = -1
	b, _ := q.TagName()
	name := string(b)
	if name == "blockquote" {
		q.level, q.answerable = max(q.level-1, 0), q.gmail
	}
	switch {
	case q.closed:
		q.ended++
	case q.start >= 0 && q.level < q.startLevel: // a quote cannot outlast the blockquote that it is in
		q.closed, q.ended = true, 0
	case q.element != "" && name == q.element:
		q.depth--
		q.closed, q.ended = q.depth == 0, 0
	}
}

func (q *quoteFinder) text(s string) {
	if strings.Trim(s, "\u00a0\u200b\ufeff ") == "" {
		return
	}
	q.empty = -1
	switch {
	case q.start < 0:
		q.sawText = q.sawText || q.intro < 0
	case q.outside(), q.atStart && strings.HasPrefix(s, "---------- "): // Gmail's marker for a forward, in any language
		q.reset()
	}
	q.atStart = false
}

// outside reports whether content at this point was written by the message's author.
func (q *quoteFinder) outside() bool { return q.closed || q.answerable && q.level == q.startLevel }

// isEmbeddedImage reports whether the current img tag shows a part of the message. Unlike a remote
// image, which is often a tracking pixel, that can be an answer.
func (q *quoteFinder) isEmbeddedImage(more bool) bool {
	for more {
		var key, value []byte
		if key, value, more = q.TagAttr(); string(key) == "src" {
			return bytes.HasPrefix(value, []byte("cid:")) || bytes.HasPrefix(value, []byte("data:"))
		}
	}
	return false
}

// reset discards the candidate quote and treats it as ordinary text.
func (q *quoteFinder) reset() {
	q.start, q.intro, q.element, q.closed, q.sawText = -1, -1, "", false, true
}

func (q *quoteFinder) tag() {
	b, more := q.TagName()
	name := string(b)
	if dropsContent(name) {
		q.skip(name)
		return
	}
	if name == "blockquote" {
		defer func() { q.level++ }()
	}
	if q.start >= 0 {
		if name == q.element {
			q.nestedStart(name)
		} else if name == "img" && q.outside() && q.isEmbeddedImage(more) {
			q.reset()
		}
		return
	}
	if name == "div" {
		q.around, q.empty = q.empty, q.from
	} else if name != "br" {
		q.around, q.empty = q.empty, -1
	}
	outer := q.outer
	if q.outer = -1; name == "div" && !more {
		q.outer = q.from
	}
	if !more || name != "div" && name != "blockquote" && name != "hr" && name != "table" {
		return
	}
	var mark strings.Builder
	for more {
		var key, value []byte
		key, value, more = q.TagAttr()
		switch string(key) {
		case "class", "id", "type", "style", "name":
			mark.WriteString(string(key) + "=" + strings.ToLower(string(value)) + " ")
		}
	}
	q.checkQuoteStart(name, mark.String(), outer)
}

// nestedStart handles a start tag with the same name as the quote's element. Mail on iOS puts the
// attribution line in its own blockquote inside a div, followed by the actual quote.
func (q *quoteFinder) nestedStart(name string) {
	switch {
	case !q.closed:
		q.depth++
	case name != "blockquote":
	case q.ended == 1 && q.around >= 0:
		q.start, q.around = q.around, -1
		fallthrough
	case q.ended == 0:
		q.closed, q.depth = false, 1
	}
}

// checkQuoteStart checks whether a start tag's attributes identify it as the start of a quote. The outer
// parameter is the offset of the div whose first child the element is, or -1.
func (q *quoteFinder) checkQuoteStart(name, attributes string, outer int) {
	has := func(words ...string) bool {
		return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(attributes, word) })
	}
	switch {
	case has("moz-cite-prefix"):
		q.intro = q.from
		return
	case name == "blockquote" && has("type=cite"), has("gmail_quote", "yahoo_quoted", "protonmail_quote", "tutanota_quote",
		"name=quote ", "class=zmail_extra "): // GMX, Zoho
		q.element, q.depth = name, 1
	case has("appendonsend", "divrplyfwdmsg", "zwchr", "reference-message-container", "outlookmessageheader"):
		q.element = ""
	case name == "div" && has("border-top:solid #e1e1e1", "border-top:solid #b5c4df"):
		if q.element = ""; outer >= 0 { // Outlook's div contains only the header of the quoted message
			q.intro = outer
		}
	default:
		return
	}
	if !q.sawText {
		q.element, q.intro = "", -1 // no new text precedes the quote, so keep it visible
		return
	}
	q.atStart, q.startLevel = true, q.level
	q.gmail, q.answerable = name == "div" && has("gmail_quote"), false
	if q.start = q.from; q.intro >= 0 {
		q.start = q.intro
	}
}
