// Package display renders a mail message so that it can be shown safely in a browser. Its functions
// only read their input and write their output. They keep no state and do not use the clock.
//
// # Usage
//
//	shown := display.Choose(summary, display.Want{})
//	shown.Files                                      // attachments, with safe and unique names
//	display.Inline(w, shown, source, options)        // if !shown.HTML: markup to embed in a page
//	display.Frame(w, shown, source, options)         // if shown.HTML: a document for an iframe
//	display.Quote(shown, source, display.Reply, nil) // the quoted text for a reply
//
// Serve the output of Frame from its own URL with the headers from Policy, and give its iframe the
// sandbox attribute from Sandbox. The sandbox is the first line of defense, and sanitizing is the
// second. Page sets the headers for ordinary pages, and Attachment and Picture set them for
// downloads.
//
// # Sanitizing HTML
//
// HTML is tokenized and written out again. Only allowlisted tags and attributes are kept, text is
// escaped, and style sheets are rebuilt from their tokens. The result cannot run code. It fetches
// nothing, except for images over HTTPS if Options.Remote is set.
//
// The browser builds the tree, as it would have for the original. Building one here is too costly:
// golang.org/x/net/html rejects more than 512 open elements, which real mail exceeds, and a few
// unclosed tags can make its tree hundreds of times larger than the message.
//
// Covey has its own sanitizer instead of a library such as bluemonday because HTML mail depends on
// style elements, which bluemonday does not sanitize. The same pass also embeds cid: images, counts
// remote images, removes tracking pixels and collapses quotes, all within the limits below. Frame also
// shows the real host beside a link whose text names another site.
//
// # CSS classes
//
// The markup that this package adds uses the following classes. A page that embeds the output of
// Inline must define them. Frame includes its own style sheet.
//
//	covey-text       plain text, in which white space is significant
//	covey-quote      a details element that holds a collapsible blockquote
//	covey-signature  the text after a "-- " line
//	covey-picture    an attached image between text parts
//
// # Limits
//
// A document shows at most 4 MiB of text, counted in UTF-8 across all parts, and 20 MiB of images.
// A part is limited to 100,000 lines or 200,000 tags, a style sheet to 512 KiB, and an attribute
// other than src to 64 KiB. Time and memory are linear in the input. Report.Cut indicates that a
// limit was reached, and Entire writes the complete text.
package display

import (
	"io"
	"strings"

	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/message"
)

const (
	maxBody       = 4 << 20  // bytes of text that are shown
	maxTags       = 200_000  // tags in one HTML part
	maxImageBytes = 20 << 20 // total bytes of images in one document

	maxStyleSheet = 512 << 10 // bytes; escaping can make it four times as large
	maxAttribute  = 64 << 10  // bytes of a value other than src, which may hold an image
)

// Options control how a message is shown. The zero value is the most restrictive.
type Options struct {
	// These fields come from the part's Content-Type. Inline and Frame set them automatically.
	Charset string // empty if not specified
	Flowed  bool   // format=flowed (RFC 3676)
	DelSp   bool   // with Flowed: remove the space at the end of each flowed line

	// Images returns the URL for an image in the same message, or "" if there is no such image. A
	// name that is a Content-ID starts with "cid:" (RFC 2392). Frame ignores this field and uses
	// data: URLs.
	Images func(name string) string

	// Letters is the URL prefix of the compose page, such as "/write?mailto=". Email addresses link
	// to it, with the query-escaped mailto: URL appended. If Letters is empty, they open the
	// browser's default mail client instead.
	Letters string

	// Attachments returns the URL of an image that is shown between text parts. If the function is
	// nil or returns "", the image is embedded as a data: URL.
	Attachments func(*message.Part) string

	// Entire is the URL of the full text. If set, Frame links to it after truncating a document.
	Entire string

	Expand  bool // never collapse quoted text, as for printing
	Remote  bool // load remote images, over HTTPS
	Dark    Dark // for Frame: when to use a dark background
	Measure bool // for Frame: add a script that reports the document's height to the page; see Policy

	lang     *i18n.Language // see languageOf
	origin   origin         // set by Inline and Frame
	textUsed int            // bytes of maxBody used by earlier parts of the document
}

// languageOf returns the language for labels in the output. It is English unless the destination has a
// Language method, which keeps the internal type out of this package's API.
func languageOf(dst io.Writer) *i18n.Language {
	if w, ok := dst.(interface{ Language() *i18n.Language }); ok {
		return w.Language()
	}
	return nil
}

// Dark specifies when HTML is shown in dark mode. A message without any colors gets those of the
// theme, and one with its own dark styles gets those. Any other has its colors inverted and its images
// unchanged.
type Dark uint8

const (
	Light       Dark = iota // never
	AsPreferred             // if the browser prefers a dark color scheme
	Always
	IfUncolored // like AsPreferred, but only if Report.FollowsTheme
)

// A Report describes what was found or omitted while rendering.
type Report struct {
	Remote int  // number of remote images, which are loaded only with Options.Remote
	Pixels int  // number of tracking pixels, which are never loaded
	Dark   bool // the message has its own dark styles
	Cut    bool // the output was truncated by a limit

	colors coloring
}

// FollowsTheme reports whether the message has no colors of its own, so that it loses nothing on a
// dark background.
func (r Report) FollowsTheme() bool { return r.colors != colored && !r.Dark }

func (r *Report) add(o Report) {
	r.Remote += o.Remote
	r.Pixels += o.Pixels
	r.Dark = r.Dark || o.Dark
	r.Cut = r.Cut || o.Cut
	r.colors = max(r.colors, o.colors)
}

// Entire writes the complete text of a message as UTF-8, with HTML markup removed. It streams, so
// unlike Frame and Inline it has no size limit. It returns only errors from dst and src.
func Entire(dst io.Writer, s *Shown, src message.Source) error {
	for _, l := range s.Body {
		if isImageType(l.Part.Media) {
			continue
		}
		r, err := l.Open(src)
		if err == nil {
			_, err = io.Copy(dst, l.Part.ReadableText(r))
		}
		if err == nil {
			_, err = io.WriteString(dst, "\n")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// TextSize returns an upper estimate of how many bytes of text must be held in memory to show or
// quote a message, or any message attached to it. It looks only at the MIME structure.
func TextSize(p *message.Part) int64 {
	var n int64
	switch {
	case p.Message != nil:
		n = TextSize(p.Message.Root)
	case isCalendar(p):
		n = 3 * p.BodySize // parsed into maps
	case strings.HasPrefix(p.Media, "text/") && disposition(p) != "attachment":
		n = p.BodySize
	}
	for _, child := range p.Parts {
		n += TextSize(child)
	}
	return min(n, maxBody)
}

// Sizes returns the most text that Frame and Inline will read, and the total size of the body's
// images, both in bytes.
func (s *Shown) Sizes() (text, images int64) {
	for _, l := range s.Body {
		if isImageType(l.Part.Media) {
			images += l.size()
		} else {
			text += l.size()
		}
	}
	return min(text, maxBody), min(images, maxImageBytes)
}
