package submission

import (
	"context"
	"errors"
	"io"
	"mime"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/compose"
	"github.com/covey-mail/covey/webmail/display"
)

// An Attachment describes a file that is attached to a draft. Names are unique within a draft.
type Attachment struct {
	Name string
	Size int64
}

// errFilesGone means that attachments listed in Draft.Keep no longer exist.
var errFilesGone = covey.Errorf(covey.NotFound, "the draft's attachments no longer exist")

// files returns the parts of a message that a draft can keep as attachments, with unique names.
func (o *storedMessage) files() []display.File {
	shown := display.Choose(o.Summary, display.Want{})
	list := slices.Concat(shown.Files, shown.Invitations)
	if o.attachable {
		list = append(list, shown.Original())
	}
	// Package display shortens file names for ZIP archives. Outbound mail keeps the full names.
	taken := make(map[string]bool, len(list))
	for _, f := range list {
		taken[strings.ToLower(f.Name)] = true
	}
	for i, f := range list {
		const minShortened = 170 // bytes; a shorter name cannot have been truncated
		if len(f.Name) < minShortened {
			continue
		}
		name := compose.CleanFileName(strings.NewReplacer("/", "_", `\`, "_").Replace(f.Part.FileName()))
		if key := strings.ToLower(name); len(name) > len(f.Name) && !taken[key] {
			list[i].Name, taken[key] = name, true
		}
	}
	return list
}

// content opens one of the parts that the files method returned.
func (o *storedMessage) content(f display.File) (io.Reader, error) {
	if f.Number == nil { // the attachment is the whole message
		return o.forwardable()
	}
	return f.Open(o.Source)
}

func (o *storedMessage) attachments() (list []Attachment) {
	for _, f := range o.files() {
		list = append(list, Attachment{f.Name, f.Size})
	}
	return list
}

// eachKeptFile yields the attachments listed in d.Keep. If any is missing it returns errFilesGone,
// so that the draft is not silently stored without it.
func (o *storedMessage) eachKeptFile(d *Draft, yield func(File) error) error {
	list := o.files()
	for _, name := range d.Keep {
		if !slices.ContainsFunc(list, func(f display.File) bool { return f.Name == name }) {
			return errFilesGone
		}
	}
	messages := embedding{boundary: filesBoundary(d.ID), requested: d.forwardsAsAttachment()}
	for _, f := range list {
		if !slices.Contains(d.Keep, f.Name) {
			continue
		}
		encoding, err := messages.encoding(o, f)
		if err != nil {
			return err
		}
		r, err := o.content(f)
		media := f.Part.Media
		if name := f.Part.Param("charset"); name != "" { // the default is ASCII (RFC 2046 section 4.1.2)
			media = mime.FormatMediaType(media, map[string]string{"charset": name})
		}
		if err == nil {
			err = yield(File{Name: f.Name, Media: media, Content: r, Encoding: encoding})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// attachmentSource opens the message that holds the files in d.Keep: the latest stored version of
// the draft or, if there is none, d.Source. It returns nil if d.Keep is empty.
func (s *Session) attachmentSource(ctx context.Context, drafts string, d *Draft, previous []storedDraft) (o *storedMessage, err error) {
	switch {
	case len(d.Keep) == 0:
	case len(previous) > 0:
		o, err = s.openParts(ctx, drafts, previous[len(previous)-1].uid)
	default:
		o, err = s.openRef(ctx, d.Source)
	}
	if errors.Is(err, covey.NotFound) {
		err = errFilesGone
	}
	return o, err
}

// inlineImages finds images by Content-ID in d.Image, the user's signatures, the latest stored version of
// d, the message being replied to or forwarded, or the draft that d was forked from. Missing images are
// skipped so that the text can still be saved. On success the caller must call release after reading the images.
func (s *Session) inlineImages(ctx context.Context, ids []string, drafts string, d *Draft, previous []storedDraft) (list []File, release func(), err error) {
	var sources []*storedMessage
	release = func() {
		for _, o := range sources {
			o.View.Close()
		}
	}
	if d.Image != nil && slices.Contains(ids, d.Image.ContentID) {
		list = append(list, *d.Image)
		ids = slices.DeleteFunc(ids, func(id string) bool { return id == d.Image.ContentID })
	}
	logos, ids, err := s.logos(ctx, ids) // first, so that a quoted message cannot replace the user's logo
	if err != nil {
		return nil, nil, err
	}
	if list = append(list, logos...); len(ids) == 0 {
		return list, release, nil
	}
	add := func(o *storedMessage, err error) error {
		if err == nil {
			sources = append(sources, o)
		}
		if errors.Is(err, covey.NotFound) {
			return nil
		}
		return err
	}
	if len(previous) > 0 {
		err = add(s.openParts(ctx, drafts, previous[len(previous)-1].uid))
	}
	_, original, _ := strings.Cut(d.Original, " ")
	for _, ref := range slices.Compact([]string{original, d.Source}) {
		if err == nil {
			err = add(s.openRef(ctx, ref))
		}
	}
	if err != nil {
		release()
		return nil, nil, err
	}
	for _, o := range sources {
		images := display.Choose(o.Summary, display.Want{}).InlineImages()
		var missing []string
		for _, id := range ids {
			file, ok := images[id]
			if !ok {
				missing = append(missing, id)
				continue
			}
			content := &lazyReader{open: func() (io.Reader, error) { return file.Open(o.Source) }}
			list = append(list, File{Name: file.Name, Media: file.Part.Media, ContentID: id, Content: content})
		}
		ids = missing
	}
	return list, release, nil
}

// OpenImage opens an inline image of d. Only d.ID, d.UID and d.Original need to be set. On success
// the caller must call release after reading the image.
func (s *Session) OpenImage(ctx context.Context, d *Draft, contentID string) (image File, release func(), err error) {
	view, previous, err := s.openVersions(ctx, d)
	if err != nil {
		return File{}, nil, err
	}
	drafts := view.Mailbox().Name
	view.Close()
	list, release, err := s.inlineImages(ctx, []string{contentID}, drafts, d, previous)
	if err != nil {
		return File{}, nil, err
	}
	if len(list) == 0 {
		release()
		return File{}, nil, covey.Errorf(covey.NotFound, "inline image in draft %s", d.ID)
	}
	return list[0], release, nil
}

// A lazyReader opens its source on the first read and drops it at EOF, to free the decoder's
// buffers.
type lazyReader struct {
	open func() (io.Reader, error)
	r    io.Reader
	err  error
}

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
