package webmail

import (
	"cmp"
	"html"
	"net/url"
	"regexp"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/webmail/display"
)

// maxRich bounds the HTML of a message, in bytes. Half of it is left beside the longest quote.
const maxRich = 512 << 10

var errLongRich = covey.Errorf(covey.TooBig, "%w", covey.Boundf(
	"This message is too long or too deeply nested for formatted text (at most %s). You can send it as plain text.", limitSize(maxRich)))

// cleanRich sanitizes the HTML that an editor has sent; see display.CleanRich. The result is empty if there is no text, or if
// checkRich fails.
func cleanRich(source string) string {
	rich, _ := checkRich(source)
	return rich
}

// checkRich is cleanRich with errLongRich for HTML that is beyond the limits.
func checkRich(source string) (string, error) {
	if len(source) > maxRich {
		return "", errLongRich
	}
	rich, cut := display.CleanRich(textclean.Lines(source), display.RichOptions{Max: maxRich, Image: imagesAt(cidURL)})
	if cut {
		return "", errLongRich
	}
	return rich, nil
}

func cidURL(id string) string { return "cid:" + url.PathEscape(id) }

// imagesAt returns a display.RichOptions.Image that keeps only the message's own images, at the URL that at returns for a
// Content-ID. A remote image would tell its server who reads the message.
func imagesAt(at func(id string) string) func(src string) string {
	return func(src string) string {
		if id := imageID(src); id != "" {
			return at(id)
		}
		return ""
	}
}

var unformatted = strings.NewReplacer("<div>", "", `<div dir="ltr">`, "", `<div dir="auto">`, "", "</div>", "", "<p>", "", "</p>", "", "<br>", "")

// isFormatted reports whether sanitized HTML has more than lines and paragraphs.
func isFormatted(rich string) bool { return strings.Contains(unformatted.Replace(rich), "<") }

// imageTag matches in sanitized HTML, where angle brackets in attributes are escaped.
var imageTag = regexp.MustCompile(`<img src="([^"]*)"[^>]*>`)

// imageIDs returns the Content-IDs of the images in sanitized HTML, each once.
func imageIDs(rich string) (ids []string) {
	seen := map[string]bool{"": true}
	for _, tag := range imageTag.FindAllStringSubmatch(rich, -1) {
		if id := imageID(html.UnescapeString(tag[1])); !seen[id] {
			ids, seen[id] = append(ids, id), true
		}
	}
	return ids
}

// imageID returns the Content-ID of a picture by its URL, in a message (RFC 2392) or in the editor. It is empty for
// others.
func imageID(src string) (id string) {
	u, err := url.Parse(src)
	if err != nil {
		return ""
	}
	switch {
	case u.Scheme == "cid":
		id, _ = url.PathUnescape(u.Opaque) // empty after an error
	case u.Path == imagePath:
		id = u.Query().Get("id")
	}
	if len(id) > maxID || strings.ContainsFunc(id, func(c rune) bool { return c <= ' ' || c > '~' || c == '<' || c == '>' }) {
		return ""
	}
	return id
}

// richLines returns a text as HTML, one element per line. It stops once the result is longer than maxRich.
func richLines(text string) string {
	var out strings.Builder
	for line := range strings.SplitSeq(text, "\n") {
		if out.Len() > maxRich {
			break
		}
		line = html.EscapeString(line[:min(len(line), maxRich)])
		if rest, ok := strings.CutPrefix(line, " "); ok { // HTML collapses spaces
			line = "\u00a0" + rest
		}
		out.WriteString("<div>" + cmp.Or(strings.ReplaceAll(line, "  ", "\u00a0 "), "<br>") + "</div>")
	}
	return out.String()
}

// plainOf returns the text for readers without HTML, of what cleanRich returned.
func plainOf(rich string) string {
	text := "\n" + display.RichText(rich)
	text = strings.ReplaceAll(text, "\n--\n", "\n"+signatureSeparator+"\n") // HTML has no space at the end of a line
	return strings.TrimRight(text[1:], "\n")
}
