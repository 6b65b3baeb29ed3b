package webmail

import (
	"bytes"
	"compress/flate"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/storage"
)

// A letter is saved every few seconds while somebody types. As a message, it would be written
// whole each time, files and all, and every mail program that looks at Drafts would fetch it anew.
// So what is typed goes into records of the account, in the place of what was there before. It
// becomes a draft, with the files of the draft before it, when its writer pauses or leaves, and
// when Drafts is shown: settle does that. Until then a program that reads by IMAP has the draft
// of the last pause.

const (
	autosaveVersion   = 1
	autosaveHeaderLen = 10 // octets in front of each piece: version, number of pieces, letter.Typed
	maxAutosaveChunks = 32 // records of a letter; a longer one is a draft each time
	maxAutosaves      = 10 // letters that are typed at a time; with more, the others become drafts
)

// An autosaveRecord is what the records of a letter have: JSON, compressed, in pieces.
type autosaveRecord struct {
	Letter draft
	Text   string
	HTML   string    `json:",omitempty"`
	Draft  covey.UID `json:",omitempty"`
	Source string    `json:",omitempty"`
	Keep   []string  `json:",omitempty"`
	Had    []string  `json:",omitempty"`
}

func autosaveKey(id string, piece int) string { return fmt.Sprintf("%s.%02d", id, piece) }

// autosaveChunks returns the values of a letter's records; more than maxAutosaveChunks cannot be stored.
func (f *composeForm) autosaveChunks() [][]byte {
	var b bytes.Buffer
	z, _ := flate.NewWriter(&b, flate.BestSpeed)                                                                   // a level that there is
	_ = compactJSON(z).Encode(autosaveRecord{f.draft, f.Text, f.HTML, f.draftUID, f.source, f.keep, f.knownFiles}) // into memory, as Close does
	_ = z.Close()
	const room = storage.MaxRecordValue - autosaveHeaderLen
	head := binary.BigEndian.AppendUint64([]byte{autosaveVersion, byte((b.Len() + room - 1) / room)}, uint64(f.Typed))
	var list [][]byte
	for part := range slices.Chunk(b.Bytes(), room) {
		list = append(list, slices.Concat(head, part))
	}
	return list
}

// decodeAutosave is the inverse of pieces.
func decodeAutosave(id string, list [][]byte) (*composeForm, error) {
	var b bytes.Buffer
	for _, piece := range list {
		if len(piece) < autosaveHeaderLen || piece[0] != autosaveVersion {
			return nil, covey.Errorf(covey.Corrupt, "what was typed of a letter is damaged, or of a later version")
		}
		b.Write(piece[autosaveHeaderLen:])
	}
	text, err := io.ReadAll(io.LimitReader(flate.NewReader(&b), 8*maxForm)) // JSON may escape each octet
	var is autosaveRecord
	if err == nil {
		err = json.Unmarshal(text, &is)
	}
	if err != nil {
		return nil, covey.Errorf(covey.Corrupt, "what was typed of a letter: %w", err)
	}
	f := &composeForm{draft: is.Letter, draftUID: is.Draft, source: is.Source, keep: is.Keep, knownFiles: is.Had, next: "/"}
	f.ID, f.Text, f.HTML = id, is.Text, is.HTML
	f.sanitize()
	return f, nil
}

// loadAutosave returns what was typed of a letter and is not in its draft; nil if there is nothing.
func (v draftHandler) loadAutosave(id string) (*composeForm, error) {
	list, err := v.autosaveRecords(id)
	if err != nil || list == nil {
		return nil, err
	}
	values := make([][]byte, len(list))
	for i := range list {
		values[i] = list[i].Value
	}
	return decodeAutosave(id, values)
}

// autosaveRecords returns the records of a letter. They are changed together, so a change between the
// reading of two shows.
func (v draftHandler) autosaveRecords(id string) (list []storage.Record, err error) {
	ctx := v.r.Context()
	for range 5 {
		list = nil
		for n := 1; len(list) < n; {
			r, err := v.mail.Record(ctx, storage.LetterRecord, autosaveKey(id, len(list)))
			if errors.Is(err, covey.NotFound) && len(list) == 0 {
				return nil, nil
			}
			if err != nil && !errors.Is(err, covey.NotFound) {
				return nil, err
			}
			if err != nil || len(list) > 0 && r.Version != list[0].Version {
				list = nil
				break
			}
			if list = append(list, r); len(r.Value) > 1 {
				n = int(r.Value[1])
			}
		}
		if list != nil {
			return list, nil
		}
	}
	return nil, covey.Errorf(covey.InUse, "a letter changes all the time")
}

// autosave stores what was typed, for a script. It says nothing if that is done. It waits for no other
// request with the same letter: a file may be coming for minutes.
func (v draftHandler) autosave() error {
	v.wantsJSON = true
	f, err := v.readComposeForm()
	if err != nil {
		return err
	}
	if err := v.storeAutosave(f); err != nil {
		return userError{Status: saveErrorStatus(err), Text: v.saveErrorText(err)}
	}
	v.w.WriteHeader(http.StatusNoContent)
	return nil
}

func (v draftHandler) storeAutosave(f *composeForm) error {
	parted, err := v.forkIfChanged(f)
	if err != nil {
		return err
	}
	pieces, files := f.autosaveChunks(), parted && len(f.keep) > 0 // which come from the draft that it leaves
	if files || len(pieces) > maxAutosaveChunks || v.s.cfg.Directory.Level() < directory.LevelWriting {
		release, err := v.lockDraft(f)
		if err != nil {
			return err
		}
		defer release()
		if late, err := v.mergeAttachments(f); err != nil || late {
			return err
		}
		d, err := v.storeDraft(f)
		if err == nil {
			d.view.Close()
		}
		return err
	}
	old, err := v.autosaveRecords(f.ID)
	if err != nil {
		return err
	}
	if old != nil && f.Window != "" && autosaveTime(old[0].Value) > f.Typed {
		return nil // this request was overtaken by a later one
	}
	if old == nil {
		if sent, err := v.sender().wasSent(f.ID); err == nil && sent {
			return v.checkLateAutosave(f)
		}
		v.flushIfMany()
	}
	var changes []storage.RecordChange
	for i, value := range pieces {
		changes = append(changes, storage.RecordChange{Op: storage.PutRecord, Kind: storage.LetterRecord, Key: autosaveKey(f.ID, i), Value: value})
	}
	for i := len(pieces); i < len(old); i++ {
		changes = append(changes, storage.RecordChange{Op: storage.DropRecord, Kind: storage.LetterRecord, Key: autosaveKey(f.ID, i)})
	}
	return v.mail.ChangeRecords(v.r.Context(), changes...)
}

// errEditedAfterSend says that somebody writes on in a letter that was sent from another window.
var errEditedAfterSend = covey.Errorf(covey.Conflict, "%w", covey.Boundf("this message was sent before you wrote that. “Save draft” keeps it as another one"))

// checkLateAutosave answers a request to keep what was typed of a letter that is in Sent. Nothing is lost if it was
// under way when the letter was sent.
func (v draftHandler) checkLateAutosave(f *composeForm) error {
	if more, err := v.sender().differsFromSent(f); err != nil || !more {
		return err
	}
	return errEditedAfterSend
}

// dropAutosave drops what was typed of a letter up to a time, as letter.Typed has it: it is in the draft
// now, or is not wanted. If that fails, settle finds out.
func (v draftHandler) dropAutosave(id string, until int64) {
	list, err := v.autosaveRecords(id)
	if err != nil || list == nil || autosaveTime(list[0].Value) > until {
		return
	}
	changes := make([]storage.RecordChange, len(list))
	for i, r := range list {
		changes[i] = storage.RecordChange{Op: storage.DropRecord, Kind: storage.LetterRecord, Key: r.Key, Conditional: true, Version: r.Version}
	}
	if err := v.mail.ChangeRecords(v.r.Context(), changes...); err != nil {
		v.s.log.Debug("what was typed of a letter stays", "err", err)
	}
}

// autosaveTime returns letter.Typed of a piece.
func autosaveTime(piece []byte) int64 {
	if len(piece) < autosaveHeaderLen {
		return 0
	}
	return int64(binary.BigEndian.Uint64(piece[2:]))
}

// flushRequested makes a draft of a letter whose writer pauses or leaves, for a script.
func (v draftHandler) flushRequested() error {
	v.wantsJSON = true
	if err := v.parseForm(); err != nil {
		return err
	}
	if id := v.r.PostForm.Get("id"); isID(id) {
		if err := v.flushAutosave(id); err != nil {
			return userError{Status: saveErrorStatus(err), Text: v.saveErrorText(err)}
		}
	}
	v.w.WriteHeader(http.StatusNoContent)
	return nil
}

// flushBeforeList makes drafts of all that was typed, if it is Drafts that is to be listed. What cannot
// be one stays as it is, and the page says so.
func (v draftHandler) flushBeforeList(folder string) error {
	if folder == storage.Inbox {
		return nil
	}
	if drafts, err := v.specialFolder(storage.Drafts); err != nil || folder != drafts {
		return err
	}
	ids, err := v.autosavedIDs()
	for _, id := range ids {
		if err := v.flushAutosave(id); err != nil {
			v.warning = &notice{Text: "A letter that you began is not among the drafts. " + v.saveErrorText(err)}
		}
	}
	return err
}

// flushIfMany makes drafts of letters if there are many: nobody writes so many at a time.
func (v draftHandler) flushIfMany() {
	if ids, err := v.autosavedIDs(); err == nil && len(ids) >= maxAutosaves {
		for _, id := range ids {
			if err := v.flushAutosave(id); err != nil {
				v.s.log.Debug("letter stays out of Drafts", "err", err) // the records have a bound of their own
			}
		}
	}
}

// autosavedIDs returns the ids of letters that have something which is not in their drafts.
func (v draftHandler) autosavedIDs() (ids []string, err error) {
	list, err := v.mail.Records(v.r.Context(), storage.LetterRecord)
	for _, r := range list {
		if id, piece, _ := strings.Cut(r.Key, "."); piece == "00" {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// flushLockTimeout is how long settle waits for a request that has the same letter.
const flushLockTimeout = time.Second

// flushAutosave makes a draft of what was typed of a letter, if there is anything. It leaves one alone
// that is being stored: a file may be coming with it for minutes.
func (v draftHandler) flushAutosave(id string) error {
	ctx, cancel := context.WithTimeout(v.r.Context(), flushLockTimeout)
	defer cancel()
	release, ok := v.s.draftLocks.acquire(ctx, draftKey{v.account.ID, id})
	if !ok {
		return nil
	}
	defer release()
	f, err := v.loadAutosave(id)
	if err != nil || f == nil {
		return err
	}
	late, err := v.sender().wasSent(id)
	if err == nil && late {
		err = v.forkAfterSend(f)
	} else if err == nil {
		late, err = v.mergeAttachments(f)
	}
	if err != nil {
		return err
	}
	if late {
		v.dropAutosave(id, f.Typed)
		return nil
	}
	d, err := v.storeDraft(f)
	if errors.Is(err, errNoFiles) { // somebody deleted the draft that had them; the text is worth more
		f.keep = nil
		d, err = v.storeDraft(f)
	}
	if err == nil {
		d.view.Close()
	}
	return err
}

// mergeAttachments has a letter as it was typed keep the files that came into its draft meanwhile. It
// reports whether the draft has a later text.
func (v draftHandler) mergeAttachments(f *composeForm) (late bool, err error) {
	drafts, uid, err := v.findDraft(f.ID)
	if err != nil || uid == 0 {
		return false, err
	}
	o, err := withRestoredParts(v.open(drafts, uid))
	if err != nil {
		return false, err
	}
	defer o.view.Close()
	l, _, err := o.draftFields()
	if err != nil {
		return false, err
	}
	var keep []string
	for _, file := range o.files() {
		if f.keeps(file.Name) {
			keep = append(keep, file.Name)
		}
	}
	f.keep = keep
	return l.Typed > f.Typed, nil
}

// findDraft returns where the draft of a letter is; UID 0 if there is none.
func (v draftHandler) findDraft(id string) (drafts string, uid covey.UID, err error) {
	drafts, view, err := v.openSpecialFolder(storage.Drafts)
	if err != nil {
		return "", 0, err
	}
	defer view.Close()
	list, err := v.findByID(view, id)
	if len(list) > 0 {
		uid = list[len(list)-1].uid
	}
	return drafts, uid, err
}

// alive answers a page that is about to send what was typed: the mail can be reached, and the
// session counts.
func (v draftHandler) alive() error {
	v.w.WriteHeader(http.StatusNoContent)
	return nil
}
