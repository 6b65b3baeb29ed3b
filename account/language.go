package account

import (
	"context"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// languageTimeout limits how long an unavailable shard delays a notice to an outside address.
const languageTimeout = 2 * time.Second

// NoticeLanguage returns the language of the notices that are mailed to a user: the user's choice, or else
// that of the account's domain, or else English. Preferences that cannot be read count as no choice, because
// a notice in another language is better than none.
func NoticeLanguage(ctx context.Context, dir *directory.Service, mailboxes *mailbox.Service, a directory.Account) *i18n.Language {
	ctx, cancel := context.WithTimeout(ctx, languageTimeout)
	defer cancel()
	r, _ := mailboxes.Account(a.ID, a.Shard, 0).Record(ctx, storage.PreferencesRecord, preferencesKey)
	p, _ := decodePreferences(r.Value)
	if lang, ok := i18n.Find(p.Translation); ok {
		return lang
	}
	lang, _ := i18n.Find(dir.Languages().Of(a.Address.Domain))
	return lang
}
