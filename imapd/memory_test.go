package imapd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/memory"
)

// Without memory, commands that need much are refused and change nothing; others still work.
func TestCommandsAreDeferredWithoutMemory(t *testing.T) {
	budget := memory.New(64<<20, 0)
	r := start(t, func(_ *rig, cfg *Config) { cfg.Memory = budget })
	r.deliver(t, "alice", "INBOX", "Subject: small\r\n\r\nhello\r\n")
	r.deliver(t, "alice", "INBOX", "Subject: large\r\n\r\n"+repeat("hello\r\n", 50_000))
	r.deliver(t, "alice", "INBOX", "To: "+repeat("a@b.example,\r\n ", 1500)+"z@b.example\r\n\r\nhello\r\n")
	c := r.selected(t, "alice")
	all, err := budget.Reserve(t.Context(), 64<<20)
	if err != nil {
		t.Fatal(err)
	}
	costly := []string{
		"FETCH 2 BODY[]", "FETCH 3 ENVELOPE", "SEARCH BODY hello", `APPEND INBOX CATENATE (URL "/INBOX/;UID=2")`,
	}
	for _, command := range costly {
		c.want("NO [UNAVAILABLE]", "%s", command)
	}
	c.ok("FETCH 1 (ENVELOPE BODY[])")
	if flags := c.ok("FETCH 2 (FLAGS ENVELOPE BODYSTRUCTURE)"); contained(flags, `\Seen`) {
		t.Errorf("a refused FETCH marked the message as read: %q", flags)
	}
	all.Release()
	for _, command := range costly {
		c.ok("%s", command)
	}
	c.ok("NOOP")
	if used := budget.Stats().Used; used != 0 {
		t.Errorf("%d bytes are still reserved", used)
	}
}

// Batches end early when summaries are large; no message may be skipped or repeated for that.
func TestLargeSummariesAreReadInShortBatches(t *testing.T) {
	r := start(t, nil)
	const messages = 7
	for i := range messages {
		r.deliver(t, "alice", "INBOX", fmt.Sprintf("Subject: s%d\r\nTo: %sz@b.example\r\n\r\n", i, repeat("somebody@b.example,\r\n ", 900)))
	}
	c := r.selected(t, "alice")
	lines, done := c.cmd("FETCH 1:3,5:* ENVELOPE")
	var got []string
	for _, line := range lines {
		got = append(got, strings.Fields(line)[1])
	}
	if strings.Join(got, " ") != "1 2 3 5 6 7" || strings.Contains(done, "EXPUNGEISSUED") {
		t.Errorf("FETCH showed %v and ended with %q", got, done)
	}
	if found := c.ok("SEARCH NOT SUBJECT s3"); !contained(found, "SEARCH 1 2 3 5 6 7") {
		t.Errorf("SEARCH found %q", found)
	}
}
