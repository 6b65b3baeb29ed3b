// Package display makes a mail message fit to be shown in a browser. Everything here is
// pure: it reads what it is given and writes what it makes, without clock or state.
//
// # How it is used
//
//	shown := display.Choose(summary, display.Want{})
//	shown.Files                                      // attachments, with names that are safe and unique
//	display.Inline(w, shown, source, options)        // !shown.HTML: a text, as part of a page
//	display.Frame(w, shown, source, options)         // shown.HTML: a document of its own, for an iframe
//	display.Quote(shown, source, display.Reply, nil) // what an answer begins with
//
// Frame's document has a URL of its own, which answers with the headers of Policy, and its iframe has the
// sandbox attribute of Sandbox. That is the barrier; what is kept of HTML is the second one. Page sets the
// headers of pages, Attachment and Picture those of files.
//
// # What is kept of HTML
//
// It is read token by token and written anew: tags and attributes of an allowlist, texts
// escaped, style sheets from their own tokens. Nothing of it can run or be fetched, but
// pictures over https where Options.Remote has them. So the browser builds the tree, as it
// would have done from the original. A tree made here would cost more than the mail is worth:
// golang.org/x/net/html refuses 512 open elements, which real mail reaches, and a few
// tags that are never closed make its tree hundreds of times as large as the mail.
//
// # Classes
//
// What this package adds has classes that begin with covey-, for the style sheet of a page
// that Inline writes to (Frame's document brings its own):
//
//	covey-text       a plain text; white space in it counts
//	covey-quote      details: a quote that can be folded; blockquote within it
//	covey-signature  what comes after the line of two hyphens
//	covey-picture    an attached picture between texts
//
// # Limits
//
// A document shows at most 4 MiB of text, counted in UTF-8 across all parts, and 20 MiB of images.
// A part has at most 100,000 lines or 200,000 tags, a style sheet 512 KiB and an attribute other
// than src 64 KiB. Time and memory are linear in that. Report.Cut says that there was more, which
// Entire can write.
package display

import "github.com/covey-mail/covey/internal/message"

const (
	maxBody     = 4 << 20  // bytes of text that are shown
	maxTags     = 200_000  // tags of one HTML text
	maxPictures = 20 << 20 // octets of the pictures in one document

	maxStyleSheet = 512 << 10 // bytes; escaping can make it four times as large
	maxAttribute  = 64 << 10  // bytes of a value other than src, which may hold an image
)

// Options say how to show a message. The zero Options are the careful ones.
type Options struct {
	// What a part says of itself; Inline and Frame look it up.
	Charset string // empty: nothing
	Flowed  bool   // format=flowed (RFC 3676)
	DelSp   bool   // with Flowed: the blank at the end of a flowed line goes

	// Images returns a URL for what an image of the same message is named by, with cid: in
	// front if it is a Content-ID (RFC 2392), and an empty string if there is none. Frame has
	// its own, which makes data: URLs.
	Images func(name string) string

	// Letters is where links to somebody's address lead, with their mailto: URL behind it, escaped as in a query; such as
	// /write?mailto= for a program that writes mail itself. Empty: to the program that the browser has for them.
	Letters string

	// Attachments returns the URL from which the browser loads an image that is shown between texts.
	// If it is nil or returns an empty string, the image is embedded as a data: URL.
	Attachments func(*message.Part) string

	// Entire is the URL that Frame links to at the end of a truncated document; empty for no notice.
	Entire string

	Remote  bool // show pictures that come from the Internet, over https
	Dark    Dark // Frame: on dark paper
	Measure bool // Frame: tell the page how high the document is, see Policy

	textUsed int // bytes of maxBody that earlier parts of the document have taken
}

// Dark says when HTML is shown on dark paper, its colours turned over and its pictures not. Mail that
// brings a dark style is left alone.
type Dark uint8

const (
	Light       Dark = iota // never
	AsPreferred             // if the browser's user prefers dark pages
	Always
)

// A Report says what was left out.
type Report struct {
	Remote int  // pictures from the Internet that are not shown, or are with Options.Remote
	Pixels int  // invisible ones, which only tell the sender that mail was read; never shown
	Dark   bool // the message has a dark style of its own
	Cut    bool // there was more than the limits allow
}

func (r *Report) add(o Report) {
	r.Remote += o.Remote
	r.Pixels += o.Pixels
	r.Dark = r.Dark || o.Dark
	r.Cut = r.Cut || o.Cut
}
