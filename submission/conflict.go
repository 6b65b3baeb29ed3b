package submission

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/storage"
)

// A user may edit the same draft in several tabs. A save replaces only the version that its tab has
// seen. If another tab has saved in the meantime, that version is kept and this tab's draft is
// forked: it continues under a new ID.

// forkIfChanged gives d a new ID if another tab has stored a version that d's tab has not seen, and
// reports whether it did.
func (s *Session) forkIfChanged(ctx context.Context, d *Draft) (bool, error) {
	if d.Tab == "" {
		return false, nil
	}
	records, err := s.autosaveRecords(ctx, d.ID)
	if err != nil || records != nil && recordVersion(records[0].Value) <= d.BaseVersion {
		return false, err
	}
	latest, ref, err := s.latestVersion(ctx, d.ID)
	if err == nil && latest == nil { // another tab may have discarded the draft, and may yet undo that
		if version, _ := s.tombstone(ctx, d.ID); d.BaseVersion > 0 && version > d.BaseVersion {
			var sent bool // do not fork a draft that has been sent, or it would be sent again under the new ID
			if sent, err = s.wasSent(ctx, d.ID); !sent {
				latest = &Fields{Version: version}
			}
		}
	}
	if err != nil || latest == nil || latest.Version <= d.BaseVersion || latest.Tab == d.Tab {
		return false, err
	}
	if ref != "" {
		d.Source = ref
	}
	d.ID, d.UID = forkID(d.ID, d.Tab), 0
	return true, nil
}

// reconcile forks d if another tab changed it, and otherwise adds attachments from other tabs.
func (s *Session) reconcile(ctx context.Context, d *Draft) (forked bool, err error) {
	if forked, err = s.forkIfChanged(ctx, d); forked || err != nil || d.Tab == "" {
		return forked, err
	}
	_, err = s.mergeAttachments(ctx, d)
	return false, err
}

// mergeAttachments adds to d.Keep the files that other requests have attached to the stored draft.
// It reports whether the stored draft is newer than d.
func (s *Session) mergeAttachments(ctx context.Context, d *Draft) (stale bool, err error) {
	drafts, uid, err := s.findLatest(ctx, storage.Drafts, d.ID)
	if err != nil || uid == 0 {
		return false, err
	}
	o, err := s.openParts(ctx, drafts, uid)
	if err != nil {
		return false, err
	}
	defer o.View.Close()
	stored, _, err := o.fields()
	if err != nil {
		return false, err
	}
	var keep []string
	for _, file := range o.files() {
		if d.keeps(file.Name) {
			keep = append(keep, file.Name)
		}
	}
	d.Keep = keep
	return stored.Version > d.Version, nil
}

// latestVersion returns the newest fields of a draft: from its autosave, or else from the stored
// draft (without the body), or nil if neither exists, along with the stored draft's MessageRef.
func (s *Session) latestVersion(ctx context.Context, id string) (latest *Fields, ref string, err error) {
	drafts, uid, err := s.findLatest(ctx, storage.Drafts, id)
	if err != nil {
		return nil, "", err
	}
	if uid != 0 {
		o, err := s.open(ctx, drafts, uid)
		if err != nil {
			return nil, "", err
		}
		defer o.View.Close()
		stored, _, err := o.fields()
		if err != nil {
			return nil, "", err
		}
		latest, ref = &stored, o.ref()
	}
	d, err := s.loadAutosave(ctx, id)
	if d != nil {
		latest = &d.Fields
	}
	return latest, ref, err
}

// NextVersion returns the Version at which an editor of f should start counting. It is higher than
// both f.Version and the version in the draft's tombstone, if any (see writeTombstone).
func (s *Session) NextVersion(ctx context.Context, f *Fields) int64 {
	tombstone, _ := s.tombstone(ctx, f.ID)
	return min(max(max(f.Version, tombstone)+1, s.cfg.Now().UnixMilli()), MaxVersion)
}

// StoredVersion returns the latest stored Version of a draft, or 0 if it is unknown.
func (s *Session) StoredVersion(ctx context.Context, id string) int64 {
	if latest, _, err := s.latestVersion(ctx, id); err == nil && latest != nil {
		return latest.Version
	}
	return 0
}

// ErrSuperseded is returned for a send request that was delayed, for example by a stalled node, if
// the user has meanwhile edited or discarded the message, or has sent it and undone the send.
var ErrSuperseded = userError(covey.Conflict, "this message has since been edited, canceled or discarded. Nothing was sent")

// checkSuperseded returns ErrSuperseded if the user has acted on a newer version than d. It skips a
// draft without a tab ID, whose Version is only the time at which the request arrived.
func (s *Session) checkSuperseded(ctx context.Context, d *Draft) error {
	if d.Tab == "" {
		return nil
	}
	version, err := s.tombstone(ctx, d.ID)
	if err != nil {
		return err
	}
	if version > d.Version {
		return ErrSuperseded
	}
	latest, _, err := s.latestVersion(ctx, d.ID)
	if err == nil && latest != nil && latest.Version > d.Version {
		return ErrSuperseded
	}
	return err
}

// tombstoneTTL is how long a tombstone is kept. No request is expected to be delayed for longer.
const tombstoneTTL = time.Hour

func tombstoneKey(id string) string { return id + ".gone" }

// tombstone returns the version at which a draft was discarded or its send was undone, or 0.
func (s *Session) tombstone(ctx context.Context, id string) (int64, error) {
	r, err := s.mail.Record(ctx, storage.LetterRecord, tombstoneKey(id))
	if errors.Is(err, covey.NotFound) {
		return 0, nil
	}
	return recordVersion(r.Value), err
}

// writeTombstone records the version at which the user discarded a draft or undid a send, so that a
// delayed request for an older version can be rejected.
func (s *Session) writeTombstone(ctx context.Context, id string, version int64) {
	if !IsID(id) || !feature.Autosave.On(s.cfg.Directory.Level()) {
		return
	}
	value := binary.BigEndian.AppendUint64(make([]byte, 2), uint64(version)) // the layout that recordVersion reads
	err := s.mail.PutRecords(ctx, storage.RecordChange{
		Op: storage.PutRecord, Kind: storage.LetterRecord, Key: tombstoneKey(id), Value: value, Expires: s.cfg.Now().Add(tombstoneTTL),
	})
	if err != nil {
		s.cfg.Logger.Debug("cannot write tombstone; a delayed request may still send the draft", "err", err)
	}
}
