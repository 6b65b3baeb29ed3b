package imapd

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/service/packtest"
	"github.com/covey-mail/covey/storage"
)

const thunderbirdSync = "UID RFC822.SIZE FLAGS BODY.PEEK[HEADER.FIELDS (From To Cc Bcc Subject Date Message-ID Priority " +
	"X-Priority References Newsgroups In-Reply-To Content-Type Reply-To)]"

// headerSyncs are FETCH items that packs can answer.
var headerSyncs = map[string]string{
	"Thunderbird": thunderbirdSync,
	"K-9 Mail": "UID INTERNALDATE RFC822.SIZE BODY.PEEK[HEADER.FIELDS (date subject from content-type to cc bcc reply-to " +
		"message-id references in-reply-to list-post list-unsubscribe sender X-K9mail-Identity Chat-Version)]",
	"older Apple Mail": "INTERNALDATE UID RFC822.SIZE FLAGS BODY.PEEK[HEADER.FIELDS (date subject from to cc message-id " +
		"in-reply-to references content-type x-priority x-uniform-type-identifier x-universally-unique-identifier list-id list-unsubscribe)]",
	"Roundcube": "UID RFC822.SIZE FLAGS INTERNALDATE BODYSTRUCTURE BODY.PEEK[HEADER.FIELDS (DATE FROM TO SUBJECT CONTENT-TYPE " +
		"CC REPLY-TO LIST-POST DISPOSITION-NOTIFICATION-TO X-PRIORITY CONTENT-TRANSFER-ENCODING BCC IN-REPLY-TO " +
		"MAIL-FOLLOWUP-TO MAIL-REPLY-TO MESSAGE-ID REFERENCES RESENT-BCC RETURN-PATH SENDER X-DRAFT-INFO)]",
	"NeoMutt": "UID FLAGS INTERNALDATE RFC822.SIZE BODY.PEEK[HEADER.FIELDS (DATE FROM SENDER SUBJECT TO CC MESSAGE-ID REFERENCES " +
		"CONTENT-TYPE CONTENT-DESCRIPTION IN-REPLY-TO REPLY-TO LINES LIST-POST LIST-SUBSCRIBE LIST-UNSUBSCRIBE X-LABEL X-ORIGINAL-TO)]",
	"with envelope":   "ENVELOPE BODY.PEEK[HEADER.FIELDS (References Return-Path)]",
	"with everything": "BODY.PEEK[HEADER.FIELDS (Subject)] PREVIEW ENVELOPE BODY BODYSTRUCTURE",
}

// startPackable runs a server on which alice has n unpacked messages.
func startPackable(t testing.TB, n int) (*rig, *packtest.Store) {
	store := packtest.New(t)
	for i := range n {
		store.Deliver(1, packtest.Prefix, fmt.Sprintf("References: <%d@example.net>\r\n%s", i, testMessage))
	}
	return start(t, func(_ *rig, cfg *Config) { cfg.Mailboxes = store.Service }), store
}

func TestHeaderSyncOfPackedMailReadsNoBody(t *testing.T) {
	r, store := startPackable(t, 150)
	store.Pack()
	c := r.selected(t, "alice")
	for name, items := range headerSyncs {
		got := c.ok("FETCH 1:* (%s)", items)
		if reads := store.BodyReads.Swap(0); len(got) != 150 || reads != 0 {
			t.Errorf("%s: %d responses, %d body reads", name, len(got), reads)
		}
	}
}

func TestTraceFieldsArePackedOnRequest(t *testing.T) {
	for name, items := range map[string]string{
		"Thunderbird": strings.Replace(thunderbirdSync, ")]", " Received)]", 1),
		"Apple Mail": strings.Replace(headerSyncs["older Apple Mail"], ")]",
			" bimi-indicator bimi-location x-bimi-indicator-hash authentication-results dkim-signature)]", 1),
	} {
		r, store := startPackable(t, 0)
		deliver := func(n int) {
			for range n {
				store.Deliver(1, packtest.Prefix, "DKIM-Signature: v=1;\r\n b=x\r\n"+testMessage)
			}
			store.Pack()
		}
		deliver(150)
		c := r.selected(t, "alice")
		want := c.ok("FETCH 1:150 (%s)", items)
		if reads := store.BodyReads.Swap(0); reads != 150 {
			t.Errorf("%s: %d body reads at the first request", name, reads)
		}
		store.Pack()
		if diff := cmp.Diff(want, c.ok("FETCH 1:150 (%s)", items)); diff != "" {
			t.Errorf("%s (-from bodies +from packs):\n%s", name, diff)
		}
		deliver(40)
		got := r.selected(t, "alice").ok("FETCH 1:* (%s)", items)
		if reads := store.BodyReads.Load(); len(got) != 190 || reads != 0 {
			t.Errorf("%s: %d responses, %d body reads", name, len(got), reads)
		}
	}
}

func TestPackingChangesNoResponse(t *testing.T) {
	r, store := startPackable(t, 0)
	filler := "X-Filler: " + repeat("x", 988) + "\r\n"
	untidy := []string{
		testMessage,
		"\r\nno header\r\n",
		"Subject: no line end",
		"X-Other: nothing common, and no empty line\r\n",
		"Subject: bare\n LF\nX-Other: a\n\tb\nTo: c@d\n\nTo: body\n",
		" continues the prefix\r\nSUBJECT\t: one\r\nno colon\r\n more\r\nsubject:two\r\n\r\n",
		"From sender Fri Jan  2\r\nSubject: \x00 \xff\rTo: x\r\n\r\r\nCc:\r\n\r\n",
		repeat(filler, 20) + testMessage,
		repeat(filler, 70) + testMessage,
		"References:" + repeat(" <a@example.org>\r\n", 400) + testMessage,
		"References:" + repeat(" <a@example.org>\r\n", 600) + testMessage,
		"To: " + repeat("a@b,", message.MaxAddresses+1) + "c@d\r\n\r\n",
		"Content-Type: message/global\r\nContent-Transfer-Encoding: base64\r\n\r\nU3ViamVjdDogaW4NCg0KeA0K\r\n",
		"Subject: outer\r\nContent-Type: message/rfc822\r\n\r\n" + testMessage,
	}
	for _, text := range untidy {
		for _, prefix := range []string{"", packtest.Prefix, "X-Original-To: a@example.org\r\n"} {
			for range 2 {
				store.Deliver(1, prefix, text)
			}
		}
	}
	commands := []string{
		"FETCH 1:* BODY.PEEK[]", "FETCH 1:* BODY.PEEK[HEADER]", "FETCH 1:* FULL", "FETCH 1:* ENVELOPE", "FETCH 1:* PREVIEW",
		"FETCH 1:* BODY.PEEK[HEADER.FIELDS (Subject X-Other)]",
		"FETCH 1:* BODY.PEEK[HEADER.FIELDS.NOT (Subject)]",
		"FETCH 1:* BODY.PEEK[1.HEADER.FIELDS (Subject)]",
		"FETCH 1:* BODY.PEEK[HEADER.FIELDS (Subject)]<3.9>",
		"FETCH 1:* (BODY.PEEK[HEADER.FIELDS (To)] BODY.PEEK[HEADER.FIELDS (Subject)] BODY.PEEK[TEXT])",
		"SEARCH HEADER Return-Path sender", "SEARCH LARGER 200", "SEARCH TEXT fox",
		"SORT (SUBJECT DATE) UTF-8 ALL", "THREAD REFERENCES UTF-8 ALL",
	}
	for _, items := range headerSyncs {
		commands = append(commands, "FETCH 1:* ("+items+")")
	}
	c := r.selected(t, "alice")
	want := make(map[string][]string)
	for _, command := range commands {
		want[command] = c.ok("%s", command)
	}
	store.Pack()
	for range 2 { // a response must not alter what storage has cached
		for _, command := range commands {
			if diff := cmp.Diff(want[command], c.ok("%s", command)); diff != "" {
				t.Errorf("%s (-unpacked +packed):\n%s", command, diff)
			}
		}
	}
}

func TestCorruptPackFailsOnlyItsReads(t *testing.T) {
	r, store := startPackable(t, 200)
	store.Pack()
	store.CorruptPack(1)
	c := r.selected(t, "alice")
	for _, command := range []string{"FETCH 1 BODY[]", "FETCH 1 ENVELOPE", "FETCH 1 (" + thunderbirdSync + ")", "SEARCH FROM alice", "MOVE 1 Trash", "RENAME INBOX Old"} {
		if got := c.want("NO [UNAVAILABLE] A database on the server is damaged", "%s", command); len(got) > 0 {
			t.Errorf("%s: got %q", command, got)
		}
	}
	other := r.login(t, "alice")
	other.ok("ENABLE QRESYNC")
	other.ok("SELECT INBOX")
	other.ok("SEARCH RETURN (UPDATE) KEYWORD work")
	for _, command := range []string{
		"FETCH 1:* FAST", "FETCH 200 (ENVELOPE BODY[])", `STORE 1:* +FLAGS (\Seen)`, `STORE 1:* +FLAGS (\Seen)`,
		"STORE 1:* +FLAGS (work)", "SEARCH KEYWORD work LARGER 1", "SEARCH MODSEQ 1", "SORT (ARRIVAL SIZE) UTF-8 ALL",
	} {
		c.ok("%s", command)
	}
	for _, command := range []string{"NOOP", "UID FETCH 1:* FLAGS (CHANGEDSINCE 1 VANISHED)"} {
		got := strings.Join(other.ok("%s", command), "\n")
		if n := strings.Count(got, " FETCH ("); n != 200 || strings.Contains(got, "NOUPDATE") {
			t.Errorf("%s reported %d changes: %.200s", command, n, got)
		}
	}
}

func TestPackedFieldsNeedNoContentMemory(t *testing.T) {
	sum, err := message.Parse(strings.NewReader(testMessage))
	if err != nil {
		t.Fatal(err)
	}
	section := &imap.FetchItemBodySection{Specifier: imap.PartSpecifierHeader, HeaderFields: []string{"To"}}
	q := &fetchQuery{parts: []fetchPart{{body: section}}}
	m := &storage.Message{Size: 400 << 10, Summary: sum.Encode()}
	unpacked := q.memory(m)
	m.Fields = []byte("To: a@b\r\n\r\n")
	if packed := q.memory(m); packed > unreservedMemory || unpacked < storage.ChunkSize {
		t.Errorf("%d bytes with fields, and %d without", packed, unpacked)
	}
}

func BenchmarkPackedHeaderSync(b *testing.B) {
	const messages = 2000
	r, store := startPackable(b, messages)
	store.Pack()
	c := r.selected(b, "alice")
	b.ReportAllocs()
	for b.Loop() {
		c.send("t FETCH 1:* (" + thunderbirdSync + ")\r\n")
		skipTo(b, c.br, []byte("t OK "))
	}
	b.ReportMetric(float64(b.Elapsed()/time.Duration(b.N))/messages, "ns/message")
}
