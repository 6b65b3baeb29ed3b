package webmail

import (
	"bytes"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/net/html"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/testenv/pagetext"
)

// An openedPage is what a reader sees of a message. It is taken from the pages alone, so that it does not
// depend on how a search extracts text.
type openedPage struct {
	name       string   // of the message's file
	sender     string   // the display name
	text       string   // of the body
	folded     string   // the part of text that is in closed quotes
	plainText  string   // the body with "Show plain text", which a reply may quote instead
	words      []string // of the subject, addresses, body, events, file names and attached messages; sorted
	listsFiles bool

	id, parentID, topic string // from the header; the topic is the end of the subject
}

// openMessage returns the page of a message in the Inbox, given its source.
func (s *site) openMessage(uid string, source []byte) *openedPage {
	path := "/message?folder=INBOX&uid=" + uid
	page := s.openPage(path)
	page.plainText = s.openPage(path + "&as=text").text
	if sum, err := message.Parse(bytes.NewReader(source)); err == nil {
		page.id = strings.TrimSpace(sum.Header.MessageID)
		page.parentID = strings.TrimSpace(sum.Header.InReplyTo)
		subject := sum.Header.SubjectText()
		page.topic = subject[max(0, len(subject)-15):]
	}
	return page
}

func (s *site) parsePage(path string) *html.Node {
	w := s.do(path, nil)
	if w.Code != http.StatusOK {
		s.t.Fatalf("%s: status %d", path, w.Code)
	}
	root, err := html.Parse(w.Body)
	if err != nil { // the parser has a limit on nesting, which browsers lack
		s.t.Logf("%s: %v", path, err)
		return new(html.Node)
	}
	return root
}

func (s *site) openPage(path string) *openedPage {
	page := new(openedPage)
	var labels []string
	for _, article := range elements(s.parsePage(path), "article.open") {
		for _, selector := range []string{"h1", "dd", "h2"} {
			for _, n := range elements(article, selector) {
				labels = append(labels, textOf(n))
			}
		}
		if names := elements(article, "h2"); len(names) > 0 {
			page.sender = textOf(names[0])
		}
		for _, n := range elements(article, "div.body") {
			page.addBody(n)
		}
		for _, n := range elements(article, "iframe.body") {
			page.addBody(s.parsePage(attrOf(n, "src")))
		}
		for _, files := range elements(article, "ul.files") {
			page.listsFiles = true
			labels = append(labels, s.fileTexts(files)...)
		}
	}
	page.words = wordsOf(strings.Join(labels, " ") + " " + page.text)
	slices.Sort(page.words)
	page.words = slices.Compact(page.words)
	return page
}

// fileTexts returns the names in a list of attachments, and the words of the attached messages.
func (s *site) fileTexts(files *html.Node) (texts []string) {
	for _, link := range elements(files, "a") {
		target := attrOf(link, "href")
		if strings.HasPrefix(target, "/message?") && strings.Contains(target, "in=") {
			texts = append(texts, s.openPage(strings.TrimSuffix(target, "#now")).words...)
		}
		for _, name := range elements(link, "span") {
			if strings.HasPrefix(target, "/file?") {
				texts = append(texts, textOf(name))
			}
		}
	}
	return texts
}

func (p *openedPage) addBody(body *html.Node) {
	isClosed := func(n *html.Node) bool {
		_, isOpen := pagetext.Attr(n, "open")
		return is(n, "details.covey-quote") && !isOpen
	}
	p.text += textOf(body)
	for n := range body.Descendants() {
		if isClosed(n) {
			p.folded += textOf(n)
		}
	}
}

// A listedRow is what a reader sees of a message in a list.
type listedRow struct {
	preview   string
	paperclip bool
	widened   bool // the page says that it shows matches inside words
}

// allRows returns the rows of a list and its following pages, by UID.
func (s *site) allRows(path string) map[string]listedRow {
	rows := make(map[string]listedRow)
	for path != "" {
		root := s.parsePage(path)
		widened := len(elements(root, "p.widened")) > 0
		for _, list := range elements(root, "ul.rows") {
			for _, item := range elements(list, "li") {
				target, err := url.Parse(attrOf(elements(item, "a")[0], "href"))
				if err != nil {
					s.t.Fatal(err)
				}
				row := listedRow{paperclip: strings.Contains(textOf(elements(item, "span.marks")[0]), "Has attachments"), widened: widened}
				for _, preview := range elements(item, "span.preview") {
					row.preview = textOf(preview)
				}
				rows[target.Query().Get("uid")] = row
			}
		}
		path = ""
		for _, link := range elements(root, "a") {
			isNext := attrOf(link, "aria-label") == "Older messages" || textOf(link) == "Search older messages"
			if isNext && !widened {
				path = attrOf(link, "href")
			}
		}
	}
	return rows
}

func attrOf(n *html.Node, name string) string {
	value, _ := pagetext.Attr(n, name)
	return value
}

// is reports whether n matches a selector such as "ul" or "ul.rows".
func is(n *html.Node, selector string) bool {
	name, class, hasClass := strings.Cut(selector, ".")
	return n.Type == html.ElementNode && n.Data == name && (!hasClass || slices.Contains(strings.Fields(attrOf(n, "class")), class))
}

func elements(root *html.Node, selector string) (found []*html.Node) {
	for n := range root.Descendants() {
		if is(n, selector) {
			found = append(found, n)
		}
	}
	return found
}

var inlineElements = strings.Fields("a abbr acronym b bdi bdo big cite code del dfn em font i ins kbd label mark nobr q s samp small span strike strong sub sup time tt u var wbr")

// textOf returns the text in an element, with a line break around each block. It leaves out the labels of
// quotes, and the notes beside links.
func textOf(root *html.Node) string {
	var b strings.Builder
	var walk func(*html.Node)
	walk = func(parent *html.Node) {
		for n := range parent.ChildNodes() {
			switch {
			case n.Type == html.TextNode:
				b.WriteString(n.Data)
			case is(n, "style"), is(n, "script"), is(n, "summary") && is(parent, "details.covey-quote"), isLinkNote(n):
			case slices.Contains(inlineElements, n.Data):
				walk(n)
			default:
				b.WriteByte('\n')
				walk(n)
				b.WriteByte('\n')
			}
		}
	}
	walk(root)
	return b.String()
}

func isLinkNote(n *html.Node) bool {
	return is(n, "span") && n.FirstChild != nil && strings.HasPrefix(n.FirstChild.Data, "links to ") && strings.Contains(attrOf(n, "style"), "!important")
}

// wordsOf returns the folded words of a text in the Latin, Greek and Cyrillic scripts, and its numbers.
func wordsOf(text string) []string {
	return strings.FieldsFunc(message.FoldUnaccented(text), func(r rune) bool {
		return !unicode.IsDigit(r) && !(unicode.IsLetter(r) && unicode.In(r, unicode.Latin, unicode.Greek, unicode.Cyrillic))
	})
}
