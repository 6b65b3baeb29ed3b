package webmail

import (
	"io"
	"mime"
	"slices"
	"strings"
	"sync"

	"github.com/covey-mail/covey/webmail/display"
)

// withRestoredParts prepares a message that was just opened for copying its parts: they get the names that its summary had no room for,
// and share one reader, because each has a buffer as large as a chunk. The message is then for one goroutine at a time.
func withRestoredParts(o *openMessage, err error) (*openMessage, error) {
	if err != nil {
		return nil, err
	}
	o.src.Open = sync.OnceValues(o.src.Open)
	if err := o.sum.RestoreParts(o.src); err != nil {
		o.view.Close()
		return nil, err
	}
	return o, nil
}

// files returns the files of a message that a letter can keep. Their names are unique.
func (o *openMessage) files() []display.File {
	shown := display.Choose(o.sum, display.Want{})
	list := slices.Concat(shown.Files, shown.Invitations)
	if o.attachable {
		list = append(list, shown.Original())
	}
	// Package display shortens names for archives. A message that is sent keeps them whole.
	taken := make(map[string]bool, len(list))
	for _, f := range list {
		taken[strings.ToLower(f.Name)] = true
	}
	for i, f := range list {
		const shortened = 170 // bytes from which a name may have been
		if len(f.Name) < shortened {
			continue
		}
		name := cleanFileName(strings.NewReplacer("/", "_", `\`, "_").Replace(f.Part.FileName()))
		if key := strings.ToLower(name); len(name) > len(f.Name) && !taken[key] {
			list[i].Name, taken[key] = name, true
		}
	}
	return list
}

// content opens one of files.
func (o *openMessage) content(f display.File) (io.Reader, error) {
	if f.Number == nil { // the message itself
		return o.forwardable()
	}
	return f.Open(o.src)
}

// attachments returns files for a list of what to keep.
func (o *openMessage) attachments() (list []attachment) {
	for _, f := range o.files() {
		list = append(list, attachment{Name: f.Name, Size: f.Size})
	}
	return list
}

// eachKeptFile yields the files of a message with certain names, which are those that files returned, for a message
// that is being written. If one is missing, the letter is not stored without it.
func (o *openMessage) eachKeptFile(l *draft, names []string, yield func(filePart) error) error {
	list := o.files()
	for _, name := range names {
		if !slices.ContainsFunc(list, func(f display.File) bool { return f.Name == name }) {
			return errNoFiles
		}
	}
	messages := embedding{boundary: filesBoundary(l.ID), requested: l.forwardsAsAttachment()}
	for _, f := range list {
		if !slices.Contains(names, f.Name) {
			continue
		}
		encoding, err := messages.encoding(o, f)
		if err != nil {
			return err
		}
		r, err := o.content(f)
		media := f.Part.Media
		if set := f.Part.Param("charset"); set != "" { // a text without it is in ASCII (RFC 2046 section 4.1.2)
			media = mime.FormatMediaType(media, map[string]string{"charset": set})
		}
		if err == nil {
			err = yield(filePart{name: f.Name, media: media, content: r, encoding: encoding})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
