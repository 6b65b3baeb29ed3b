package imapd

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// updates returns the ESEARCH responses about a search, without the words that they begin
// with.
func updates(lines []string, tag string) (out []string) {
	for _, l := range lines {
		if rest, ok := strings.CutPrefix(l, fmt.Sprintf(`* ESEARCH (TAG "%s") `, tag)); ok {
			out = append(out, rest)
		}
	}
	return out
}

func TestUpdatedSearch(t *testing.T) {
	r := start(t, nil)
	for range 5 {
		r.deliver(t, "alice", "INBOX", testMessage)
	}
	c, other := r.selected(t, "alice"), r.selected(t, "alice")
	follow := func(cmd string) string {
		t.Helper()
		c.ok("%s", cmd)
		return fmt.Sprintf("a%d", c.tag)
	}
	seen := follow("SEARCH RETURN (UPDATE COUNT) SEEN")
	all := follow("UID SEARCH RETURN (UPDATE) ALL")
	first := follow("UID SEARCH RETURN (UPDATE ALL) OR 1:2 UID 6:*")
	check := func(got []string, tag string, want ...string) {
		t.Helper()
		if d := cmp.Diff(want, updates(got, tag)); d != "" {
			t.Errorf("%s in %q (-want +got):\n%s", tag, got, d)
		}
	}

	got := c.ok(`STORE 2:3 +FLAGS (\Seen)`) // its own changes too
	check(got, seen, "ADDTO (0 2:3)")
	check(got, all)
	other.ok(`STORE 2,5 -FLAGS.SILENT (\Seen)`)
	other.ok(`STORE 4 +FLAGS.SILENT (\Seen)`)
	got = c.ok("NOOP")
	check(got, seen, "REMOVEFROM (0 2)", "ADDTO (0 4)")
	if last := slices.IndexFunc(got, func(l string) bool { return strings.HasPrefix(l, "* ESEARCH") }); last != 2 {
		t.Errorf("the result comes before what changed it: %q", got)
	}

	r.deliver(t, "alice", "INBOX", testMessage)
	got = c.ok("NOOP")
	check(got, seen)
	check(got, all, "UID ADDTO (0 6)")
	check(got, first, "UID ADDTO (0 6)")

	other.ok(`STORE 2:4 +FLAGS.SILENT (\Deleted)`)
	other.ok("EXPUNGE")
	got = c.ok("FETCH 1 UID")
	check(got, all)
	got = c.ok("NOOP")
	check(got, seen, "REMOVEFROM (0 3:4)")
	check(got, all, "UID REMOVEFROM (0 2:4)")
	check(got, first, "UID REMOVEFROM (0 2)")
	if removed := slices.Index(got, "* 4 EXPUNGE"); removed < 3 || !strings.HasPrefix(got[removed-1], "* ESEARCH") {
		t.Errorf("numbers are expunged before they are told: %q", got)
	}

	c.want("BAD", `CANCELUPDATE "%s" "none"`, all)
	c.want("BAD", "CANCELUPDATE")
	c.want("BAD", "CANCELUPDATE x")
	c.ok(`CANCELUPDATE "%s" "%s"`, all, first)
	c.want("BAD", `CANCELUPDATE "%s"`, all)
	r.deliver(t, "alice", "INBOX", testMessage)
	got = c.ok("NOOP")
	check(got, all)

	c.send(seen + " SEARCH RETURN (UPDATE) ALL\r\n")
	if _, tagged := c.until(seen); !strings.HasPrefix(tagged, "BAD") {
		t.Errorf("a tag in use: %s", tagged)
	}
	c.ok("SELECT INBOX")
	c.ok(`STORE 1 +FLAGS.SILENT (\Seen)`)
	check(c.ok("NOOP"), seen)
	c.want("BAD", `CANCELUPDATE "%s"`, seen)
}

func TestUpdatesInIdle(t *testing.T) {
	r := start(t, nil)
	c := r.selected(t, "alice")
	c.ok(`SEARCH RETURN (UPDATE (UID BODY[HEADER.FIELDS (Subject)])) SUBJECT hello`)
	c.send("i IDLE\r\n")
	c.line()
	r.deliver(t, "alice", "INBOX", testMessage)
	want := []string{
		"* 1 EXISTS", "* 1 RECENT", "* 1 FETCH (UID 1 BODY[HEADER.FIELDS (Subject)] {24}\r\nSubject: hello world\r\n\r\n)", fmt.Sprintf(`* ESEARCH (TAG "a%d") ADDTO (0 1)`, c.tag),
	}
	for _, w := range want {
		if got := c.line(); got != w {
			t.Errorf("got %q, want %q", got, w)
		}
	}
	c.send("DONE\r\n")
	c.until("i")
	if got := c.ok("SEARCH UNSEEN"); !slices.Equal(got, []string{"* SEARCH 1"}) {
		t.Errorf("what was shown is read: %q", got)
	}
}

func TestUpdatedSort(t *testing.T) {
	r := start(t, nil)
	c, other := r.login(t, "alice"), r.selected(t, "alice")
	for _, day := range []int{3, 9, 5, 7} {
		c.add(day, "Subject: x")
	}
	c.ok("SELECT INBOX")
	c.ok("UID SORT RETURN (UPDATE ALL) (ARRIVAL) UTF-8 UNDELETED") // 1 3 4 2
	uids := fmt.Sprintf("a%d", c.tag)
	c.ok("SORT RETURN (UPDATE) (REVERSE ARRIVAL) UTF-8 UNDELETED") // 2 4 3 1
	numbers := fmt.Sprintf("a%d", c.tag)
	check := func(byUID, byNumber string) {
		t.Helper()
		got := c.ok("NOOP")
		for tag, want := range map[string]string{uids: byUID, numbers: byNumber} {
			if d := cmp.Diff([]string{want}, updates(got, tag)); d != "" {
				t.Errorf("%s in %q (-want +got):\n%s", tag, got, d)
			}
		}
	}
	other.add(8, "Subject: x")
	other.add(1, "Subject: x")
	check("UID ADDTO (1 6 5 5)", "ADDTO (2 5 6 6)") // 6 1 3 4 5 2; 2 5 4 3 1 6
	other.ok("NOOP")
	other.ok(`STORE 4:5 +FLAGS (\Deleted)`)
	check("UID REMOVEFROM (4 4:5)", "REMOVEFROM (2 5,4)") // 6 1 3 2; 2 3 1 6
	other.ok(`STORE 4 -FLAGS (\Deleted)`)
	check("UID ADDTO (4 4)", "ADDTO (2 4)") // 6 1 3 4 2; 2 4 3 1 6
	other.ok(`STORE 1:2 +FLAGS (\Deleted)`)
	check("UID REMOVEFROM (5 2 2 1)", "REMOVEFROM (4 1 1 2)") // 6 3 4; 4 3 6
	other.ok(`STORE 3 +FLAGS (\Deleted)`)
	other.ok("EXPUNGE") // 1 2 3 5: left are 4 and 6
	check("UID REMOVEFROM (2 3)", "REMOVEFROM (2 3)")
	for day := range maxIncrementalInserts + 3 { // too many to look for the place of each
		other.add(2+day%20, "Subject: x")
	}
	got := updates(c.ok("NOOP"), uids)
	if len(got) != 1 || !strings.HasPrefix(got[0], "UID ADDTO (2 7,27") {
		t.Errorf("got %q", got)
	}
}

// TestUpdatesAreLimited: a search beyond the limit is answered, and not updated.
func TestUpdatesAreLimited(t *testing.T) {
	r := start(t, nil)
	r.deliver(t, "alice", "INBOX", testMessage)
	c := r.selected(t, "alice")
	for range maxLive {
		if got := c.ok("SORT RETURN (UPDATE COUNT) (DATE) UTF-8 ALL"); len(got) != 1 {
			t.Fatalf("got %q", got)
		}
	}
	got := c.ok("SEARCH RETURN (UPDATE COUNT) ALL")
	if len(got) != 2 || !contained(got, fmt.Sprintf(`* NO [NOUPDATE "a%d"]`, c.tag)) || !contained(got, "COUNT 1") {
		t.Errorf("got %q", got)
	}
}
