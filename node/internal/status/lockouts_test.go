package status

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer/transfertest"
)

type lockoutSite struct {
	*Lockouts
	t *testing.T
}

func newLockoutSite(t *testing.T) lockoutSite {
	dir, _ := directorytest.AtLevel(t, feature.Newest)
	s := lockoutSite{NewLockouts(dir, transfertest.Client(mailboxtest.New(t, directorytest.Shards))), t}
	s.timeout = time.Hour
	return s
}

func (s lockoutSite) must(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// closed creates a migrating account with the given import records.
func (s lockoutSite) closed(name string, keys ...string) directory.Account {
	a := directorytest.Add(s.t, s.dir, name+"@example.org", "")
	s.must(s.dir.SetMigrating(s.t.Context(), directory.SetMigrating{Account: a.ID, Migrating: true}))
	for _, key := range keys {
		s.put(a, key, time.Now().Add(-time.Hour))
	}
	return a
}

func (s lockoutSite) apply(a directory.Account, cmd storage.Command) {
	results, err := s.mail.Apply(s.t.Context(), a.Shard, cmd)
	s.must(nil, err)
	s.must(nil, results[0].Err)
}

func (s lockoutSite) put(a directory.Account, key string, at time.Time) {
	change := storage.RecordChange{Kind: storage.ImportRecord, Key: key, Value: []byte{1}}
	s.apply(a, storage.ChangeRecords{Account: a.ID, Time: at, Changes: []storage.RecordChange{change}})
}

func (s lockoutSite) addMail(a directory.Account) {
	up, err := s.mail.Upload(s.t.Context(), a.Shard, strings.NewReader("Subject: 1\r\n\r\ntext\r\n"))
	s.must(nil, err)
	now := time.Now()
	s.apply(a, storage.Append{Account: a.ID, Mailbox: storage.Inbox, Time: now, Date: now, Summary: up.Summary, Heading: up.Heading, Body: up.Body})
}

func (s lockoutSite) expect(want ...string) {
	s.t.Helper()
	if got := s.search(s.t.Context()); !slices.Equal(got, want) {
		s.t.Errorf("found %q, want %q", got, want)
	}
}

func TestLockouts(t *testing.T) {
	t.Parallel()
	s := newLockoutSite(t)
	s.closed("empty")
	s.closed("moved", "period", fixedtext.InUseKey)
	s.closed("killed", fixedtext.InUseKey, fixedtext.CopyLockKey)
	s.addMail(s.closed("first-pass", "period"))
	s.addMail(s.closed("by-hand"))
	s.put(s.closed("running", fixedtext.InUseKey), fixedtext.CopyLockKey, time.Now().Add(time.Hour))
	back := s.closed("moved-back", fixedtext.InUseKey)
	s.must(s.dir.RouteEditor().SetOnOldServer(t.Context(), directory.SetOnOldServer{Account: back.ID, On: true}))
	for range 2 {
		s.expect("moved@example.org", "killed@example.org", "by-hand@example.org")
	}
}

func TestLockoutsBeyondOneBatch(t *testing.T) {
	t.Parallel()
	s := newLockoutSite(t)
	first := s.closed("first")
	for i := range lockoutBatch {
		s.closed(fmt.Sprint("new", i))
	}
	last := s.closed("last", fixedtext.InUseKey)
	s.expect()
	s.expect("last@example.org")
	s.expect("last@example.org")
	s.must(s.dir.SetMigrating(t.Context(), directory.SetMigrating{Account: last.ID}))
	s.put(first, fixedtext.InUseKey, time.Now())
	s.expect("first@example.org")
}
