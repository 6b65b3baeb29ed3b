package display

import (
	"bufio"
	"crypto/sha256"
	"encoding/base64"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/message"
)

// doctype selects the layout that senders expect: images in table cells have no gap below them, and
// percentage heights are not relative to the window.
const doctype = `<!DOCTYPE html PUBLIC "-//W3C//DTD XHTML 1.0 Transitional//EN" "http://www.w3.org/TR/xhtml1/DTD/xhtml1-transitional.dtd">`

// frameStyle holds the default styles for a message. The height rules keep the frame from growing
// without end as it is resized to fit. The document has no background (the iframe is white), so a
// background set on the message's body fills the whole frame, including the margins. The margins
// and their breakpoint match those of the surrounding page.
const frameStyle = `html{color:light-dark(#1f2328,#e3e8e5);color-scheme:light;font:15px/1.5 system-ui,-apple-system,"Segoe UI",Roboto,sans-serif;` +
	`overflow-wrap:break-word;-webkit-text-size-adjust:100%}` +
	`:root:root,:root:root>body{height:auto!important;min-height:0!important;overflow:visible!important}pre{white-space:pre-wrap}` +
	`body{margin:12px 24px 16px}@media(max-width:760px){body{margin:12px 16px 16px}}img{max-width:100%}` +
	`:where(img[src="` + blockedImage + `"]){display:inline-block;overflow:hidden;background:#8881}` + // browsers lay out alt text inline, which ignores width and height
	`.covey-text{white-space:pre-wrap;overflow-wrap:anywhere}` +
	`.covey-quote>summary{display:inline-block;list-style:none;cursor:pointer;margin:8px 0;padding:0 10px;border-radius:9px;background:#e8eaed;` +
	`color:#444;font:12px/18px system-ui,sans-serif}.covey-quote>summary::-webkit-details-marker{display:none}` +
	`.covey-text blockquote,blockquote[type=cite]{margin:0 0 0 2px;padding:0 0 0 10px;border-left:2px solid #c8ccd1}` +
	`.covey-signature{color:#656d76}.covey-picture{margin:12px 0}.covey-truncated{font-weight:600}`

// darkStyle is the style for dark mode. It inverts lightness and preserves hues. Images are inverted
// again to restore them, except for placeholders that show alt text. The background ends up
// matching the page.
const darkStyle = `html{background:#e0e5e3;filter:invert(1) hue-rotate(180deg)}img:not([src="` + blockedImage + `"]){filter:invert(1) hue-rotate(180deg)}`

// ownDarkStyle is the dark mode style for a message that has its own dark styles. It inverts nothing.
const ownDarkStyle = `html{color-scheme:dark}`

// neutralStyle is the dark mode style for black on white. Blending turns a white background into that of
// the page, where inverting alone would make it black.
const neutralStyle = darkStyle + `body{mix-blend-mode:darken}`

// themeStyle is the dark mode style for a message without any colors. Images keep a white background,
// because a transparent logo or formula is usually drawn in black.
const themeStyle = ownDarkStyle + `a:any-link{color:#72c4ad}.covey-signature{color:#9ca8a2}.covey-quote>summary{background:#2b3330;color:#e3e8e5}` +
	`img:not([src="` + blockedImage + `"],[src="` + transparentImage + `"]){background:#fff}`

// measureScript is the script that reports the document's height to the parent page, and reports it again
// whenever the page posts a message. It hides the scrollbar, which would otherwise shrink full-width
// images: the reported height would then be too small, and the scrollbar would never go away.
//
// It also scales down a document that is too wide for the frame, as mobile mail clients do. It starts
// over when the frame's width changes, the images have loaded or quoted text is opened. Scaling changes
// the layout, so it may take several steps. Tables are measured too, because a container may clip them.
const measureScript = `(()=>{const e=document.documentElement,b=document.body;let w=0,h=0;e.style.scrollbarWidth="none";` +
	`const extent=()=>[...b.querySelectorAll("table")].reduce((x,t)=>t.checkVisibility?.()?Math.max(x,t.getBoundingClientRect().right|0):x,e.scrollWidth);` +
	`const fit=()=>{let z=b.style.zoom=1;for(let i=0,x;w&&i<4&&z>.25&&(x=extent())>w;i++)b.style.zoom=z=Math.max(.25,z*w/(x+16*z))};` +
	`const f=()=>{if(w!==innerWidth){w=innerWidth;fit()}` +
	`const n=Math.ceil(e.getBoundingClientRect().height);if(n!==h){h=n;parent.postMessage({height:n},"*")}};` +
	`new ResizeObserver(f).observe(e);addEventListener("resize",f);addEventListener("load",()=>{w=0;f()});addEventListener("toggle",()=>{w=0;requestAnimationFrame(f)},true);` +
	`addEventListener("message",()=>{h=0;f()});f()})()`

// measureHash identifies the measure script in the Content-Security-Policy.
var measureHash = func() string {
	sum := sha256.Sum256([]byte(measureScript))
	return "sha256-" + base64.StdEncoding.EncodeToString(sum[:])
}()

// Frame writes the body of a message as a complete HTML document with its images embedded. Serve it
// with the headers that Policy sets for the same Options. A caller that needs only the Report can
// pass io.Discard, which is fast. Frame fails only if reading src or writing dst fails.
func Frame(dst io.Writer, s *Shown, src message.Source, o Options) (Report, error) {
	b := newBody(dst, s, src, o)
	b.w.WriteString(doctype + `<html><head><meta charset="utf-8"><style>` + frameStyle + `</style>`)
	for i, l := range s.Body {
		if l.Part.Media == "text/html" {
			b.html(l, i == 0)
		} else {
			b.leaf(l)
		}
	}
	if b.report.Cut && o.Entire != "" {
		b.w.WriteString(`<p class="covey-truncated">`)
		escape(b.w, b.o.lang.T("This message is too long to show in full."))
		b.w.WriteString(` <a href="`)
		escape(b.w, o.Entire)
		b.w.WriteString(`" target="_blank" rel="noopener noreferrer">`)
		escape(b.w, b.o.lang.T("View entire message"))
		b.w.WriteString(`</a></p>`)
	}
	if o.Dark != Light && (o.Dark != IfUncolored || b.report.FollowsTheme()) {
		style := darkStyle
		switch {
		case b.report.Dark:
			style = ownDarkStyle
		case b.report.colors == uncolored:
			style = themeStyle
		case b.report.colors == neutral:
			style = neutralStyle
		}
		if o.Dark != Always {
			style = "@media(prefers-color-scheme:dark){" + style + "}"
		}
		b.w.WriteString("<style>" + style + "</style>")
	}
	if o.Measure {
		b.w.WriteString("<script>" + measureScript + "</script>")
	}
	return b.end()
}

// Inline writes the plain text parts and images of a message as markup to embed in a page. The
// markup uses classes and no inline styles. HTML parts are omitted. Inline fails only if reading
// src or writing dst fails.
func Inline(dst io.Writer, s *Shown, src message.Source, o Options) (Report, error) {
	b := newBody(dst, s, src, o)
	for _, l := range s.Body {
		if l.Part.Media != "text/html" {
			b.leaf(l)
		}
	}
	return b.end()
}

// A body writes the parts of a message in order.
type body struct {
	w           *bufio.Writer
	shown       *Shown
	src         message.Source
	o           Options
	report      Report
	imageBudget int64                  // bytes of maxImageBytes that remain
	used        map[*message.Part]bool // images that the HTML has already shown
	reportOnly  bool                   // only the Report is needed, so images are not read
	err         error
}

func newBody(dst io.Writer, s *Shown, src message.Source, o Options) *body {
	o.lang = languageOf(dst)
	if s.Header != nil {
		o.origin = originOf(s.Header)
	}
	return &body{w: bufio.NewWriterSize(dst, 16<<10), shown: s, src: src, o: o, imageBudget: maxImageBytes, used: make(map[*message.Part]bool), reportOnly: dst == io.Discard}
}

func (b *body) end() (Report, error) {
	if err := b.w.Flush(); b.err == nil {
		b.err = err
	}
	return b.report, b.err
}

// open returns the content of a part and the options from its Content-Type. After an error the
// reader is nil.
func (b *body) open(l Leaf) (io.Reader, Options) {
	o := b.o
	o.Charset = l.Part.Param("charset")
	o.Flowed = strings.EqualFold(l.Part.Param("format"), "flowed")
	o.DelSp = strings.EqualFold(l.Part.Param("delsp"), "yes")
	if b.err != nil {
		return nil, o
	}
	r, err := l.Open(b.src)
	b.err = err
	return r, o
}

// read returns as much of a text part as fits in the document. It reports false after an error or
// if the document is full.
func (b *body) read(l Leaf, declared func([]byte) string) (text string, o Options, ok bool) {
	if b.o.textUsed > maxBody-utf8.UTFMax {
		b.report.Cut = b.report.Cut || l.Part.BodySize > 0
		return "", o, false
	}
	r, o := b.open(l)
	if b.err != nil {
		return "", o, false
	}
	var cut bool
	text, cut, b.err = readText(r, o, declared)
	if b.o.textUsed += len(text); cut {
		b.report.Cut, b.o.textUsed = true, maxBody
	}
	return text, o, b.err == nil
}

// html writes an HTML part. If it is the first part, its html and body attributes apply to the
// whole document.
func (b *body) html(l Leaf, first bool) {
	text, o, ok := b.read(l, charset.FromHTML)
	if !ok {
		return
	}
	c := newCleaner(b.w, text, o)
	c.page, c.writeImageURL = first, b.embedNamed
	if !b.reportOnly && !o.Expand {
		c.fold.start, c.fold.end = findHTMLHistory(text, o.origin)
	}
	if !b.reportOnly {
		c.links = newLinkChecker(b.shown)
	}
	c.run()
	b.report.add(c.report)
}

// leaf writes a plain text part or an image.
func (b *body) leaf(l Leaf) {
	if isImageType(l.Part.Media) {
		b.writeAttachedImage(l)
		return
	}
	text, o, ok := b.read(l, nil)
	more := false
	switch {
	case ok && !b.reportOnly:
		more = writeText(b.w, text, o)
	case ok && strings.Count(text, "\n") >= maxLines:
		_, more = textLines(text, o)
	}
	b.report.Cut = b.report.Cut || more
}

// embedNamed writes the data: URL of the image that the HTML refers to by the given name. It
// returns false if there is no such image.
func (b *body) embedNamed(name string) bool {
	l, ok := b.shown.named[name]
	return ok && b.embedImage(l)
}

func (b *body) embedImage(l Leaf) bool {
	if b.err != nil || b.reportOnly {
		return b.reportOnly
	}
	n, err := writeImage(b.w, l, b.src, b.imageBudget)
	b.imageBudget -= n
	b.err = err
	b.report.Cut = b.report.Cut || n == 0 && l.size() > b.imageBudget
	b.used[l.Part] = b.used[l.Part] || n > 0
	return n > 0
}

// writeAttachedImage writes an image between text parts, unless the HTML has already shown it.
func (b *body) writeAttachedImage(l Leaf) {
	if b.used[l.Part] {
		return
	}
	b.w.WriteString(`<p class="covey-picture"><img src="`)
	url := ""
	if b.o.Attachments != nil {
		url = b.o.Attachments(l.Part)
	}
	if escape(b.w, url); url == "" && !b.embedImage(l) {
		b.w.WriteString(blockedImage)
	}
	b.w.WriteString(`" alt="`)
	escape(b.w, l.Part.FileName())
	b.w.WriteString(`"></p>`)
}
