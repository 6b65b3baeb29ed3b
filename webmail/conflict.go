package webmail

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/storage"
)

// People have a letter open in several windows, and write on where they are. What a window stores takes the
// place of what it knows of. If another one has stored something since, that stays, and this one goes on with a
// letter of its own. Without a script there is no window, and what is sent last counts.

// draftIDHeader is the header of answers by which a script learns that its letter has another ID now.
const draftIDHeader = "Covey-Letter"

// forkIfChanged gives a letter an ID of its own if another window has stored a text that this one does not know of, and
// reports whether it did. A request that is repeated gets the same one.
func (v draftHandler) forkIfChanged(f *composeForm) (bool, error) {
	if f.Window == "" {
		return false, nil
	}
	list, err := v.autosaveRecords(f.ID)
	if err != nil || list != nil && autosaveTime(list[0].Value) <= f.knownVersion {
		return false, err
	}
	is, at, err := v.latestVersion(f.ID)
	if err == nil && is == nil { // it may have been discarded in another window, and can come back
		r, wrong := v.mail.Record(v.r.Context(), storage.LetterRecord, tombstoneKey(f.ID))
		if wrong == nil && f.knownVersion > 0 && autosaveTime(r.Value) > f.knownVersion {
			var sent bool // since then: with another ID it would be sent again
			if sent, err = v.sender().wasSent(f.ID); !sent {
				is = &draft{Typed: autosaveTime(r.Value)}
			}
		}
	}
	if err != nil || is == nil || is.Typed <= f.knownVersion || is.Window == f.Window {
		return false, err
	}
	if at != "" {
		f.source = at
	}
	f.ID, f.draftUID = forkID(f.ID, f.Window), 0
	v.w.Header().Set(draftIDHeader, f.ID)
	return true, nil
}

// latestVersion returns what is stored of a letter, without the text of a draft, and its draft as sourceText names it; nil if
// there is nothing.
func (v draftHandler) latestVersion(id string) (is *draft, at string, err error) {
	drafts, uid, err := v.findDraft(id)
	if err != nil {
		return nil, "", err
	}
	if uid != 0 {
		o, err := v.open(drafts, uid)
		if err != nil {
			return nil, "", err
		}
		defer o.view.Close()
		l, _, err := o.draftFields()
		if err != nil {
			return nil, "", err
		}
		box := o.view.Mailbox()
		is, at = &l, sourceText(&box, uid)
	}
	f, err := v.loadAutosave(id)
	if f != nil {
		is = &f.draft
	}
	return is, at, err
}

// A request to send may be under way for long, to a node that stands still. By then the letter may have been sent
// by another one and taken back, changed or discarded: nobody wants the old one to leave.
var errSuperseded = covey.Errorf(covey.Conflict, "%w", covey.Boundf("it was changed, taken back or discarded after that. Nothing was sent"))

// tombstoneTTL is how long a request may be under way.
const tombstoneTTL = time.Hour

func tombstoneKey(id string) string { return id + ".gone" }

// checkSuperseded returns errSuperseded for a request to send what its writer has decided on anew since. Without a script it
// is not known when a button was pressed.
func (v draftHandler) checkSuperseded(f *composeForm) error {
	if f.Window == "" {
		return nil
	}
	r, err := v.mail.Record(v.r.Context(), storage.LetterRecord, tombstoneKey(f.ID))
	if err == nil && autosaveTime(r.Value) > f.Typed {
		return errSuperseded
	}
	if err != nil && !errors.Is(err, covey.NotFound) {
		return err
	}
	is, _, err := v.latestVersion(f.ID)
	if err == nil && is != nil && is.Typed > f.Typed {
		return errSuperseded
	}
	return err
}

// writeTombstone notes that a letter was taken back or discarded at a time, as letter.Typed has it.
func (v draftHandler) writeTombstone(id string, typed int64) {
	if !isID(id) || v.s.cfg.Directory.Level() < directory.LevelWriting {
		return
	}
	at := binary.BigEndian.AppendUint64(make([]byte, 2), uint64(typed)) // as autosaveTime reads it
	err := v.mail.PutRecords(v.r.Context(), storage.RecordChange{
		Op: storage.PutRecord, Kind: storage.LetterRecord, Key: tombstoneKey(id), Value: at, Expires: v.s.cfg.Now().Add(tombstoneTTL),
	})
	if err != nil {
		v.s.log.Debug("a late request may still send a letter", "err", err)
	}
}

// reconcile is part, and has the letter keep the files that have come to its draft from other windows.
func (v draftHandler) reconcile(f *composeForm) (parted bool, err error) {
	if parted, err = v.forkIfChanged(f); parted || err != nil || f.Window == "" {
		return parted, err
	}
	_, err = v.mergeAttachments(f)
	return false, err
}

// forkAfterSend stores what was typed of a letter after another window had sent it: as a draft of its own.
func (v draftHandler) forkAfterSend(f *composeForm) error {
	more, err := v.sender().differsFromSent(f)
	if err != nil || !more {
		return err
	}
	g := *f
	g.ID, g.draftUID, g.source, g.keep = forkID(f.ID, f.Window), 0, "", nil
	d, err := v.storeDraft(&g)
	if err == nil {
		d.view.Close()
	}
	return err
}
