package webmail

import (
	"bufio"
	"errors"
	"io"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/display"
)

// imagePath is where the editor finds the pictures in the text of a letter.
const imagePath = "/picture"

// inlineImages finds pictures in the text of a letter by their Content-IDs: in its latest draft, or in the message that it
// answers. One that is gone is left out: the text is worth more. leave must be called once they are read, but not after an
// error.
func (v composeHandler) inlineImages(ids []string, drafts string, f *composeForm, old []storedDraft) (list []filePart, release func(), err error) {
	var from []*openMessage
	release = func() {
		for _, o := range from {
			o.view.Close()
		}
	}
	if len(ids) == 0 {
		return nil, release, nil
	}
	open := func(o *openMessage, err error) error {
		if err == nil {
			from = append(from, o)
		}
		if errors.Is(err, covey.NotFound) {
			return nil
		}
		return err
	}
	if len(old) > 0 {
		err = open(withRestoredParts(v.open(drafts, old[len(old)-1].uid)))
	}
	if err == nil {
		_, source, _ := strings.Cut(f.Answers, " ")
		err = open(v.drafts().openSource(source))
	}
	for _, o := range from {
		images := display.Choose(o.sum, display.Want{}).InlineImages()
		var missing []string
		for _, id := range ids {
			file, ok := images[id]
			if !ok {
				missing = append(missing, id)
				continue
			}
			content := &lazyReader{open: func() (io.Reader, error) { return file.Open(o.src) }}
			list = append(list, filePart{name: file.Name, media: file.Part.Media, id: id, content: content})
		}
		ids = missing
	}
	if err != nil {
		release()
		return nil, nil, err
	}
	return list, release, nil
}

// A lazyReader holds its reader, with the buffers of a decoder, only from the first read to the end.
type lazyReader struct {
	open func() (io.Reader, error)
	r    io.Reader
	err  error
}

// Read implements io.Reader.
func (l *lazyReader) Read(p []byte) (n int, err error) {
	if l.r == nil && l.err == nil {
		l.r, l.err = l.open()
	}
	if l.err == nil {
		n, l.err = l.r.Read(p)
	}
	if l.err != nil {
		l.r = nil
	}
	return n, l.err
}

// serveImage answers with a picture in the text of a letter, for the page on which that is written.
func (v composeHandler) serveImage() error {
	f := &composeForm{draft: draft{ID: v.r.FormValue("letter"), Answers: v.r.FormValue("answers")}}
	if !isID(f.ID) {
		return covey.Errorf(covey.Invalid, "picture of no letter")
	}
	var err error
	if f.draftUID, err = v.uidParam("draft"); err != nil {
		return err
	}
	drafts, view, err := v.openSpecialFolder(storage.Drafts)
	if err != nil {
		return err
	}
	old, err := v.drafts().previousDrafts(view, f)
	view.Close()
	if err != nil {
		return err
	}
	list, release, err := v.inlineImages([]string{v.r.FormValue("id")}, drafts, f, old)
	if err != nil {
		return err
	}
	defer release()
	if len(list) == 0 {
		return covey.Errorf(covey.NotFound, "picture of letter %s", f.ID)
	}
	content := bufio.NewReader(list[0].content)
	start, err := content.Peek(display.PictureStart)
	if err != nil && err != io.EOF {
		return err
	}
	if !display.Picture(v.w.Header(), display.File{Name: list[0].name}, start) {
		return covey.Errorf(covey.NotFound, "a picture that is none")
	}
	return v.stream(content)
}
