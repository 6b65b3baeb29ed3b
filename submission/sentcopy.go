package submission

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/compose"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/rawheader"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// moveToSent turns the draft of a delivered message into its copy in Sent.
func (s *Session) moveToSent(ctx context.Context, saved *openDraft, t *transaction) Copy {
	placed, err := s.moveTo(ctx, saved.view, oneUID(saved.uid), storage.Sent)
	if err != nil {
		return s.leaveInDrafts(t, err)
	}
	s.cfg.Delivery.Confirm(t.receipt)
	// The flags are cleared last. A message still in Drafts without submitPending would get a new
	// date on retry and be delivered again.
	if len(placed) > 0 {
		if err := s.clearDraftFlags(ctx, placed[0].UID); err != nil {
			s.cfg.Logger.Debug("cannot clear draft flags on sent message", "err", err)
		}
	}
	return CopyInSent
}

func (s *Session) clearDraftFlags(ctx context.Context, uid covey.UID) error {
	_, view, err := s.mail.OpenSpecialFolder(ctx, storage.Sent)
	if err != nil {
		return err
	}
	defer view.Close()
	_, err = view.Store(ctx, mailbox.Flags{UIDs: oneUID(uid), Op: storage.SetFlags, Flags: covey.Flags{System: covey.Seen}})
	return err
}

// leaveInDrafts handles a delivered message whose draft could not be removed. It reports this as a
// lost reply, so that the recipients' shards treat a second send of the draft as a duplicate.
func (s *Session) leaveInDrafts(t *transaction, err error) Copy {
	s.cfg.Delivery.ReplyLost(t.receipt)
	s.cfg.Logger.Warn("cannot remove sent message from Drafts", "account", s.user.Account.Address.String(), "err", err)
	return CopyInDrafts
}

// withExtraQuota returns a Session that may exceed the quota by one message. Messages are stored
// before they are sent, so a user with a full mailbox could otherwise not send at all.
func (s *Session) withExtraQuota() *Session {
	extended := *s
	if a := s.user.Account; a.Quota > 0 && feature.SentCopyOverQuota.On(s.cfg.Directory.Level()) {
		extended.mail = s.cfg.Mailboxes.Account(a.ID, a.Shard, a.Quota+s.cfg.MaxMessageBytes)
	}
	return &extended
}

func (s *Session) isOverQuota(ctx context.Context) (bool, error) {
	if s.user.Account.Quota == 0 {
		return false, nil
	}
	used, err := s.mail.Usage(ctx)
	return used.Bytes > s.user.Account.Quota, err
}

// sentRecordTTL is how long the record written by discardCopy is kept.
const sentRecordTTL = 24 * time.Hour

func sentKey(id string) string { return id + ".sent" }

// discardCopy deletes the draft of a delivered message because the mailbox is over quota. It
// records that the message was sent, so that a retry does not send it again.
func (s *Session) discardCopy(ctx context.Context, saved *openDraft, t *transaction, id string) Copy {
	err := s.mail.ChangeRecords(ctx, storage.RecordChange{
		Op: storage.PutRecord, Kind: storage.LetterRecord, Key: sentKey(id), Expires: s.cfg.Now().Add(sentRecordTTL),
	})
	if err == nil {
		_, err = saved.view.Discard(ctx, oneUID(saved.uid))
	}
	if err != nil {
		return s.leaveInDrafts(t, err)
	}
	s.cfg.Delivery.Confirm(t.receipt)
	return CopyDiscarded
}

// wasSent reports whether a draft has been sent, whether or not a copy was kept.
func (s *Session) wasSent(ctx context.Context, id string) (bool, error) {
	if _, uid, err := s.sentCopy(ctx, id); uid != 0 || err != nil {
		return uid != 0, err
	}
	_, err := s.mail.Record(ctx, storage.LetterRecord, sentKey(id))
	if errors.Is(err, covey.NotFound) {
		return false, nil
	}
	return err == nil, err
}

// sentCopy locates the copy of a sent message, in Sent or wherever it was moved. uid is 0 if there
// is no copy.
func (s *Session) sentCopy(ctx context.Context, id string) (folder string, uid covey.UID, err error) {
	if folder, uid, err = s.findLatest(ctx, storage.Sent, id); uid != 0 || err != nil {
		return folder, uid, err
	}
	at, err := s.mail.Filed(ctx, s.messageID(id))
	if at == (storage.Located{}) || err != nil {
		return "", 0, err
	}
	all, err := s.mail.List(ctx)
	i := slices.IndexFunc(all, func(f mailbox.Folder) bool { return f.ID == at.Mailbox })
	if i < 0 || err != nil { // the folder has just been deleted
		return "", 0, err
	}
	return all[i].Name, at.UID, nil
}

// resolveDuplicate handles a draft that has already been sent, usually because of a double click.
// If the user kept editing, in another tab or after a lost response, it returns a *ChangedError.
func (s *Session) resolveDuplicate(ctx context.Context, d *Draft) (Result, error) {
	if d.Tab != "" { // this tab may have sent a fork before another tab sent the original
		if _, uid, err := s.sentCopy(ctx, forkID(d.ID, d.Tab)); err == nil && uid != 0 {
			d.ID = forkID(d.ID, d.Tab)
		}
	}
	differs, err := s.differsFromSent(ctx, d)
	if err != nil {
		s.cfg.Logger.Debug("cannot compare draft with sent message", "err", err)
	}
	if !differs {
		return s.Status(ctx, d.ID), nil
	}
	changed := &ChangedError{LostFiles: len(d.Keep) > 0 || d.Uploads != nil}
	d.ID, d.UID, d.Source, d.Keep = NewID(), 0, "", nil
	return Result{}, changed
}

// differsFromSent reports whether d differs from its sent copy. It returns false if there is no copy.
func (s *Session) differsFromSent(ctx context.Context, d *Draft) (bool, error) {
	folder, uid, err := s.sentCopy(ctx, d.ID)
	if uid == 0 || err != nil {
		return false, err
	}
	o, err := s.open(ctx, folder, uid)
	if err != nil {
		return false, err
	}
	defer o.View.Close()
	header, err := o.Header()
	sent, ours := parseDraftHeader(header)
	if err != nil || !ours {
		return false, err
	}
	text, err := o.text(ours)
	normalize := func(text string) string { return rawheader.CollapseSpace(compose.Flow(text, maxTextPart)) } // storing changes the spacing
	same := normalize(text) == normalize(d.Text) && sent.Subject == d.Subject && sent.To == d.To && sent.Cc == d.Cc &&
		sameAddresses(rawheader.Get(header, "Bcc"), d.Bcc) && len(d.Keep) <= len(o.files()) // Bcc comes from the header, because draftHeader omits it
	return err == nil && !same, err
}

// sameAddresses reports whether two address lists are valid and equal. Display names are ignored,
// because reopening a draft drops redundant ones.
func sameAddresses(a, b string) bool {
	listA, errA := addrlist.Parse(a)
	listB, errB := addrlist.Parse(b)
	return errA == nil && errB == nil && slices.EqualFunc(listA, listB, func(x, y addrlist.Entry) bool { return x.Address == y.Address })
}
