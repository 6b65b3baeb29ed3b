package account

import (
	"testing"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

func TestNoticeLanguage(t *testing.T) {
	ctx := t.Context()
	dir := directorytest.New(t)
	mailboxes := mailboxtest.New(t, directorytest.Shards).Service
	a := directorytest.Add(t, dir, "ann@example.org", "")
	for _, c := range []struct{ domain, preferences, want string }{
		{"en", "", "en"},
		{"de", "", "de"},
		{"de", `{"translation":"ja"}`, "ja"},
		{"de", `{"translation":"en"}`, "en"},
		{"de", `{"translation":"tlh"}`, "de"}, // from a later version
		{"de", `{"translation":`, "de"},
	} {
		err := dir.Languages().Set(ctx, "example.org", c.domain)
		if err == nil && c.preferences != "" {
			change := storage.RecordChange{Kind: storage.PreferencesRecord, Key: preferencesKey, Value: []byte(c.preferences)}
			err = mailboxes.Account(a.ID, a.Shard, 0).ChangeRecords(ctx, change)
		}
		if got := NoticeLanguage(ctx, dir, mailboxes, a).Tag(); got != c.want || err != nil {
			t.Errorf("%+v: got %s, error %v", c, got, err)
		}
	}
}
