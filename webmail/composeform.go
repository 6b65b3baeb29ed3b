package webmail

import (
	"bufio"
	"io"
	"mime/multipart"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/addrlist"
)

const (
	maxFiles      = 1000             // attachments of a message that is written here
	maxFormParts  = 4*maxFiles + 100 // each attachment can be a file, and be named as kept and as known
	maxPartHeader = 64 << 10         // bytes of the header of a form part; mime/multipart would accept 10 MiB
	maxReference  = 4 << 10          // bytes of a field that names a message, a page or a file
)

var errTooManyFiles = covey.Errorf(covey.TooBig, "%w", covey.Boundf("A message can have at most %d attachments.", maxFiles))

// maxSafeInteger is the largest number up to which scripts have them all.
const maxSafeInteger = 1<<53 - 1

// A composeForm is the form of a letter as it comes: the texts first, then the files, which are
// read once, by whoever writes them.
type composeForm struct {
	draft
	draftUID     covey.UID // the draft that the browser knows of; 0: none
	source       string    // folder and UID of the message that is forwarded
	keep         []string  // names of files that stay, of the draft or of that message
	knownFiles   []string  // names of files that a script knows of: others came with another request
	knownVersion int64     // letter.Typed of what the page has read or stored last
	next         string    // where to go afterwards
	sendAt       time.Time // when to send it; zero: now
	hadSentCopy  bool      // it was in Sent before: a full mailbox had room for it
	generated    bool      // nobody typed it: if it is taken back, there is nothing to write on

	// reply writes the answer to an invitation, with the letter's date; nil: the letter is none.
	reply func(at time.Time) string

	// formatted is the HTML that the page began with, if the user wants to keep its formatting; see reformat.
	formatted string

	body      *meteredBody
	parts     *multipart.Reader
	current   *multipart.Part
	partCount int

	firstFile    *multipart.Part // the first file, begun; nil: there is none
	firstContent *bufio.Reader   // its content
}

// composeForm reads the form up to the first file. With an error it returns a letter that cannot be stored as it is, nil if
// there is none.
func (v draftHandler) readComposeForm() (*composeForm, error) {
	v.limitBody(v.s.cfg.MaxMessageBytes + maxForm)
	body := &meteredBody{ReadCloser: v.r.Body, left: -1}
	v.r.Body = body
	parts, err := v.r.MultipartReader()
	if err != nil {
		return nil, covey.Errorf(covey.Invalid, "letter: %w", err)
	}
	f := &composeForm{body: body, parts: parts, next: "/", draft: draft{Typed: v.s.cfg.Now().UnixMilli()}}
	left := int64(maxForm)
	for f.firstFile == nil {
		part, err := f.nextPart()
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, err
		}
		if part.FormName() == "file" {
			f.startFile(part)
			continue
		}
		value, err := io.ReadAll(io.LimitReader(part, left+1))
		if err != nil {
			return nil, bodyError(err)
		}
		if left -= int64(len(value)); left < 0 {
			return nil, covey.Errorf(covey.TooBig, "%w", covey.Boundf("a text has at most %s", limitSize(maxForm)))
		}
		if err := f.set(part.FormName(), string(value)); err != nil {
			return nil, err
		}
	}
	if !isID(f.ID) {
		return nil, covey.Errorf(covey.Invalid, "letter without an id")
	}
	if err := v.reserveFields(maxForm-left, int64(min(max(len(f.HTML), len(f.formatted)), maxRich))); err != nil {
		return nil, err
	}
	typed := f.draft
	f.sanitize()
	for _, people := range []string{typed.To, typed.Cc, typed.Bcc} {
		if len(people) > maxAddressField { // the rest would be lost
			f.To, f.Cc, f.Bcc = typed.To, typed.Cc, typed.Bcc
			return f, addrlist.ErrTooMany
		}
	}
	switch {
	case typed.HTML != "" && f.HTML == "":
		_, err = checkRich(typed.HTML)
	case typed.HTML == "" && f.formatted != "":
		if f.formatted, err = checkRich(f.formatted); err == nil {
			err = f.reformat(f.formatted)
		}
	}
	return f, err
}

// startFile begins a file, unless it is the empty one of a browser where none was chosen.
func (f *composeForm) startFile(part *multipart.Part) {
	begin := bufio.NewReader(part)
	if _, err := begin.Peek(1); err != nil && part.FileName() == "" {
		return
	}
	f.firstFile, f.firstContent = part, begin
}

func (f *composeForm) set(name, value string) error {
	if len(value) > maxReference && slices.Contains([]string{"draft", "source", "keep", "next"}, name) {
		return covey.Errorf(covey.Invalid, "field %s of %d bytes", name, len(value))
	}
	switch name {
	case "formatted":
		f.formatted = value
	case "id":
		f.ID = value
	case "draft":
		if value == "" {
			return nil
		}
		uids, err := parseRanges(value)
		if err == nil {
			f.draftUID = uids[0].First
		}
		return err
	case "source":
		f.source = value
	case "keep":
		if f.keep = append(f.keep, value); len(f.keep) > maxFiles {
			return errTooManyFiles
		}
	case "had": // one each, or all in one with line ends between
		for name := range strings.SplitSeq(value, "\n") {
			if name = strings.TrimRight(name, "\r"); name != "" {
				f.knownFiles = append(f.knownFiles, name)
			}
			if len(f.knownFiles) > maxFormParts {
				return errTooManyFiles
			}
		}
	case "window":
		if isID(value) {
			f.Window = value
		}
	case "known":
		f.knownVersion, _ = strconv.ParseInt(value, 10, 64) // 0: it knows of nothing
	case "next":
		f.next = localPath(value)
	case "from":
		f.From = value
	case "to":
		f.To = value
	case "cc":
		f.Cc = value
	case "bcc":
		f.Bcc = value
	case "subject":
		f.Subject = value
	case "text":
		f.Text = value
	case "inreplyto":
		f.InReplyTo = value
	case "references":
		f.References = value
	case "answers":
		f.Answers = value
	case "html": // from a script alone; text has the same without it
		f.HTML = value
	case "typed": // likewise; without it, the time counts
		if n, err := strconv.ParseInt(value, 10, 64); err == nil && 0 < n && n <= maxSafeInteger {
			f.Typed = n
		}
	}
	return nil // what is not known is of a later program
}

// keeps reports whether what was typed leaves a file of the draft in it.
func (f *composeForm) keeps(name string) bool {
	return slices.Contains(f.keep, name) || !slices.Contains(f.knownFiles, name)
}

// files calls yield with each file of the form. It can be called once.
func (f *composeForm) files(yield func(filePart) error) error {
	for f.firstFile != nil {
		name := strings.ReplaceAll(f.firstFile.FileName(), "%22", `"`) // as browsers write a quote there
		err := yield(filePart{name: name, media: f.firstFile.Header.Get("Content-Type"), content: f.firstContent})
		if err != nil {
			return err
		}
		f.firstFile = nil
		for f.firstFile == nil {
			part, err := f.nextPart()
			if err == io.EOF {
				return nil
			}
			if err != nil {
				return err
			}
			if part.FormName() == "file" {
				f.startFile(part)
			}
		}
	}
	return nil
}

// nextPart returns the next part of the form, within the limits on the number of parts and on their headers.
func (f *composeForm) nextPart() (*multipart.Part, error) {
	if f.current != nil {
		if _, err := io.Copy(io.Discard, f.current); err != nil {
			return nil, bodyError(err)
		}
	}
	if f.partCount++; f.partCount > maxFormParts {
		return nil, errTooManyFiles
	}
	f.body.left = maxPartHeader
	part, err := f.parts.NextPart()
	f.current, f.body.left = part, -1
	if err != nil && err != io.EOF { // a wrapped io.EOF means that the form is incomplete
		return nil, bodyError(err)
	}
	return part, err
}

// A meteredBody is a request body that can be limited while a part header is read.
type meteredBody struct {
	io.ReadCloser
	left int // negative: no limit
}

// Read implements io.Reader.
func (m *meteredBody) Read(p []byte) (int, error) {
	if m.left < 0 {
		return m.ReadCloser.Read(p)
	}
	if m.left == 0 {
		return 0, covey.Boundf("the header of a form field is too long")
	}
	n, err := m.ReadCloser.Read(p[:min(len(p), m.left)])
	m.left -= n
	return n, err
}
