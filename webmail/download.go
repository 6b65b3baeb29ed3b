package webmail

import (
	"bufio"
	"compress/gzip"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/rawheader"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/webmail/display"
)

// displayChoice returns the display options in the request: plain text or HTML, and whether to show
// the message itself or a message attached to it.
func (v readHandler) displayChoice() display.Want {
	return display.Want{Text: v.r.FormValue("as") == "text", In: partNumber(v.r.FormValue("in"))}
}

// partNumber parses a MIME part number such as 2.1, and returns nil for an empty string. Invalid
// input yields a number that matches no part.
func partNumber(text string) (number []int) {
	if text == "" {
		return nil
	}
	for field := range strings.SplitSeq(text, ".") {
		n, _ := strconv.Atoi(field)
		number = append(number, n)
	}
	return number
}

// partNumberText is the inverse of partNumber.
func partNumberText(number []int) string {
	return strings.Trim(strings.ReplaceAll(fmt.Sprint(number), " ", "."), "[]")
}

// serveFrame serves the iframe document that holds a message's HTML. The response headers restrict
// what that document can load and run.
func (v readHandler) serveFrame() error {
	o, err := v.openUnwrapped()
	if err != nil {
		return err
	}
	defer o.view.Close()
	if err := o.loadListFields(); err != nil {
		return err
	}
	options := display.Options{Remote: v.r.FormValue("images") != "", Measure: true, Letters: inMailbox(v.r, mailtoPath)}
	want := v.displayChoice()
	options.Entire = v.entireTextLink(o, want)
	if v.r.FormValue("print") != "" {
		options.Expand = true
	} else if v.preferences().Dark {
		options.Dark = display.AsPreferred
	} else {
		options.Dark = display.IfUncolored
	}
	display.Policy(v.w.Header(), options)
	body, finish := v.compressedBody()
	_, err = display.Frame(languageWriter{body, v.lang}, display.Choose(o.sum, want), o.src, options)
	if err != nil || finish() != nil {
		panic(http.ErrAbortHandler) // part of the response may have been sent
	}
	return nil
}

// loadListFields sets the fields by which display.Frame recognizes a newsletter. A stored summary lacks them.
func (o *openMessage) loadListFields() error {
	header, err := o.header()
	if err != nil {
		return err
	}
	o.sum.Heading.ListUnsubscribe = rawheader.Get(header, "List-Unsubscribe")
	o.sum.Heading.ListPost = rawheader.Get(header, "List-Post")
	return nil
}

// entireTextLink returns the URL of a message's untruncated text. It copies no text from the request,
// because the frame is compressed: its size would reveal whether that text occurs in the message (BREACH).
// For the same reason, the frame must never contain a token or the user's search.
func (v readHandler) entireTextLink(o *openMessage, want display.Want) string {
	q := url.Values{"folder": {v.r.FormValue("folder")}, "uid": {decimal(o.msg.UID)}} // the folder exists
	if want.In != nil {
		q.Set("in", partNumberText(want.In))
	}
	if want.Text {
		q.Set("as", "text")
	}
	return "/text?" + q.Encode()
}

// compressedBody returns a writer for the response that compresses it if the browser accepts that.
// The caller must call finish after the last write.
func (v readHandler) compressedBody() (body io.Writer, finish func() error) {
	v.w.Header().Set("Vary", "Accept-Encoding")
	if !webui.AcceptsGzip(v.r) {
		return v.w, func() error { return nil }
	}
	v.w.Header().Set("Content-Encoding", "gzip")
	z, ok := gzipPool.Get().(*gzip.Writer)
	if !ok {
		z, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
	}
	z.Reset(v.w)
	return z, func() error {
		defer gzipPool.Put(z)
		defer z.Reset(nil) // the pool must not keep the connection
		return z.Close()
	}
}

// serveAttachment serves an attachment as a download. An image or a PDF is served inline if the
// "show" parameter is set.
func (v readHandler) serveAttachment() error {
	o, err := v.openUnwrapped()
	if err != nil {
		return err
	}
	defer o.view.Close()
	shown := display.Choose(o.sum, v.displayChoice())
	files, text := shown.Files, v.r.FormValue("n")
	if len(text) > 0 && text[0] == 'i' {
		files, text = shown.Invitations, text[1:]
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > len(files) {
		return covey.Errorf(covey.NotFound, "attachment %q", text)
	}
	r, err := files[n-1].Open(o.src)
	if err != nil {
		return err
	}
	content := bufio.NewReader(r)
	start, err := content.Peek(display.PictureStart)
	if err != nil && err != io.EOF {
		return err
	}
	h, f := v.w.Header(), files[n-1]
	inline := f
	if isExecutable(f) { // a script can start like an image or a PDF, and the viewer can save it
		inline.Name = "attachment"
	}
	if v.r.FormValue("show") == "" || !display.Picture(h, inline, start) && !display.PDF(h, inline, start) {
		if w := v.executableWarning(f); w != nil {
			return v.showExecutableWarning(w)
		}
		display.Attachment(h, f)
	}
	return v.stream(content)
}

// serveArchive serves all attachments of a message as a ZIP file.
func (v readHandler) serveArchive() error {
	o, err := v.openUnwrapped()
	if err != nil {
		return err
	}
	defer o.view.Close()
	shown := display.Choose(o.sum, v.displayChoice())
	if len(shown.Files)+len(shown.Invitations) == 0 {
		return covey.Errorf(covey.NotFound, "message %d has no attachments", o.msg.UID)
	}
	if w := v.executableWarning(slices.Concat(shown.Files, shown.Invitations)...); w != nil {
		return v.showExecutableWarning(w)
	}
	display.Attachment(v.w.Header(), display.ArchiveOf(shown))
	if err := display.Archive(v.w, shown, o.src, o.msg.Date); err != nil {
		panic(http.ErrAbortHandler) // part of the response may have been sent
	}
	return nil
}

// serveEntireText serves the untruncated text of a message as plain text.
func (v readHandler) serveEntireText() error {
	o, err := v.openUnwrapped()
	if err != nil {
		return err
	}
	defer o.view.Close()
	shown := display.Choose(o.sum, v.displayChoice())
	if shown.Header == nil {
		return covey.Errorf(covey.NotFound, "attached message in message %d", o.msg.UID)
	}
	v.setPlainTextHeaders(o.msg.UID)
	if err := display.Entire(v.w, shown, o.src); err != nil {
		panic(http.ErrAbortHandler) // part of the response may have been sent
	}
	return nil
}

// serveSource serves the raw message as plain text, or as a file if the "download" parameter is set.
func (v readHandler) serveSource() error {
	o, err := v.openRequestedRaw()
	if err != nil {
		return err
	}
	defer o.view.Close()
	if what := v.r.FormValue("download"); what == wholeConversation {
		return v.downloadConversation(o)
	} else if what != "" {
		return v.downloadMessage(o)
	}
	r, err := o.src.Open()
	if err != nil {
		return err
	}
	v.setPlainTextHeaders(o.msg.UID)
	return v.stream(io.NewSectionReader(r, 0, o.msg.Size))
}

// setPlainTextHeaders sets the response headers for showing a message as plain text.
func (v readHandler) setPlainTextHeaders(uid covey.UID) {
	h := v.w.Header()
	h.Set("Content-Type", "text/plain; charset=utf-8")
	h.Set("Content-Disposition", mime.FormatMediaType("inline", map[string]string{"filename": "message-" + decimal(uid) + ".txt"}))
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
}
