package imapd

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestRev2 is what differs once IMAP4rev2 is enabled (RFC 9051 appendix E).
func TestRev2(t *testing.T) {
	r := start(t, nil)
	r.deliver(t, "alice", "INBOX", testMessage)
	r.login(t, "alice").ok("CREATE Gr&APwA3w-e/x")
	c := r.login(t, "alice")
	if got := c.ok("CAPABILITY"); !contained(got, " IMAP4rev1 ") || !contained(got, " IMAP4rev2 ") {
		t.Errorf("got %q", got)
	}
	if got := c.ok("ENABLE imap4rev2"); !slices.Equal(got, []string{"* ENABLED IMAP4rev2"}) {
		t.Errorf("got %q", got)
	}
	got := c.ok("SELECT inbox")
	want := []string{
		"* 1 EXISTS", "* OK [UIDVALIDITY 1767323045] UIDs valid", "* OK [UIDNEXT 2] Predicted next UID", "* OK [HIGHESTMODSEQ 2] Highest", "* OK [MAILBOXID (f1-1)] Mailbox ID",
		`* LIST (\HasNoChildren) "/" INBOX ("OLDNAME" ("inbox"))`, `* FLAGS (\Answered \Flagged \Deleted \Seen \Draft)`,
		`* OK [PERMANENTFLAGS (\Answered \Flagged \Deleted \Seen \Draft \*)] Permanent flags`,
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("SELECT (-want +got):\n%s", d)
	}
	if got := c.ok(`SELECT "Grüße"`); got[0] != "* OK [CLOSED] Previous mailbox is now closed" || !slices.Contains(got, `* LIST (\HasChildren) "/" "Grüße"`) {
		t.Errorf("got %q", got)
	}
	c.ok("SELECT INBOX")
	for cmd, want := range map[string]string{
		`SEARCH SUBJECT "hello"`: ` ALL 1`, "UID SEARCH ALL": " UID ALL 1", "SEARCH DELETED": "", "SEARCH RETURN (COUNT) CHARSET UTF-8 ALL": " COUNT 1", "UID SEARCH UID 5": " UID",
	} {
		if got, want := c.ok("%s", cmd), fmt.Sprintf(`* ESEARCH (TAG "a%d")%s`, c.tag, want); !slices.Equal(got, []string{want}) {
			t.Errorf("%s: got %q, want %q", cmd, got, want)
		}
	}
	for _, cmd := range []string{"SEARCH NEW", "SEARCH OLD", "SEARCH RECENT", "SEARCH ALL NEW", "STATUS INBOX (RECENT)"} {
		c.want("BAD", "%s", cmd)
	}
	if got := c.ok("STATUS INBOX (DELETED SIZE)"); !slices.Equal(got, []string{"* STATUS INBOX (DELETED 0 SIZE 167)"}) {
		t.Errorf("got %q", got)
	}
	const limit = 1<<63 - 1
	if got := c.ok("FETCH 1 (BODY.PEEK[]<160.%d> BODY.PEEK[]<%d.1>)", limit, limit); !contained(got, "BODY[]<160> {7}\r\n") || !contained(got, fmt.Sprintf("BODY[]<%d> {0}", limit)) {
		t.Errorf("got %q", got)
	}
	if got := c.ok(`STORE 1 +FLAGS (\Flagged)`); !slices.Equal(got, []string{`* 1 FETCH (UID 1 FLAGS (\Flagged))`}) {
		t.Errorf("got %q", got)
	}
	c.ok(`LSUB "" *`)
	c.ok("CHECK")
}

// Names that are not normalised open the mailbox all the same, and the client is told.
func TestRev2OldName(t *testing.T) {
	c := start(t, nil).login(t, "alice")
	c.ok("ENABLE IMAP4rev2")
	const composed, decomposed = "caf\u00e9", "cafe\u0301"
	for _, cmd := range []string{"CREATE %q", "SELECT %q", "DELETE %q"} {
		got := c.ok(cmd, decomposed)
		if want := fmt.Sprintf(` "/" "%s" ("OLDNAME" ("%s"))`, composed, decomposed); !strings.HasPrefix(cmd, "SELECT") && len(got) != 1 || !contained(got, want) {
			t.Errorf("%s: got %q, want %q", cmd, got, want)
		}
	}
	c.ok("CREATE a")
	if got := c.ok("RENAME a %q", decomposed); !slices.Equal(got, []string{fmt.Sprintf(`* LIST () "/" "%s" ("OLDNAME" ("a"))`, composed)}) {
		t.Errorf("got %q", got)
	}
}

// UTF-8 stands in strings as it is for clients that want it, and message/global is a message
// to those that know it.
func TestRev2Texts(t *testing.T) {
	r := start(t, nil)
	r.deliver(t, "alice", "INBOX", "Subject: Grüße\r\nFrom: Jürgen <j@example.org>\r\nContent-Type: message/global\r\n\r\nSubject: ü\r\n\r\nx\r\n")
	old := r.selected(t, "alice")
	c := r.login(t, "alice")
	c.ok("ENABLE IMAP4rev2")
	c.ok("SELECT INBOX")
	if got := c.ok("FETCH 1 ENVELOPE"); !contained(got, `(NIL "Grüße" (("Jürgen" NIL "j" "example.org"))`) {
		t.Errorf("got %q", got)
	}
	if got := old.ok("FETCH 1 ENVELOPE"); !contained(got, `(NIL "=?utf-8?q?Gr=C3=BC=C3=9Fe?=" (("=?utf-8?q?J=C3=BCrgen?=" NIL`) {
		t.Errorf("got %q", got)
	}
	if got := c.ok("FETCH 1 BODY"); !contained(got, `("message" "global" NIL NIL NIL "7bit" 18 (NIL "ü" NIL NIL NIL NIL NIL NIL NIL NIL) ("text" "plain" `) {
		t.Errorf("got %q", got)
	}
	if got := old.ok("FETCH 1 BODY"); !slices.Equal(got, []string{`* 1 FETCH (BODY ("message" "global" NIL NIL NIL "7bit" 18))`}) {
		t.Errorf("got %q", got)
	}
}

// A message/global in base64 is a message too to those that know it.
func TestRev2EncodedMessage(t *testing.T) {
	r := start(t, nil)
	r.deliver(t, "alice", "INBOX", "Content-Type: message/global\r\nContent-Transfer-Encoding: base64\r\n\r\nU3ViamVjdDogaGkKCnRleHQK\r\n")
	old := r.selected(t, "alice")
	c := r.login(t, "alice")
	c.ok("ENABLE IMAP4rev2")
	c.ok("SELECT INBOX")
	const want = `("message" "global" NIL NIL NIL "base64" 26 (NIL "hi" NIL NIL NIL NIL NIL NIL NIL NIL) ("text" "plain" ("charset" "us-ascii") NIL NIL "7bit" 5 1`
	for _, item := range []string{"BODY", "BODYSTRUCTURE"} {
		if got := c.ok("FETCH 1 (%s BODY.PEEK[1])", item); !contained(got, want) || !contained(got, "BODY[1] {26}\r\nU3Vi") {
			t.Errorf("%s: got %q, want %q", item, got, want)
		}
	}
	if got := old.ok("FETCH 1 BODY"); !slices.Equal(got, []string{`* 1 FETCH (BODY ("message" "global" NIL NIL NIL "base64" 26))`}) {
		t.Errorf("got %q", got)
	}
	for item, want := range map[string]string{"BODY[1.HEADER]": "{13}\r\nSubject: hi\n\n", "BODY[1.TEXT]": "{5}\r\ntext\n", "BODY[1.1]": "{5}\r\ntext\n", "BINARY[1.1]": "{5}\r\ntext\n"} {
		if got := c.ok("FETCH 1 %s", item); !contained(got, item+" "+want) {
			t.Errorf("%s: got %q, want %q", item, got, want)
		}
	}
	c.ok("APPEND Drafts CATENATE (URL /INBOX/;UID=1/;SECTION=1.HEADER URL /INBOX/;UID=1/;SECTION=1.TEXT)")
	c.want("NO [BADURL", "APPEND Drafts CATENATE (URL /INBOX/;UID=1/;SECTION=1.2)")
	if got := c.ok("STATUS Drafts (SIZE)"); !contained(got, "(SIZE 18)") {
		t.Errorf("got %q", got)
	}
}

// New capabilities wait until all nodes know them.
func TestLatestCapabilities(t *testing.T) {
	var latest atomic.Bool
	r := start(t, func(_ *rig, cfg *Config) { cfg.Latest = latest.Load })
	if got := r.login(t, "alice").ok("CAPABILITY"); contained(got, "rev2") || contained(got, "UIDONLY") {
		t.Errorf("got %q", got)
	}
	latest.Store(true)
	if got := r.login(t, "alice").ok("CAPABILITY"); !contained(got, " IMAP4rev2 ") || !contained(got, " UIDONLY ") {
		t.Errorf("got %q", got)
	}
}
