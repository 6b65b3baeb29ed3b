package submission

import (
	"bytes"
	"compress/flate"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/storage"
)

// An editor saves every few seconds while the user types. Storing a message each time would rewrite
// all attachments and make every IMAP client download the draft again. Autosaves therefore
// overwrite a few account records instead. An autosave is flushed (stored as a message in Drafts)
// when the user pauses or leaves, and before Drafts is listed. IMAP clients see only flushed
// versions.

const (
	autosaveFormat    = 1
	autosaveHeaderLen = 10 // each chunk starts with the format, the number of chunks and Fields.Version
	maxAutosaveChunks = 32 // records per draft; a larger draft is stored as a message every time
	maxAutosaves      = 10 // unflushed drafts per account; reaching the limit flushes them all

	flushLockTimeout = time.Second // how long a flush waits for another request on the same draft
)

// An autosaveRecord is stored as compressed JSON, split into chunks of one account record each.
type autosaveRecord struct {
	Fields     Fields `json:"Letter"`
	Text       string
	HTML       string    `json:",omitempty"`
	UID        covey.UID `json:"Draft,omitempty"`
	Source     string    `json:",omitempty"`
	Keep       []string  `json:",omitempty"`
	KnownFiles []string  `json:"Had,omitempty"`
}

// autosaveKey returns the key of a chunk. Package node/internal/autosave depends on its form.
func autosaveKey(id string, chunk int) string { return fmt.Sprintf("%s.%02d", id, chunk) }

// encodeAutosave splits d into chunks, one per record. The caller must enforce maxAutosaveChunks.
func encodeAutosave(d *Draft) [][]byte {
	var b bytes.Buffer
	z, _ := flate.NewWriter(&b, flate.BestSpeed) // none of these calls can fail
	_ = compactJSON(z).Encode(autosaveRecord{d.Fields, d.Text, d.HTML, d.UID, d.Source, d.Keep, d.KnownFiles})
	_ = z.Close()
	const chunkSize = storage.MaxRecordValue - autosaveHeaderLen
	header := binary.BigEndian.AppendUint64([]byte{autosaveFormat, byte((b.Len() + chunkSize - 1) / chunkSize)}, uint64(d.Version))
	var chunks [][]byte
	for data := range slices.Chunk(b.Bytes(), chunkSize) {
		chunks = append(chunks, slices.Concat(header, data))
	}
	return chunks
}

// recordVersion returns the Fields.Version in an autosave chunk or a tombstone.
func recordVersion(value []byte) int64 {
	if len(value) < autosaveHeaderLen {
		return 0
	}
	return int64(binary.BigEndian.Uint64(value[2:]))
}

// loadAutosave returns the autosave of a draft, or nil if there is none.
func (s *Session) loadAutosave(ctx context.Context, id string) (*Draft, error) {
	records, err := s.autosaveRecords(ctx, id)
	if err != nil || records == nil {
		return nil, err
	}
	var b bytes.Buffer
	for _, r := range records {
		if len(r.Value) < autosaveHeaderLen || r.Value[0] != autosaveFormat {
			return nil, covey.Errorf(covey.Corrupt, "autosave is corrupt or from a newer version")
		}
		b.Write(r.Value[autosaveHeaderLen:])
	}
	text, err := io.ReadAll(io.LimitReader(flate.NewReader(&b), 8*MaxText)) // JSON may escape every byte
	var r autosaveRecord
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return nil, covey.Errorf(covey.Corrupt, "decode autosave: %w", err)
	}
	d := &Draft{Fields: r.Fields, UID: r.UID, Source: r.Source, Keep: r.Keep, KnownFiles: r.KnownFiles}
	d.ID, d.Text, d.HTML = id, r.Text, r.HTML
	d.Sanitize()
	return d, nil
}

// autosaveRecords returns the autosave records of a draft, or nil. They are written atomically, so
// differing record versions reveal a concurrent write, and the read is retried.
func (s *Session) autosaveRecords(ctx context.Context, id string) (list []storage.Record, err error) {
	for range 5 {
		list = nil
		for n := 1; len(list) < n; {
			r, err := s.mail.Record(ctx, storage.LetterRecord, autosaveKey(id, len(list)))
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
	return nil, covey.Errorf(covey.InUse, "autosave keeps changing while being read")
}

// ErrEditedAfterSend is returned by Autosave for changes to a message that another tab has sent.
var ErrEditedAfterSend = userError(covey.Conflict, "this message was sent before you made these changes. Choose “Save draft” to keep them as a new message")

// Autosave saves the text of d without rewriting the stored message. It normally does not wait for
// other requests on the same draft, because an upload can take minutes.
func (s *Session) Autosave(ctx context.Context, d *Draft) error {
	forked, err := s.forkIfChanged(ctx, d)
	if err != nil {
		return err
	}
	chunks := encodeAutosave(d)
	copyFiles := forked && len(d.Keep)+len(imageIDs(d.HTML)) > 0 // a fork needs its own copy of the attachments and images
	if copyFiles || len(chunks) > maxAutosaveChunks || !feature.Autosave.On(s.cfg.Directory.Level()) {
		unlock, err := s.Lock(ctx, d.ID)
		if err != nil {
			return err
		}
		defer unlock()
		if stale, err := s.mergeAttachments(ctx, d); err != nil || stale {
			return err
		}
		_, err = s.store(ctx, d)
		return err
	}
	old, err := s.autosaveRecords(ctx, d.ID)
	if err != nil {
		return err
	}
	if old != nil && d.Tab != "" && recordVersion(old[0].Value) > d.Version {
		return nil // a newer autosave has overtaken this request
	}
	if old == nil {
		if sent, err := s.wasSent(ctx, d.ID); err == nil && sent {
			// If the text matches the sent message, this request merely arrived late and can be
			// ignored.
			if differs, err := s.differsFromSent(ctx, d); err != nil || !differs {
				return err
			}
			return ErrEditedAfterSend
		}
		s.flushIfMany(ctx)
	}
	var changes []storage.RecordChange
	for i, value := range chunks {
		changes = append(changes, storage.RecordChange{Op: storage.PutRecord, Kind: storage.LetterRecord, Key: autosaveKey(d.ID, i), Value: value})
	}
	for i := len(chunks); i < len(old); i++ {
		changes = append(changes, storage.RecordChange{Op: storage.DropRecord, Kind: storage.LetterRecord, Key: autosaveKey(d.ID, i)})
	}
	return s.mail.ChangeRecords(ctx, changes...)
}

// dropAutosave deletes a draft's autosave unless it is newer than the given version. If deleting
// fails, the next flush cleans up.
func (s *Session) dropAutosave(ctx context.Context, id string, version int64) {
	records, err := s.autosaveRecords(ctx, id)
	if err != nil || records == nil || recordVersion(records[0].Value) > version {
		return
	}
	changes := make([]storage.RecordChange, len(records))
	for i, r := range records {
		changes[i] = storage.RecordChange{Op: storage.DropRecord, Kind: storage.LetterRecord, Key: r.Key, Conditional: true, Version: r.Version}
	}
	if err := s.mail.ChangeRecords(ctx, changes...); err != nil {
		s.cfg.Logger.Debug("cannot delete autosave", "err", err)
	}
}

// flushIfMany flushes all of the account's autosaves if there are maxAutosaves or more.
func (s *Session) flushIfMany(ctx context.Context) {
	if ids, err := s.Autosaves(ctx); err == nil && len(ids) >= maxAutosaves {
		for _, id := range ids {
			if err := s.FlushAutosave(ctx, id); err != nil {
				s.cfg.Logger.Debug("cannot flush autosave", "err", err) // tolerable, because storage also limits the number of records
			}
		}
	}
}

// Autosaves returns the IDs of the drafts that have an unflushed autosave. A front end should flush
// them before it lists Drafts.
func (s *Session) Autosaves(ctx context.Context) (ids []string, err error) {
	records, err := s.mail.Records(ctx, storage.LetterRecord)
	for _, r := range records {
		if id, chunk, _ := strings.Cut(r.Key, "."); chunk == "00" {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// FlushAutosave stores a draft's autosave, if any, as a message in Drafts. It does nothing while
// another request is saving the draft, because an upload can take minutes.
func (s *Session) FlushAutosave(ctx context.Context, id string) error {
	lockCtx, cancel := context.WithTimeout(ctx, flushLockTimeout)
	defer cancel()
	unlock, err := s.Lock(lockCtx, id)
	if err != nil {
		return nil
	}
	defer unlock()
	d, err := s.loadAutosave(ctx, id)
	if err != nil || d == nil {
		return err
	}
	stale, err := s.wasSent(ctx, id)
	if err == nil && stale {
		err = s.forkAfterSend(ctx, *d)
	} else if err == nil {
		stale, err = s.mergeAttachments(ctx, d)
	}
	if err != nil {
		return err
	}
	if stale {
		s.dropAutosave(ctx, id, d.Version)
		return nil
	}
	if _, err = s.store(ctx, d); errors.Is(err, errFilesGone) { // the stored draft was deleted; save the text anyway
		d.Keep = nil
		_, err = s.store(ctx, d)
	}
	return err
}

// forkAfterSend creates a new draft from edits that were made after another tab sent the message.
func (s *Session) forkAfterSend(ctx context.Context, d Draft) error {
	differs, err := s.differsFromSent(ctx, &d)
	if err != nil || !differs {
		return err
	}
	d.ID, d.UID, d.Source, d.Keep = forkID(d.ID, d.Tab), 0, "", nil
	_, err = s.store(ctx, &d)
	return err
}
