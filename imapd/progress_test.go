package imapd

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/covey-mail/covey/mailbox/search"
)

// While others search, a search waits and all else goes on.
func TestSearchWaitsAndFetchDoesNot(t *testing.T) {
	t.Parallel()
	r := start(t, func(_ *rig, cfg *Config) { cfg.Searches = search.NewLimiter(1) })
	for range 3 {
		r.deliver(t, "alice", "INBOX", testMessage)
	}
	other := holdOnlySlot(t, r)
	searching, removed, c := r.selected(t, "alice"), r.selected(t, "alice"), r.selected(t, "alice")
	searching.send("a SEARCH TEXT fox\r\n")
	removed.send("a SEARCH TEXT fox\r\n")
	if got := c.ok("FETCH 1:3 (FLAGS BODY.PEEK[TEXT])"); len(got) != 3 {
		t.Errorf("got %q", got)
	}
	if got := c.ok("SEARCH UID 1:2"); !contained(got, "* SEARCH 1 2") { // reads nothing
		t.Errorf("got %q", got)
	}
	if err := removed.conn.Close(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the disconnected session to end", func() bool {
		r.server.mu.Lock()
		defer r.server.mu.Unlock()
		return len(r.server.sessions) == 2
	})
	other.Release()
	if got, _ := searching.until("a"); strings.Join(got, "\n") != "* SEARCH 1 2 3" {
		t.Errorf("got %q", got)
	}
}

// A client whose search takes long is told that it goes on.
func TestProgress(t *testing.T) {
	r := start(t, func(_ *rig, cfg *Config) { cfg.ProgressTime, cfg.Searches = time.Millisecond, search.NewLimiter(1) })
	r.deliver(t, "alice", "INBOX", testMessage)
	other := holdOnlySlot(t, r)
	c := r.selected(t, "alice")
	c.send("a]b SEARCH TEXT fox\r\n")
	if got, want := c.line(), "* OK [INPROGRESS (NIL NIL NIL)] Still searching"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	other.Release()
	if got, _ := c.until("a]b"); got[len(got)-1] != "* SEARCH 1" {
		t.Errorf("got %q", got)
	}

	conn := new(script)
	s := &session{server: r.server, tag: "a", output: output{w: conn, buffers: new(sync.Pool), writeTimeout: time.Minute}}
	s.ctx, s.cancel = context.WithCancel(t.Context())
	some := &runningSearch{Slot: r.server.cfg.Searches.Slot(s.ctx, 1), total: 10, remaining: 4}
	if err := s.writeProgress(some); err != nil {
		t.Error(err)
	}
	if got, want := conn.out.String(), "* OK [INPROGRESS (\"a\" 6 10)] Still searching\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	s.broken = true
	if err := s.writeProgress(some); !errors.Is(err, context.Canceled) {
		t.Errorf("a client that has gone: %v", err)
	}
}

// holdOnlySlot blocks all searches of a server whose limiter has one slot.
func holdOnlySlot(t *testing.T, r *rig) *search.Slot {
	t.Helper()
	slot := r.server.cfg.Searches.Slot(t.Context(), 99)
	if err := slot.Acquire(); err != nil {
		t.Fatal(err)
	}
	return slot
}
