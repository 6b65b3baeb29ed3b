package httpd

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// share creates an account and shares it with alice.
func (s *site) share(address string) directory.Account {
	s.t.Helper()
	a := directorytest.Add(s.t, s.cfg.Directory, address, secretHash)
	if err := s.cfg.Directory.SetShare(s.t.Context(), directory.Share{Owner: a.ID, Delegate: s.alice.ID}); err != nil {
		s.t.Fatal(err)
	}
	return a
}

func (s *site) addUnread(a directory.Account, folder string) {
	s.t.Helper()
	if _, err := s.cfg.Mailboxes.Account(a.ID, a.Shard, 0).Append(s.t.Context(), folder, mailbox.AppendMessage{}, strings.NewReader("Subject: x\r\n\r\n")); err != nil {
		s.t.Fatal(err)
	}
}

// An eventReader is a client's end of an event stream.
type eventReader struct {
	t *testing.T
	io.ReadCloser
	lines *bufio.Scanner
}

func (s *site) openEvents(path string) eventReader {
	s.t.Helper()
	server := httptest.NewTLSServer(s.Handler())
	s.t.Cleanup(server.Close)
	ctx, cancel := context.WithTimeout(s.t.Context(), servertest.Timeout)
	s.t.Cleanup(cancel)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, server.URL+path, http.NoBody)
	if err != nil {
		s.t.Fatal(err)
	}
	r.AddCookie(s.token.cookie(s.browser, SessionTTL))
	resp, err := server.Client().Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = resp.Body.Close() })
	return eventReader{s.t, resp.Body, bufio.NewScanner(resp.Body)}
}

// await returns the next line that contains a text.
func (e eventReader) await(text string) string {
	e.t.Helper()
	for e.lines.Scan() {
		if strings.Contains(e.lines.Text(), text) {
			return e.lines.Text()
		}
	}
	e.t.Fatalf("no event with %s: %v", text, e.lines.Err())
	return ""
}

func (s *site) counters() int {
	s.unread.mu.Lock()
	defer s.unread.mu.Unlock()
	return len(s.unread.counters)
}

func TestUnreadEvents(t *testing.T) {
	s := newSite(t)
	support, sales := s.share("support@example.org"), s.share("sales@example.org")
	s.addUnread(directorytest.Add(t, s.cfg.Directory, "private@example.org", secretHash), storage.Inbox)
	s.addUnread(support, "Archive")
	first, second := s.openEvents("/events?unread"), s.openEvents("/events?unread")
	first.await(`{"alice@example.org":0,"sales@example.org":0,"support@example.org":0}`)
	s.addUnread(support, storage.Inbox)
	first.await(`"support@example.org":1`)
	second.await(`"support@example.org":1`)
	if n := s.counters(); n != 3 {
		t.Errorf("%d subscriptions for two streams of three mailboxes", n)
	}

	// Even before Recheck, a change in the mailbox is not reported.
	if err := s.cfg.Directory.RemoveShare(t.Context(), sales.ID, s.alice.ID); err != nil {
		t.Fatal(err)
	}
	s.addUnread(sales, storage.Inbox)
	if got := first.await("data: {"); got != `data: {"alice@example.org":0,"support@example.org":1}` {
		t.Errorf("after the share ended: %s", got)
	}
	if err := s.cfg.Directory.RemoveShare(t.Context(), support.ID, s.alice.ID); err != nil {
		t.Fatal(err)
	}
	s.Recheck()
	second.await("data: {}")
	servertest.WaitFor(t, "the subscriptions to end", func() bool { return s.counters() == 0 })
}

// A cookie names its account in clear text, and a delegate's session in a mailbox outlasts their logout.
func TestUnreadEventsNeedOwnSession(t *testing.T) {
	s := newSite(t)
	s.routes["/"].Shared = true
	s.share("support@example.org")
	s.get("https://mail.example.org/shared/support@example.org/")
	s.openEvents("/shared/support@example.org/events?unread").await(`"support@example.org":0`)
	if err := s.endSession(t.Context(), s.token, s.alice.Shard); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/events?unread", "/shared/support@example.org/events?unread"} {
		if b, err := io.ReadAll(s.openEvents(path)); err != nil || strings.Contains(string(b), "@") || !strings.HasSuffix(string(b), eventTexts[eventSessionEnded]) {
			t.Errorf("%s: %q, error %v", path, b, err)
		}
	}
}

func TestUnreadLimits(t *testing.T) {
	s := newSite(t)
	for i := range MaxCountedShares + 1 {
		s.share(fmt.Sprintf("team%02d@example.org", i))
	}
	events := s.openEvents("/events?unread")
	if got := events.await("data: {"); strings.Count(got, "team") != MaxCountedShares {
		t.Error(got)
	}
	_ = events.Close()
	servertest.WaitFor(t, "the subscriptions to end", func() bool { return s.counters() == 0 })
	for id := range covey.AccountID(maxUnreadCounters + 1) {
		s.unread.follow(1000+id, make(chan struct{}, 1))
	}
	if n := s.counters(); n != maxUnreadCounters {
		t.Errorf("%d subscriptions", n)
	}
}

// hungShard implements Nodes for a node that leads all shards but one, whose lookups never return.
type hungShard struct {
	singleNode
	shard covey.ShardID
}

func (h hungShard) Leader(ctx context.Context, shard covey.ShardID) (covey.NodeID, error) {
	if shard == h.shard {
		<-ctx.Done()
	}
	return 0, ctx.Err()
}

func TestUnreadWhileAShardHangs(t *testing.T) {
	s := newSite(t)
	support := s.share("support@example.org")
	for i := 0; support.Shard == s.alice.Shard; i++ {
		support = s.share(fmt.Sprintf("support%d@example.org", i))
	}
	s.cfg.Nodes = hungShard{shard: support.Shard}
	events := s.openEvents("/events?unread")
	s.addUnread(s.alice, storage.Inbox)
	if got := events.await(`"alice@example.org":1`); !strings.Contains(got, `"`+support.Address.String()+`":null`) {
		t.Error(got)
	}
}

// remoteShards implements Nodes for a node that leads no shard and cannot reach the one that does.
type remoteShards struct{ singleNode }

func (remoteShards) Leader(context.Context, covey.ShardID) (covey.NodeID, error) { return 2, nil }

func TestUnreadIsNotRelayedDuringAnUpgrade(t *testing.T) {
	for level, want := range map[uint32]string{directory.LevelPeople - 1: "finish the upgrade", directory.LevelPeople: "unknown node"} {
		dir, _ := directorytest.AtLevel(t, level)
		directorytest.Add(t, dir, "alice@example.org", secretHash)
		s := newSiteWith(t, dir)
		s.cfg.Nodes = remoteShards{}
		if err := s.subscribeUnread(t.Context(), s.alice.ID, nil); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("level %d: error %v, want %q", level, err, want)
		}
	}
}
