package webmail

import (
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/storage"
)

// A letter is stored before it is sent, so a full mailbox could not send. It may go beyond its quota
// for that, by one message; the copy is removed once the letter is on its way.

// extendQuota has what is stored from now on go beyond the quota, by the largest message at most.
func (v sendHandler) extendQuota() {
	if v.account.Quota > 0 && v.s.cfg.Directory.Level() >= directory.LevelWriting {
		v.mail = v.s.cfg.Mailboxes.Account(v.account.ID, v.account.Shard, v.account.Quota+v.s.cfg.MaxMessageBytes)
	}
}

// isOverQuota reports whether the mailbox is beyond its quota.
func (v sendHandler) isOverQuota() (bool, error) {
	if v.account.Quota == 0 {
		return false, nil
	}
	used, err := v.mail.Usage(v.r.Context())
	return used.Bytes > v.account.Quota, err
}

// sentRecordTTL is how long it is known of a letter without a copy that it was sent.
const sentRecordTTL = 24 * time.Hour

func sentKey(id string) string { return id + ".sent" }

// discardCopy removes the draft of a letter that is on its way, and returns what to tell. A record
// stays in its place, for whoever presses Send again.
func (v sendHandler) discardCopy(d *savedDraft, t *transaction, id string) string {
	err := v.mail.ChangeRecords(v.r.Context(), storage.RecordChange{
		Op: storage.PutRecord, Kind: storage.LetterRecord, Key: sentKey(id), Expires: v.s.cfg.Now().Add(sentRecordTTL),
	})
	if err == nil {
		_, err = d.view.Remove(v.r.Context(), []storage.UIDRange{{First: d.uid, Last: d.uid}})
	}
	if err != nil {
		v.s.cfg.Delivery.ReplyLost(t.receipt) // who sends the draft again, sends it once
		v.s.log.Warn("sent message stays in Drafts", "account", v.account.Address.String(), "err", err)
		return "Your message was sent. Its copy is still in Drafts."
	}
	v.s.cfg.Delivery.Confirm(t.receipt)
	return "Your message was sent. Your mailbox is full, so no copy of it was kept."
}
