package submission

import (
	"cmp"
	"html"
	"net/url"
	"regexp"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/compose"
	"github.com/covey-mail/covey/internal/rawheader"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/webmail/display"
)

// MaxHTML limits the HTML of a message, in bytes. A quoted message can use up to half of it.
const MaxHTML = 512 << 10

var errHTMLTooLong = userError(covey.TooBig,
	"This message is too long or too deeply nested for formatted text (at most %d KB). You can send it as plain text.", MaxHTML>>10)

// ImagePath is the URL path of inline images in HTML from an editor. The "id" parameter is the Content-ID.
const ImagePath = "/picture"

// cleanHTML sanitizes HTML from an editor (see display.CleanRich). It returns "" if there is no
// text or the HTML exceeds the limits.
func cleanHTML(source string) string {
	rich, _ := checkHTML(source)
	return rich
}

// checkHTML is like cleanHTML, but returns errHTMLTooLong if the HTML exceeds the limits.
func checkHTML(source string) (string, error) {
	if len(source) > MaxHTML {
		return "", errHTMLTooLong
	}
	rich, truncated := display.CleanRich(textclean.Lines(source), display.RichOptions{Max: MaxHTML, Image: imagesAt(cidURL)})
	if truncated {
		return "", errHTMLTooLong
	}
	return rich, nil
}

// EditorHTML rewrites sanitized HTML for an editor, using imageURL to turn Content-IDs into URLs.
func EditorHTML(rich string, imageURL func(id string) string) string {
	out, _ := display.CleanRich(rich, display.RichOptions{Max: 8 * MaxHTML, Image: imagesAt(imageURL), Editor: true}) // rewriting URLs never reaches this limit
	return out
}

func cidURL(id string) string { return "cid:" + url.PathEscape(id) }

// imagesAt returns a display.RichOptions.Image function that keeps only inline images. Its argument
// supplies the URL for each Content-ID. Remote images are dropped because they would let the server
// that hosts them track readers.
func imagesAt(at func(id string) string) func(src string) string {
	return func(src string) string {
		if id := imageID(src); id != "" {
			return at(id)
		}
		return ""
	}
}

var unformatted = strings.NewReplacer("<div>", "", `<div dir="ltr">`, "", `<div dir="auto">`, "", "</div>", "", "<p>", "", "</p>", "", "<br>", "")

// isFormatted reports whether sanitized HTML has any markup other than lines and paragraphs.
func isFormatted(rich string) bool { return strings.Contains(unformatted.Replace(rich), "<") }

// imageTag matches an image in sanitized HTML, where angle brackets in attributes are escaped.
var imageTag = regexp.MustCompile(`<img src="([^"]*)"[^>]*>`)

// imageIDs returns the distinct Content-IDs of the images in sanitized HTML.
func imageIDs(rich string) (ids []string) {
	seen := map[string]bool{"": true}
	for _, tag := range imageTag.FindAllStringSubmatch(rich, -1) {
		if id := imageID(html.UnescapeString(tag[1])); !seen[id] {
			ids, seen[id] = append(ids, id), true
		}
	}
	return ids
}

// imageID returns the Content-ID in a cid: URL (RFC 2392) or an ImagePath URL, or "" for any other
// URL.
func imageID(src string) (id string) {
	u, err := url.Parse(src)
	if err != nil {
		return ""
	}
	switch {
	case u.Scheme == "cid":
		id, _ = url.PathUnescape(u.Opaque) // empty after an error
	case strings.HasSuffix(u.Path, ImagePath): // a front end may add a prefix
		id = u.Query().Get("id")
	}
	if len(id) > rawheader.MaxID || strings.ContainsFunc(id, func(c rune) bool { return c <= ' ' || c > '~' || c == '<' || c == '>' }) {
		return ""
	}
	return id
}

// textToHTML converts plain text to HTML, one element per line. It stops once the result exceeds
// MaxHTML.
func textToHTML(text string) string {
	var out strings.Builder
	for line := range strings.SplitSeq(text, "\n") {
		if out.Len() > MaxHTML {
			break
		}
		line = html.EscapeString(line[:min(len(line), MaxHTML)])
		if rest, ok := strings.CutPrefix(line, " "); ok { // HTML collapses spaces
			line = "\u00a0" + rest
		}
		out.WriteString("<div>" + cmp.Or(strings.ReplaceAll(line, "  ", "\u00a0 "), "<br>") + "</div>")
	}
	return out.String()
}

// plainText converts sanitized HTML to text for the plain text editor.
func plainText(rich string) string { return tidyText(display.RichText(rich)) }

// editorText converts sanitized HTML from the formatting editor to its plain text alternative.
func editorText(rich string) string { return tidyText(display.EditorText(rich)) }

func tidyText(text string) string {
	text = strings.ReplaceAll("\n"+text, "\n--\n", "\n"+compose.SignatureSeparator+"\n") // restore the separator's trailing space, which HTML drops
	return strings.TrimRight(text[1:], "\n")
}
