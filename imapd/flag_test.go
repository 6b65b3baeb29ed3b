package imapd

import (
	"slices"
	"strings"
	"testing"
)

// The first session that is told of a message sees it as recent (RFC 3501 section 2.3.2).
func TestRecent(t *testing.T) {
	r := start(t, nil)
	r.deliver(t, "alice", "INBOX", testMessage)
	r.deliver(t, "alice", "INBOX", testMessage)
	has := func(got []string, want string) {
		t.Helper()
		if !slices.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	a, b, reader := r.login(t, "alice"), r.login(t, "alice"), r.login(t, "alice")
	has(a.ok("STATUS INBOX (RECENT)"), "* STATUS INBOX (RECENT 2)")
	has(reader.ok("EXAMINE INBOX"), "* 2 RECENT")
	has(a.ok("SELECT INBOX"), "* 2 RECENT")
	has(b.ok("SELECT INBOX"), "* 0 RECENT")
	has(b.ok("STATUS INBOX (RECENT)"), "* STATUS INBOX (RECENT 0)")
	has(a.ok("STATUS INBOX (RECENT)"), "* STATUS INBOX (RECENT 2)")

	r.deliver(t, "alice", "INBOX", testMessage)
	has(b.ok("NOOP"), "* 1 RECENT")
	if got := a.ok("NOOP"); !slices.Equal(got, []string{"* 3 EXISTS"}) {
		t.Errorf("got %q", got)
	}
	has(a.ok("STORE 1 +FLAGS (\\Seen)"), `* 1 FETCH (FLAGS (\Recent \Seen))`)
	has(b.ok("NOOP"), `* 1 FETCH (UID 1 FLAGS (\Seen))`)
	has(b.ok("FETCH 3 FLAGS"), `* 3 FETCH (FLAGS (\Recent))`)
	for keys, want := range map[string]string{"RECENT": " 1 2", "NEW": " 2", "OLD": " 3", "NOT RECENT": " 3", "OR NEW OLD": " 2 3", "RECENT SEEN": " 1"} {
		has(a.ok("SEARCH %s", keys), "* SEARCH"+want)
	}
	a.want("BAD", "STORE 1 FLAGS (\\Recent)")
	a.ok("STORE 1 +FLAGS.SILENT (\\Deleted)")
	a.ok("EXPUNGE")
	has(a.ok("SEARCH RECENT"), "* SEARCH 1")

	b.ok("NOOP")
	b.ok("COPY 1 Archive")
	has(b.ok(`LIST "" Archive RETURN (STATUS (RECENT))`), "* STATUS \"Archive\" (RECENT 1)")
	has(b.ok("SELECT Archive"), "* 1 RECENT")
	has(b.ok("SELECT Archive"), "* 0 RECENT")
}

// Messages of a session that knows no \Recent stay recent for others.
func TestRecentWithoutIt(t *testing.T) {
	r := start(t, nil)
	r.deliver(t, "alice", "INBOX", testMessage)
	c := r.login(t, "alice")
	c.ok("ENABLE IMAP4rev2")
	if got := c.ok("SELECT INBOX"); contained(got, "RECENT") {
		t.Errorf("got %q", got)
	}
	if got := c.ok("FETCH 1 FLAGS"); !slices.Equal(got, []string{"* 1 FETCH (FLAGS ())"}) {
		t.Errorf("got %q", got)
	}
	if got := r.login(t, "alice").ok("SELECT INBOX"); !strings.Contains(strings.Join(got, "\n"), "* 1 RECENT") {
		t.Errorf("got %q", got)
	}
}
