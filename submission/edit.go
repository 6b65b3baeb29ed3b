package submission

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/rawheader"
	"github.com/covey-mail/covey/storage"
)

// An Edit is a draft prepared for an editor.
type Edit struct {
	Draft
	Files []Attachment // all attachments; the editor puts the names of those to keep in Draft.Keep

	// PlainByDefault is true if the HTML has no formatting, so the plain text editor need not
	// keep it.
	PlainByDefault bool

	// Warning reports a problem that does not prevent editing: ErrForwardedAsAttachment, or the
	// reason why the attachments could not be loaded.
	Warning error
}

// ErrAlreadySent means that a draft was not found because it has been sent.
var ErrAlreadySent = covey.Errorf(covey.NotFound, "the draft has been sent")

// ErrTooLongToEdit is returned for another client's draft that is too large for an editor. Editing
// only part of it would lose the rest.
var ErrTooLongToEdit = userError(covey.TooBig, "This draft is too long to edit here. Please continue in the mail client where you started it.")

// OpenDraft opens a message in Drafts, whichever client wrote it, and applies any newer autosave.
// If uid no longer exists and id is set, it looks for the draft with that ID instead.
func (s *Session) OpenDraft(ctx context.Context, uid covey.UID, id string) (*Edit, error) {
	e, err := s.openEdit(ctx, uid)
	if !errors.Is(err, covey.NotFound) || !IsID(id) {
		return e, err
	}
	if sent, err := s.wasSent(ctx, id); err == nil && sent {
		return nil, ErrAlreadySent
	}
	return s.OpenDraftByID(ctx, id)
}

// OpenDraftByID opens a draft that is in Drafts or has only been autosaved.
func (s *Session) OpenDraftByID(ctx context.Context, id string) (*Edit, error) {
	if !IsID(id) {
		return nil, covey.Errorf(covey.Invalid, "invalid draft ID")
	}
	drafts, uid, err := s.findLatest(ctx, storage.Drafts, id)
	if err != nil {
		return nil, err
	}
	if uid != 0 {
		return s.openEdit(ctx, uid)
	}
	d, err := s.loadAutosave(ctx, id)
	if err != nil {
		return nil, err
	}
	switch sent, err := s.wasSent(ctx, id); {
	case err != nil:
		return nil, err
	case sent:
		return nil, ErrAlreadySent
	case d == nil:
		return nil, covey.Errorf(covey.NotFound, "draft %s", id)
	}
	var previous []storedDraft
	if d.UID != 0 { // the user started it in another client
		previous = []storedDraft{{uid: d.UID, foreign: true}}
	}
	source, err := s.attachmentSource(ctx, drafts, d, previous)
	e := &Edit{Draft: *d, Warning: err}
	if source != nil {
		defer source.View.Close()
		e.Files = slices.DeleteFunc(source.attachments(), func(a Attachment) bool { return !slices.Contains(d.Keep, a.Name) })
	}
	return e, nil
}

// LoadDraft returns a message in Drafts, with all its attachments, ready for Send. If uid no longer
// exists and id is set, it looks for the draft with that ID instead, and may return ErrAlreadySent.
func (s *Session) LoadDraft(ctx context.Context, uid covey.UID, id string) (*Draft, error) {
	e, err := s.openEdit(ctx, uid)
	if errors.Is(err, covey.NotFound) && IsID(id) {
		if _, latest, findErr := s.findLatest(ctx, storage.Drafts, id); findErr == nil && latest != 0 {
			e, err = s.openEdit(ctx, latest)
		}
	}
	if errors.Is(err, covey.NotFound) && IsID(id) {
		if sent, findErr := s.wasSent(ctx, id); findErr == nil && sent {
			err = ErrAlreadySent
		}
	}
	if err != nil {
		return nil, err
	}
	d := &Draft{Fields: e.Fields, UID: e.UID}
	d.Tab = ""
	for _, file := range e.Files {
		d.Keep = append(d.Keep, file.Name)
	}
	return d, nil
}

// openEdit reads a message in Drafts. It assigns a new ID if another client wrote the message, or
// if it is a copy of a sent message.
func (s *Session) openEdit(ctx context.Context, uid covey.UID) (*Edit, error) {
	o, err := s.openDraftUID(ctx, uid)
	if err != nil {
		return nil, err
	}
	defer o.View.Close()
	header, err := o.Header()
	if err != nil {
		return nil, err
	}
	h := &o.Summary.Header
	f, ours := parseDraftHeader(header)
	if !ours {
		f = Fields{
			From: addrlist.FormatAll(h.From), To: addrlist.FormatAll(h.To), Cc: addrlist.FormatAll(h.Cc), Bcc: addrlist.FormatAll(h.Bcc),
			Subject: h.SubjectText(), InReplyTo: h.InReplyTo, References: rawheader.Get(header, "References"),
		}
		f.Sanitize()
	}
	f.ID, f.Bcc = s.draftID(h.MessageID), cmp.Or(f.Bcc, addrlist.FormatAll(h.Bcc))
	sent := false
	if f.ID != "" {
		if sent, err = s.wasSent(ctx, f.ID); err != nil {
			return nil, err
		}
	}
	e := &Edit{Draft: Draft{Fields: f, UID: uid}, Files: o.attachments()}
	if f.ID == "" || sent {
		e.ID = NewID()
	} else if autosave, err := s.loadAutosave(ctx, f.ID); err != nil {
		return nil, err
	} else if autosave != nil && autosave.Version >= f.Version {
		e.Fields, e.KnownFiles = autosave.Fields, autosave.KnownFiles
		e.Files = slices.DeleteFunc(e.Files, func(a Attachment) bool { return !autosave.keeps(a.Name) })
		return e, nil
	}
	if e.HTML, err = o.html(ours); !ours && e.HTML != "" {
		e.Text = plainText(e.HTML) // reformat requires Text to match HTML
		if !isFormatted(e.HTML) {
			e.HTML = ""
		}
	} else if err == nil {
		e.Text, err = o.text(ours)
	}
	if err == nil && len(e.Files) > MaxFiles {
		err = ErrTooLongToEdit
	}
	return e, err
}
