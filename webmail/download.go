package webmail

import (
	"bufio"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/webmail/display"
)

// displayChoice returns the form of a message that a request wants: the text, or HTML if there is that; of the message itself, or of
// one that is attached to it.
func (v readHandler) displayChoice() display.Want {
	return display.Want{Text: v.r.FormValue("as") == "text", In: partNumber(v.r.FormValue("in"))}
}

// partNumber reads the number of a part, such as 2.1; nil if there is none. What is no number is that of no part.
func partNumber(text string) (number []int) {
	if text == "" {
		return nil
	}
	for one := range strings.SplitSeq(text, ".") {
		n, _ := strconv.Atoi(one)
		number = append(number, n)
	}
	return number
}

// partNumberText writes what partNumber reads; empty for nil.
func partNumberText(number []int) string {
	return strings.Trim(strings.ReplaceAll(fmt.Sprint(number), " ", "."), "[]")
}

// serveFrame answers with the document that shows the HTML of a message. What it may do is in its
// headers.
func (v readHandler) serveFrame() error {
	o, err := v.openUnwrapped()
	if err != nil {
		return err
	}
	defer o.view.Close()
	options := display.Options{Remote: v.r.FormValue("images") != "", Measure: true, Letters: mailtoPath}
	options.Entire = v.messageLink("/text", "images", "")
	if v.preferences().Dark {
		options.Dark = display.AsPreferred
	}
	display.Policy(v.w.Header(), options)
	_, err = display.Frame(v.w, display.Choose(o.sum, v.displayChoice()), o.src, options)
	if err != nil {
		panic(http.ErrAbortHandler) // a part of it may be there
	}
	return nil
}

// serveAttachment answers with an attachment, to be kept, or to be shown if that is asked for and it is a picture.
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
	if v.r.FormValue("show") == "" || !display.Picture(v.w.Header(), files[n-1], start) {
		display.Attachment(v.w.Header(), files[n-1])
	}
	return v.stream(content)
}

// serveArchive answers with all attachments of a message as one archive.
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
	display.Attachment(v.w.Header(), display.ArchiveOf(shown))
	if err := display.Archive(v.w, shown, o.src, o.msg.Date); err != nil {
		panic(http.ErrAbortHandler) // a part of it may be there
	}
	return nil
}

// serveEntireText answers with all the text of a message, however long, as plain text.
func (v readHandler) serveEntireText() error {
	o, err := v.openUnwrapped()
	if err != nil {
		return err
	}
	defer o.view.Close()
	shown := display.Choose(o.sum, v.displayChoice())
	if shown.Header == nil {
		return covey.Errorf(covey.NotFound, "message within message %d", o.msg.UID)
	}
	v.setPlainTextHeaders(o.msg.UID)
	if err := display.Entire(v.w, shown, o.src); err != nil {
		panic(http.ErrAbortHandler) // a part of it may be there
	}
	return nil
}

// serveSource answers with the message as it is, as a text.
func (v readHandler) serveSource() error {
	o, err := v.openRequestedRaw()
	if err != nil {
		return err
	}
	defer o.view.Close()
	r, err := o.src.Open()
	if err != nil {
		return err
	}
	v.setPlainTextHeaders(o.msg.UID)
	return v.stream(io.NewSectionReader(r, 0, o.msg.Size))
}

// setPlainTextHeaders sets the headers of a message that is shown as plain text.
func (v readHandler) setPlainTextHeaders(uid covey.UID) {
	h := v.w.Header()
	h.Set("Content-Type", "text/plain; charset=utf-8")
	h.Set("Content-Disposition", mime.FormatMediaType("inline", map[string]string{"filename": "message-" + decimal(uid) + ".txt"}))
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
}
