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
	typingVersion = 1
	typingHead    = 10 // octets in front of each piece: version, number of pieces, letter.Typed
	mostPieces    = 32 // records of a letter; a longer one is a draft each time
	mostTyped     = 10 // letters that are typed at a time; with more, the others become drafts
)

// A typing is what the records of a letter have: JSON, compressed, in pieces.
type typing struct {
	Letter letter
	Text   string
	HTML   string    `json:",omitempty"`
	Draft  covey.UID `json:",omitempty"`
	Source string    `json:",omitempty"`
	Keep   []string  `json:",omitempty"`
	Had    []string  `json:",omitempty"`
}

func typingKey(id string, piece int) string { return fmt.Sprintf("%s.%02d", id, piece) }

// pieces returns the values of a letter's records; more than mostPieces cannot be stored.
func (f *letterForm) pieces() [][]byte {
	var b bytes.Buffer
	z, _ := flate.NewWriter(&b, flate.BestSpeed)                                                  // a level that there is
	_ = compactJSON(z).Encode(typing{f.letter, f.Text, f.HTML, f.draft, f.source, f.keep, f.had}) // into memory, as Close does
	_ = z.Close()
	const room = storage.MaxRecordValue - typingHead
	head := binary.BigEndian.AppendUint64([]byte{typingVersion, byte((b.Len() + room - 1) / room)}, uint64(f.Typed))
	var list [][]byte
	for part := range slices.Chunk(b.Bytes(), room) {
		list = append(list, slices.Concat(head, part))
	}
	return list
}

// readPieces is the inverse of pieces.
func readPieces(id string, list [][]byte) (*letterForm, error) {
	var b bytes.Buffer
	for _, piece := range list {
		if len(piece) < typingHead || piece[0] != typingVersion {
			return nil, covey.Errorf(covey.Corrupt, "what was typed of a letter is damaged, or of a later version")
		}
		b.Write(piece[typingHead:])
	}
	text, err := io.ReadAll(io.LimitReader(flate.NewReader(&b), 8*maxForm)) // JSON may escape each octet
	var is typing
	if err == nil {
		err = json.Unmarshal(text, &is)
	}
	if err != nil {
		return nil, covey.Errorf(covey.Corrupt, "what was typed of a letter: %w", err)
	}
	f := &letterForm{letter: is.Letter, draft: is.Draft, source: is.Source, keep: is.Keep, had: is.Had, next: "/"}
	f.ID, f.Text, f.HTML = id, is.Text, is.HTML
	f.trim()
	return f, nil
}

// typed returns what was typed of a letter and is not in its draft; nil if there is nothing.
func (v *visit) typed(id string) (*letterForm, error) {
	list, err := v.typedPieces(id)
	if err != nil || list == nil {
		return nil, err
	}
	values := make([][]byte, len(list))
	for i := range list {
		values[i] = list[i].Value
	}
	return readPieces(id, values)
}

// typedPieces returns the records of a letter. They are changed together, so a change between the
// reading of two shows.
func (v *visit) typedPieces(id string) (list []storage.Record, err error) {
	ctx := v.r.Context()
	for range 5 {
		list = nil
		for n := 1; len(list) < n; {
			r, err := v.mail.Record(ctx, storage.LetterRecord, typingKey(id, len(list)))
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

// keep stores what was typed, for a script. It says nothing if that is done. It waits for no other
// request with the same letter: a file may be coming for minutes.
func (v *visit) keep() error {
	v.script = true
	f, err := v.letterForm()
	if err != nil {
		return err
	}
	if err := v.keepTyped(f); err != nil {
		return problem{Status: notStoredStatus(err), Text: v.whyNotStored(err)}
	}
	v.w.WriteHeader(http.StatusNoContent)
	return nil
}

func (v *visit) keepTyped(f *letterForm) error {
	parted, err := v.part(f)
	if err != nil {
		return err
	}
	pieces, files := f.pieces(), parted && len(f.keep) > 0 // which come from the draft that it leaves
	if files || len(pieces) > mostPieces || v.s.cfg.Directory.Level() < directory.LevelWriting {
		leave, err := v.hold(f)
		if err != nil {
			return err
		}
		defer leave()
		if late, err := v.catchUp(f); err != nil || late {
			return err
		}
		d, err := v.store(f)
		if err == nil {
			d.view.Close()
		}
		return err
	}
	old, err := v.typedPieces(f.ID)
	if err != nil {
		return err
	}
	if old != nil && f.Window != "" && typedAt(old[0].Value) > f.Typed {
		return nil // this request was overtaken by a later one
	}
	if old == nil {
		if sent, err := v.wasSent(f.ID); err == nil && sent {
			return v.keptLate(f)
		}
		v.settleMany()
	}
	var changes []storage.RecordChange
	for i, value := range pieces {
		changes = append(changes, storage.RecordChange{Op: storage.PutRecord, Kind: storage.LetterRecord, Key: typingKey(f.ID, i), Value: value})
	}
	for i := len(pieces); i < len(old); i++ {
		changes = append(changes, storage.RecordChange{Op: storage.DropRecord, Kind: storage.LetterRecord, Key: typingKey(f.ID, i)})
	}
	return v.mail.ChangeRecords(v.r.Context(), changes...)
}

// errSentBefore says that somebody writes on in a letter that was sent from another window.
var errSentBefore = covey.Errorf(covey.Conflict, "%w", covey.Boundf("this message was sent before you wrote that. “Save draft” keeps it as another one"))

// keptLate answers a request to keep what was typed of a letter that is in Sent. Nothing is lost if it was
// under way when the letter was sent.
func (v *visit) keptLate(f *letterForm) error {
	if more, err := v.saysMore(f); err != nil || !more {
		return err
	}
	return errSentBefore
}

// forget drops what was typed of a letter up to a time, as letter.Typed has it: it is in the draft
// now, or is not wanted. If that fails, settle finds out.
func (v *visit) forget(id string, until int64) {
	list, err := v.typedPieces(id)
	if err != nil || list == nil || typedAt(list[0].Value) > until {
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

// typedAt returns letter.Typed of a piece.
func typedAt(piece []byte) int64 {
	if len(piece) < typingHead {
		return 0
	}
	return int64(binary.BigEndian.Uint64(piece[2:]))
}

// settleOne makes a draft of a letter whose writer pauses or leaves, for a script.
func (v *visit) settleOne() error {
	v.script = true
	if err := v.parseForm(); err != nil {
		return err
	}
	if id := v.r.PostForm.Get("id"); isID(id) {
		if err := v.settle(id); err != nil {
			return problem{Status: notStoredStatus(err), Text: v.whyNotStored(err)}
		}
	}
	v.w.WriteHeader(http.StatusNoContent)
	return nil
}

// beforeList makes drafts of all that was typed, if it is Drafts that is to be listed. What cannot
// be one stays as it is, and the page says so.
func (v *visit) beforeList(folder string) error {
	if folder == storage.Inbox {
		return nil
	}
	if drafts, err := v.useful(storage.Drafts); err != nil || folder != drafts {
		return err
	}
	ids, err := v.typedLetters()
	for _, id := range ids {
		if err := v.settle(id); err != nil {
			v.warning = &note{Text: "A letter that you began is not among the drafts. " + v.whyNotStored(err)}
		}
	}
	return err
}

// settleMany makes drafts of letters if there are many: nobody writes so many at a time.
func (v *visit) settleMany() {
	if ids, err := v.typedLetters(); err == nil && len(ids) >= mostTyped {
		for _, id := range ids {
			if err := v.settle(id); err != nil {
				v.s.log.Debug("letter stays out of Drafts", "err", err) // the records have a bound of their own
			}
		}
	}
}

// typedLetters returns the ids of letters that have something which is not in their drafts.
func (v *visit) typedLetters() (ids []string, err error) {
	list, err := v.mail.Records(v.r.Context(), storage.LetterRecord)
	for _, r := range list {
		if id, piece, _ := strings.Cut(r.Key, "."); piece == "00" {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// settleTime is how long settle waits for a request that has the same letter.
const settleTime = time.Second

// settle makes a draft of what was typed of a letter, if there is anything. It leaves one alone
// that is being stored: a file may be coming with it for minutes.
func (v *visit) settle(id string) error {
	ctx, cancel := context.WithTimeout(v.r.Context(), settleTime)
	defer cancel()
	leave, ok := v.s.letters.enter(ctx, letterKey{v.account.ID, id})
	if !ok {
		return nil
	}
	defer leave()
	f, err := v.typed(id)
	if err != nil || f == nil {
		return err
	}
	late, err := v.wasSent(id)
	if err == nil && late {
		err = v.goesOn(f)
	} else if err == nil {
		late, err = v.catchUp(f)
	}
	if err != nil {
		return err
	}
	if late {
		v.forget(id, f.Typed)
		return nil
	}
	d, err := v.store(f)
	if errors.Is(err, errNoFiles) { // somebody deleted the draft that had them; the text is worth more
		f.keep = nil
		d, err = v.store(f)
	}
	if err == nil {
		d.view.Close()
	}
	return err
}

// catchUp has a letter as it was typed keep the files that came into its draft meanwhile. It
// reports whether the draft has a later text.
func (v *visit) catchUp(f *letterForm) (late bool, err error) {
	drafts, uid, err := v.draftOf(f.ID)
	if err != nil || uid == 0 {
		return false, err
	}
	o, err := restored(v.open(drafts, uid))
	if err != nil {
		return false, err
	}
	defer o.view.Close()
	l, _, err := o.letter()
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

// draftOf returns where the draft of a letter is; UID 0 if there is none.
func (v *visit) draftOf(id string) (drafts string, uid covey.UID, err error) {
	drafts, view, err := v.openUseful(storage.Drafts)
	if err != nil {
		return "", 0, err
	}
	defer view.Close()
	list, err := v.named(view, id)
	if len(list) > 0 {
		uid = list[len(list)-1].uid
	}
	return drafts, uid, err
}
