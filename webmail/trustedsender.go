package webmail

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// maxTrustedSenders is how many senders an account has whose pictures are always shown. The one that was
// named longest ago goes.
const maxTrustedSenders = 500

// trustKey is what the record of a sender is called whose pictures are always shown; empty if there
// can be none. It is no entry of the address book: that would fill with newsletters.
func trustKey(address string) string {
	if address = strings.ToLower(address); !strings.Contains(address, "@") || len(address) > storage.MaxRecordKey {
		return ""
	}
	return address
}

// trusts reports whether pictures of a sender are always shown. In Spam and in mail with a forged sender
// they are not: anybody can write that address.
func (b *bodyRenderer) trusts(address string) (bool, error) {
	if b.use(b.Mailbox) == storage.Junk || b.out.Origin.Forged {
		return false, nil
	}
	if b.trusted == nil {
		list, err := b.v.mail.Records(b.v.r.Context(), storage.PictureRecord)
		if err != nil {
			return false, err
		}
		b.trusted = make(map[string]bool, len(list))
		for _, r := range list {
			b.trusted[r.Key] = true
		}
	}
	return b.trusted[trustKey(address)], nil
}

// trustSender has pictures of a message's sender shown always, or only when they are asked for.
func (v readHandler) trustSender() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	if err := v.upgraded(); err != nil {
		return err
	}
	o, err := v.openRequested()
	if err != nil {
		return err
	}
	defer o.view.Close()
	from := people(o.sum.Header.From)
	if len(from) == 0 || trustKey(from[0].Address) == "" {
		return covey.Errorf(covey.Invalid, "the message has no sender")
	}
	key, always := trustKey(from[0].Address), v.r.PostForm.Get("do") == "always"
	change := storage.RecordChange{Op: storage.DropRecord, Kind: storage.PictureRecord, Key: key}
	if always {
		change.Op = storage.PutRecord
		if err := v.evictTrusted(); err != nil {
			return err
		}
	}
	if err := v.mail.PutRecords(v.r.Context(), change); err != nil {
		return err
	}
	text := "Pictures from " + from[0].Address + " are shown when you ask for them."
	if always {
		text = "Pictures from " + from[0].Address + " are always shown."
	}
	v.flash(notice{Text: text})
	v.redirect(localPath(v.r.PostForm.Get("next")))
	return nil
}

// evictTrusted makes room for one more sender.
func (v readHandler) evictTrusted() error {
	list, err := v.mail.Records(v.r.Context(), storage.PictureRecord)
	if err != nil || len(list) < maxTrustedSenders {
		return err
	}
	oldest := slices.MinFunc(list, func(a, b storage.Record) int { return cmp.Compare(a.Version, b.Version) })
	err = v.mail.PutRecords(v.r.Context(), storage.RecordChange{Op: storage.DropRecord, Kind: storage.PictureRecord, Key: oldest.Key})
	if errors.Is(err, covey.NotFound) {
		return nil
	}
	return err
}
