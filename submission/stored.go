package submission

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/compose"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/message/unwrap"
	"github.com/covey-mail/covey/internal/rawheader"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/display"
)

// A storedMessage is an open message, such as a draft or a copy in Sent. Its view must be closed.
type storedMessage struct {
	*mailbox.Opened
	attachable bool // makes the files method also list the message itself

	// The message before its signature was unwrapped.
	wrapped       *message.Summary
	wrappedSource message.Source

	reserve func(*message.Summary) error // see Client.Reserve
}

// open opens a message and unwraps an opaque S/MIME signature.
func (s *Session) open(ctx context.Context, folder string, uid covey.UID) (*storedMessage, error) {
	o, err := s.mail.OpenMessage(ctx, folder, uid)
	if err != nil {
		return nil, err
	}
	stored := &storedMessage{Opened: o, wrapped: o.Summary, wrappedSource: o.Source}
	stored.reserve = func(sum *message.Summary) error { return s.user.Reserve(ctx, sum, len(o.Message.Summary)) }
	if err = stored.reserve(o.Summary); err == nil {
		o.Summary, o.Source, err = unwrap.Signed(o.Summary, o.Source)
	}
	if err == nil { // unwrapping may have revealed more text
		err = stored.reserve(o.Summary)
	}
	if err != nil {
		o.View.Close()
		return nil, err
	}
	return stored, nil
}

// A displayedMessage is a message as webmail shows it, with the content of containers such as winmail.dat.
type displayedMessage struct {
	summary *message.Summary
	source  message.Source
}

// displayed opens the containers of a message, to quote its text. Attachments are copied from o
// instead, so that a forward does not have both a container and the files in it.
func (o *storedMessage) displayed() (d displayedMessage, err error) {
	if unwrap.Size(o.Summary.Root) == 0 {
		return displayedMessage{o.Summary, o.Source}, nil
	}
	d.summary, d.source, err = unwrap.ForDisplay(o.wrapped, o.wrappedSource)
	if err != nil {
		return d, err
	}
	return d, o.reserve(d.summary)
}

// openParts is like open, but prepares the message for copying its parts. It restores the part
// names that did not fit in the summary. All parts share one reader, because each reader has a
// chunk-sized buffer, so the message is not safe for concurrent use.
func (s *Session) openParts(ctx context.Context, folder string, uid covey.UID) (*storedMessage, error) {
	o, err := s.open(ctx, folder, uid)
	if err != nil {
		return nil, err
	}
	o.Source.Open = sync.OnceValues(o.Source.Open)
	if err := o.Summary.RestoreParts(o.Source); err != nil {
		o.View.Close()
		return nil, err
	}
	return o, nil
}

// MessageRef returns a string that identifies a stored message. It includes the folder's ID, so it
// does not match a different folder that later has the same name.
func MessageRef(box *storage.Mailbox, uid covey.UID) string {
	return fmt.Sprintf("%d %d %s", uint64(box.ID), uid, box.Name)
}

// ParseMessageRef is the inverse of MessageRef.
func ParseMessageRef(ref string) (at storage.Located, folder string, ok bool) {
	boxText, rest, _ := strings.Cut(ref, " ")
	uidText, folder, _ := strings.Cut(rest, " ")
	box, boxErr := strconv.ParseUint(boxText, 10, 64)
	uid, uidErr := strconv.ParseUint(uidText, 10, 32)
	return storage.Located{Mailbox: covey.MailboxID(box), UID: covey.UID(uid)}, folder, boxErr == nil && uidErr == nil && folder != ""
}

// openRef opens the message identified by a MessageRef.
func (s *Session) openRef(ctx context.Context, ref string) (*storedMessage, error) {
	at, folder, ok := ParseMessageRef(ref)
	if !ok {
		return nil, covey.Errorf(covey.NotFound, "invalid message reference")
	}
	o, err := s.openParts(ctx, folder, at.UID)
	if err != nil {
		return nil, err
	}
	if !s.mail.SameMailbox(at.Mailbox, o.View.Mailbox().ID) {
		o.View.Close()
		return nil, covey.Errorf(covey.NotFound, "folder was replaced by another with the same name")
	}
	o.attachable = true
	return o, nil
}

func (o *storedMessage) ref() string {
	box := o.View.Mailbox()
	return MessageRef(&box, o.Message.UID)
}

// fields returns the contents of the Covey-Draft header field, and whether the message has one.
func (o *storedMessage) fields() (f Fields, ours bool, err error) {
	header, err := o.Header()
	if err == nil {
		f, ours = parseDraftHeader(header)
	}
	return f, ours, err
}

// sendable returns the message without Bcc, Covey-Draft and the fields added at delivery.
func (o *storedMessage) sendable() (io.Reader, error) {
	header, err := o.Header()
	if err != nil {
		return nil, err
	}
	size := int64(len(header))
	if size < int64(o.Source.Prefix)+o.Summary.HeaderSize() { // the rest of the header would be sent unfiltered, including Bcc
		return nil, userError(covey.TooBig, "too many addresses")
	}
	r, err := o.Source.Open()
	if err != nil {
		return nil, err
	}
	var public strings.Builder
	for name, field := range rawheader.Fields(header[o.Source.Prefix:]) {
		if !strings.EqualFold(name, "Bcc") && !strings.EqualFold(name, draftField) {
			public.WriteString(field)
		}
	}
	public.WriteString("\r\n")
	return io.MultiReader(strings.NewReader(public.String()), io.NewSectionReader(r, size, o.Message.Size-size)), nil
}

// html returns the sanitized HTML body of a draft, or "" for a plain text draft.
func (o *storedMessage) html(ours bool) (string, error) {
	shown := display.Choose(o.Summary, display.Want{})
	if !shown.HTML {
		return "", nil
	}
	if !ours {
		text, truncated, err := display.RichBody(shown, o.Source)
		if err == nil && truncated {
			err = ErrTooLongToEdit
		}
		return cleanHTML(text), err
	}
	text, err := o.readPart(shown)
	text = display.UnlinkRich(text)
	return cleanHTML(strings.TrimSpace(textclean.Lines(strings.ReplaceAll(text, quoteTag, "<blockquote>")))), err
}

// text returns the plain text body of a draft, with one line per paragraph if Covey wrote it.
func (o *storedMessage) text(ours bool) (string, error) {
	shown := display.Choose(o.Summary, display.Want{Text: true})
	if !ours && shown.HTML { // the html method found no text in the HTML body
		return "", nil
	}
	if !ours || len(shown.Body) == 0 {
		text, report, err := display.Plain(shown, o.Source)
		if err == nil && report.Cut {
			err = ErrTooLongToEdit
		}
		return text, err
	}
	text, err := o.readPart(shown)
	return compose.Unflow(text), err
}

// readPart returns the content of the first body part that was chosen for display.
func (o *storedMessage) readPart(shown *display.Shown) (string, error) {
	r, err := shown.Body[0].Open(o.Source)
	if err != nil {
		return "", err
	}
	b, err := io.ReadAll(io.LimitReader(r, maxTextPart))
	return string(b), err
}

func oneUID(uid covey.UID) []storage.UIDRange { return []storage.UIDRange{{First: uid, Last: uid}} }
