package webmail

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// mostTrusted is how many senders an account has whose pictures are always shown. The one that was
// named longest ago goes.
const mostTrusted = 500

// pictureKey is what the record of a sender is called whose pictures are always shown; empty if there
// can be none. It is no entry of the address book: that would fill with newsletters.
func pictureKey(address string) string {
	if address = strings.ToLower(address); !strings.Contains(address, "@") || len(address) > storage.MaxRecordKey {
		return ""
	}
	return address
}

// trusts reports whether pictures of a sender are always shown. In Spam and in mail with a forged sender
// they are not: anybody can write that address.
func (b *bodyOf) trusts(address string) (bool, error) {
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
	return b.trusted[pictureKey(address)], nil
}

// trust has pictures of a message's sender shown always, or only when they are asked for.
func (v *visit) trust() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	if err := v.upgraded(); err != nil {
		return err
	}
	o, err := v.opened()
	if err != nil {
		return err
	}
	defer o.view.Close()
	from := people(o.sum.Header.From)
	if len(from) == 0 || pictureKey(from[0].Address) == "" {
		return covey.Errorf(covey.Invalid, "the message has no sender")
	}
	key, always := pictureKey(from[0].Address), v.r.PostForm.Get("do") == "always"
	change := storage.RecordChange{Op: storage.DropRecord, Kind: storage.PictureRecord, Key: key}
	if always {
		change.Op = storage.PutRecord
		if err := v.forgetTrusted(); err != nil {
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
	v.tell(note{Text: text})
	v.see(localPath(v.r.PostForm.Get("next")))
	return nil
}

// forgetTrusted makes room for one more sender.
func (v *visit) forgetTrusted() error {
	list, err := v.mail.Records(v.r.Context(), storage.PictureRecord)
	if err != nil || len(list) < mostTrusted {
		return err
	}
	oldest := slices.MinFunc(list, func(a, b storage.Record) int { return cmp.Compare(a.Version, b.Version) })
	err = v.mail.PutRecords(v.r.Context(), storage.RecordChange{Op: storage.DropRecord, Kind: storage.PictureRecord, Key: oldest.Key})
	if errors.Is(err, covey.NotFound) {
		return nil
	}
	return err
}
