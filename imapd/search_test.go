package imapd

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey/storage"
)

// A message of just the age that is asked for is younger and older, at any time of that second.
func TestSearchByAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		msg := &storage.Message{Date: time.Now().Add(-10 * time.Second)}
		<-time.After(time.Second / 2)
		for _, name := range []string{"YOUNGER", "OLDER"} {
			p := searchParser{cursor: &cursor{s: []byte(" 10")}}
			k := p.named(name)
			if !new(session).metadataTest(&k)(msg) {
				t.Errorf("%s does not match", name)
			}
		}
	})
}

func TestSearch(t *testing.T) {
	r := start(t, nil)
	c := r.login(t, "alice")
	for _, m := range []struct{ flags, date, msg string }{
		{`(\Seen)`, `" 1-Feb-2026 23:30:00 -0500"`, "From: Ann <ann@example.org>\r\nSubject: =?utf-8?q?caf=C3=A9?=\r\nDate: Sun, 1 Feb 2026 23:30:00 -0500\r\n\r\nplain words\r\n"},
		{`(\Flagged $Work)`, `" 3-Feb-2026 00:00:00 +0000"`, "From: bob@example.net\r\nCc: ann@example.org\r\nX-Odd:\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: base64\r\n\r\nSGlkZGVuIHRleHQ=\r\n"},
		{`(\Deleted \Answered \Draft)`, `" 4-Feb-2026 12:00:00 +0000"`, "To: carol@example.com\r\nBcc: dave@example.com\r\nDate: nonsense\r\n\r\n" + repeat("y", 500)},
	} {
		c.ok("APPEND INBOX %s %s {%d+}\r\n%s", m.flags, m.date, len(m.msg), m.msg)
	}
	c.ok("SELECT INBOX")
	for keys, want := range map[string]string{
		"ALL": " 1 2 3", "SEEN": " 1", "UNSEEN": " 2 3", "FLAGGED": " 2", "UNFLAGGED UNDELETED": " 1", "KEYWORD $work": " 2", "UNKEYWORD $Work": " 1 3",
		"ANSWERED DRAFT": " 3", "RECENT": " 1 2 3", "NEW": " 2 3", "OLD": "", "1:2": " 1 2", "UID 2:*": " 2 3", "*": " 3", "NOT 2": " 1 3", "OR 1 3": " 1 3",
		"(1 SEEN)": " 1", "OR (SEEN) (DELETED 3)": " 1 3", "NOT NOT 1": " 1", "NOT (OR 1 2)": " 3",
		"SINCE 2-Feb-2026": " 1 2 3", "SINCE 3-Feb-2026": " 2 3", "BEFORE 3-Feb-2026": " 1", "ON 3-Feb-2026": " 2", `ON "2-Feb-2026"`: " 1",
		"SENTON 1-Feb-2026": " 1", "SENTSINCE 2-Feb-2026": "", "SENTBEFORE 2-Feb-2026": " 1",
		"YOUNGER 1": "", "OLDER 1": " 1 2 3", "YOUNGER 4294967295": " 1 2 3", "2 OLDER 4294967295": "",
		"LARGER 400": " 3", "SMALLER 400": " 1 2",
		"FROM ann": " 1", "FROM ANN@EXAMPLE": " 1", "CC ann": " 2", "TO carol": " 3", "BCC dave": " 3", "SUBJECT {5+}\r\ncafé": " 1",
		"CHARSET UTF-8 SUBJECT {5+}\r\nCAFÉ": " 1", `HEADER X-Odd ""`: " 2", `HEADER Subject ""`: " 1", "HEADER From example": " 1 2",
		"BODY hidden": " 2", "BODY words": " 1", "BODY ann": "", "TEXT ann": " 1 2", "TEXT hidden SEEN": "", `BODY ""`: " 1 2 3",
		"UNDELETED SINCE 1-Jan-2026 TEXT e": " 1 2",
	} {
		if got := c.ok("SEARCH %s", keys); !slices.Equal(got, []string{"* SEARCH" + want}) {
			t.Errorf("%s: got %q, want %q", keys, got, want)
		}
	}
	for _, keys := range []string{
		"FROB", "", "NOT", "OR 1", "()", "(1", "1)", "SINCE x", "SINCE 32-Jan-2026", "SMALLER -1", "SMALLER x", "KEYWORD", `KEYWORD \Seen`, "HEADER x",
		"CHARSET UTF-8", "RETURN ALL", "RETURN (FROB) ALL", "SEEN,", "UID", "UID x", "YOUNGER 0", "OLDER x", "SMALLER 99999999999999999999",
	} {
		c.want("BAD", "SEARCH %s", keys)
	}
	if got := c.ok("UID SEARCH 2:3"); !slices.Equal(got, []string{"* SEARCH 2 3"}) {
		t.Errorf("got %q", got)
	}
}

func TestExtendedSearch(t *testing.T) {
	r := start(t, nil)
	for range 5 {
		r.deliver(t, "alice", "INBOX", testMessage)
	}
	c := r.selected(t, "alice")
	c.ok(`STORE 1 FLAGS (\Deleted)`)
	c.ok("EXPUNGE") // UIDs 2 to 5 are 1 to 4
	esearch := func(cmd string) string {
		got := c.ok("%s", cmd)
		if len(got) != 1 {
			t.Fatalf("%s: %q", cmd, got)
		}
		_, after, _ := strings.Cut(got[0], ")")
		return after
	}
	for cmd, want := range map[string]string{
		"SEARCH RETURN () 2:3":                    " ALL 2:3",
		"SEARCH RETURN (ALL) 1,3":                 " ALL 1,3",
		"SEARCH RETURN (MIN MAX COUNT) ALL":       " MIN 1 MAX 4 COUNT 4",
		"UID SEARCH RETURN (MIN MAX COUNT ALL) *": " UID MIN 5 MAX 5 ALL 5 COUNT 1",
		"SEARCH RETURN (COUNT ALL MIN) SEEN":      " COUNT 0",
	} {
		if got := esearch(cmd); got != want {
			t.Errorf("%s: got %q, want %q", cmd, got, want)
		}
	}
	t.Run("saved", func(t *testing.T) {
		if got := c.ok("SEARCH RETURN (SAVE) 2:3"); len(got) != 0 {
			t.Errorf("got %q", got)
		}
		if got := c.ok("FETCH $ UID"); !slices.Equal(got, []string{"* 2 FETCH (UID 3)", "* 3 FETCH (UID 4)"}) {
			t.Errorf("got %q", got)
		}
		if got := esearch("UID SEARCH RETURN (SAVE MIN) $"); got != " UID MIN 3" {
			t.Errorf("got %q", got)
		}
		if got := c.ok("SEARCH $"); !slices.Equal(got, []string{"* SEARCH 2"}) { // MIN alone saves only that
			t.Errorf("got %q", got)
		}
		c.ok(`UID STORE $ FLAGS (\Deleted)`)
		c.ok("EXPUNGE")
		if got := c.ok("FETCH $ UID"); len(got) != 0 {
			t.Errorf("what is gone is still saved: %q", got)
		}
		c.ok("SEARCH RETURN (SAVE) ALL")
		c.want("BAD", "SEARCH RETURN (SAVE) FROB")
		if got := c.ok("FETCH $ UID"); len(got) != 3 {
			t.Errorf("a bad command changed what is saved: %q", got)
		}
		for _, refused := range []string{"SEARCH RETURN (SAVE) CHARSET KOI8-R ALL", "SORT RETURN (SAVE) (DATE) KOI8-R ALL", "SEARCH RETURN (SAVE) TEXT " + repeat("x", 4000)} {
			c.ok("SEARCH RETURN (SAVE) ALL")
			c.want("NO", "%s", refused)
			if got := c.ok("FETCH $ UID"); len(got) != 0 {
				t.Errorf("still saved after NO to %.50q: %q", refused, got)
			}
		}
		c.ok("SELECT INBOX")
		if got := c.ok("FETCH $ UID"); len(got) != 0 {
			t.Errorf("saved over SELECT: %q", got)
		}
		c.ok("SEARCH RETURN (SAVE) 1")
		if got := c.ok("COPY $ Archive"); len(got) != 0 {
			t.Errorf("got %q", got)
		}
		if got := c.ok("MOVE $ Archive"); len(got) != 2 {
			t.Errorf("got %q", got)
		}
	})
}

// Days begin where the server is, and INTERNALDATE says the same.
func TestSearchByLocalDays(t *testing.T) {
	r := start(t, func(_ *rig, cfg *Config) { cfg.Zone = time.FixedZone("", 9*60*60+30*60) })
	c := r.login(t, "alice")
	for _, date := range []string{"4-May-2026 14:29:59 +0000", "4-May-2026 14:30:00 +0000", "5-May-2026 22:00:00 +0800"} {
		c.ok("APPEND INBOX \"%s\" {3+}\r\na\r\n", date)
	}
	c.ok("SELECT INBOX")
	for key, want := range map[string]string{
		"ON 4-May-2026": " 1", "ON 5-May-2026": " 2 3", "ON 6-May-2026": "",
		"BEFORE 5-May-2026": " 1", "SINCE 5-May-2026": " 2 3", "NOT SINCE 5-May-2026": " 1", "SINCE 6-May-2026": "",
	} {
		if got := c.ok("SEARCH %s", key); !slices.Equal(got, []string{"* SEARCH" + want}) {
			t.Errorf("%s: got %q, want %s", key, got, want)
		}
	}
	got := c.ok("FETCH 1:2 INTERNALDATE")
	if want := []string{`* 1 FETCH (INTERNALDATE " 4-May-2026 23:59:59 +0930")`, `* 2 FETCH (INTERNALDATE " 5-May-2026 00:00:00 +0930")`}; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

// A date that cannot be written in its zone is shown in UTC.
func TestDatesFarAway(t *testing.T) {
	offset, west := time.FixedZone("", 3600), time.FixedZone("", -3600)
	for _, tt := range []struct {
		date string
		zone *time.Location
		want string
	}{
		{"2026-01-01T23:30:00Z", offset, " 2-Jan-2026 00:30:00 +0100"},
		{"1890-01-01T00:00:00Z", time.FixedZone("", 19*60+32), " 1-Jan-1890 00:00:00 +0000"},
		{"9999-12-31T23:30:00Z", offset, "31-Dec-9999 23:30:00 +0000"},
		{"0000-01-01T00:30:00Z", west, " 1-Jan-0000 00:30:00 +0000"},
	} {
		at, err := time.Parse(time.RFC3339, tt.date)
		if err != nil {
			t.Fatal(err)
		}
		if got := string(appendDateTime(nil, displayTime(at, tt.zone))); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.date, got, tt.want)
		}
	}
}

func TestPartial(t *testing.T) {
	r := start(t, nil)
	for range 7 {
		r.deliver(t, "alice", "INBOX", testMessage)
	}
	c := r.selected(t, "alice")
	c.ok(`STORE 2,4 +FLAGS (\Deleted)`)
	c.ok("EXPUNGE") // left are 1, 3, 5, 6, 7
	for asked, want := range map[string]string{
		"1:2": "1:2 1,3", "3:2": "2:3 3,5", "4:9": "4:9 6:7", "1:4294967295": "1:4294967295 1,3,5:7", "6:9": "6:9 NIL", "5:5": "5:5 7",
		"-1:-2": "-1:-2 6:7", "-5:-3": "-3:-5 1,3,5", "-4:-4294967295": "-4:-4294967295 1,3", "-6:-9": "-6:-9 NIL",
	} {
		got := c.ok("UID SEARCH RETURN (PARTIAL %s COUNT) ALL", asked)
		if len(got) != 1 || !strings.HasSuffix(got[0], fmt.Sprintf(" UID PARTIAL (%s) COUNT 5", want)) {
			t.Errorf("%s: got %q, want %s", asked, got, want)
		}
		got = c.ok("UID FETCH 1:* UID (PARTIAL %s)", asked)
		for i, l := range got {
			got[i] = strings.Trim(strings.Fields(l)[4], ")")
		}
		c.ok("UID SEARCH RETURN (SAVE PARTIAL %s) ALL", asked)
		if saved := strings.Fields(c.ok("UID SEARCH $")[0])[2:]; !slices.Equal(got, saved) {
			t.Errorf("%s: fetched %q, saved %q", asked, got, saved)
		}
	}
	if got := c.ok("FETCH 2:5 UID (PARTIAL 2:3)"); len(got) != 2 || !strings.HasPrefix(got[0], "* 3 FETCH") || !strings.HasPrefix(got[1], "* 4 FETCH") {
		t.Errorf("by number: got %q", got)
	}
	if got := c.ok("SEARCH RETURN (PARTIAL 2:3) ALL"); !strings.HasSuffix(got[0], " PARTIAL (2:3 2:3)") {
		t.Errorf("got %q", got)
	}
	for _, cmd := range []string{
		"SEARCH RETURN (PARTIAL 1:2 ALL) ALL", "SEARCH RETURN (PARTIAL 1:2 PARTIAL 3:4) ALL", "SEARCH RETURN (PARTIAL 1) ALL", "SEARCH RETURN (PARTIAL 0:1) ALL",
		"SEARCH RETURN (PARTIAL -1:2) ALL", "SEARCH RETURN (PARTIAL 1:*) ALL", "FETCH 1 UID (PARTIAL 1:*)",
	} {
		c.want("BAD", "%s", cmd)
	}
}
