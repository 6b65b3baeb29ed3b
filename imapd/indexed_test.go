package imapd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/storage"
)

// TestIndexedSearch: a search finds the same with an index and without, and what the index
// is sure of is not read.
func TestIndexedSearch(t *testing.T) {
	r := start(t, nil)
	for i := range 1000 {
		r.deliver(t, "alice", "INBOX", fmt.Sprintf("Subject: about %d\r\nX-Odd: number%dx\r\nDKIM-Signature: b=zebra\r\n\r\nsome words, item%dy", i%10, i/100, i+1))
	}
	c := r.selected(t, "alice")
	c.ok(`STORE 5,400:500 +FLAGS.SILENT (\Flagged)`)
	const sure = 7 // so many of the keys need no message
	keys := []string{
		"TEXT item77y", "BODY TEM77", "BODY about", "TEXT about", "TEXT nosuchword", "OR TEXT item77y BODY item78y", "FLAGGED BODY item4",
		`TEXT "some words"`, "SUBJECT 7", "HEADER X-Odd number7x", "HEADER Subject number7x",
		"HEADER DKIM-Signature zebra", "TEXT zebra", "NOT TEXT item77y", "OR TEXT item77y SUBJECT 3", "NOT (FLAGGED BODY item4)",
		`TEXT "," 3:9`, `BODY ""`, "50:100 TEXT item7", "NOT (OR BODY item7 BODY item8)",
	}
	before := make([][]string, len(keys))
	for i, k := range keys {
		before[i] = c.ok("SEARCH %s", k)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.Service.RunIndexer(ctx)
	}()
	defer func() {
		cancel()
		<-done
	}()
	for tick := time.Tick(10 * time.Millisecond); ; <-tick {
		files, _ := r.Disk.ReadDir("/1.text") // not there yet
		if len(files) > 1 && strings.HasSuffix(files[len(files)-1].Name(), ".index") {
			break
		}
		if t.Context().Err() != nil {
			t.Fatal("no index")
		}
	}

	same := func(keys []string, before [][]string) {
		t.Helper()
		for i, k := range keys {
			if got := c.ok("SEARCH %s", k); !slices.Equal(got, before[i]) {
				t.Errorf("%s: %.200q with an index, %.200q without", k, got, before[i])
			}
		}
	}
	same(keys, before)

	state, err := r.Local(1)
	if err != nil {
		t.Fatal(err)
	}
	box, err := state.Mailbox(r.users.accounts["alice"].ID, "INBOX")
	if err != nil {
		t.Fatal(err)
	}
	q := storage.Query{Mailbox: box.ID, UIDs: []storage.UIDRange{{First: 77, Last: 77}}, Extents: true}
	if err := state.Messages(ctx, q, func(m *storage.Message) error { r.Damage(m.Extents[0]); return nil }); err != nil {
		t.Fatal(err)
	}
	same(keys[:sure], before)
	c.want("NO", `SEARCH TEXT "some words"`) // which reads them all

	// The batch loop consults the index itself, so it never reads the corrupt message.
	view, err := r.account("alice").Open(ctx, "INBOX")
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	s := &session{server: r.server, ctx: ctx, selection: selection{open: true, view: view}}
	m, err := s.compile(&searchKey{op: opText, text: "item900y"})
	if err != nil {
		t.Fatal(err)
	}
	running := &runningSearch{Slot: r.server.cfg.Searches.Slot(ctx, 1)}
	if found, err := s.matchAll(running, m, search.NewMatcher(m, view), view.Span(1, view.Len())); err != nil || !slices.Equal(found, ranges(900, 900)) {
		t.Errorf("found %v, %v", found, err)
	}
}
