package webmail

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

func TestTrunkLine(t *testing.T) {
	who := subscriber{client{netip.MustParseAddr("2001:db8::7"), true}, newToken(42)}
	for _, l := range []relayLine{
		{kind: eventChanged, id: 1}, {kind: relayEnd, id: 1<<64 - 1}, {relayBegin, 7, who}, {relayBegin, 8, subscriber{token: who.token}},
	} {
		text, ended := strings.CutSuffix(l.String(), "\n")
		if got, err := parseRelayLine(text); got != l || err != nil || !ended || len(text) >= maxRelayLine {
			t.Errorf("%q came back as %+v, error %v", text, got, err)
		}
	}
	for _, bad := range []string{"", "n", "x1", "n-1", "n1 2", "+1", "+1 1 - x", "+1 1 y " + who.token.String()} {
		if got, err := parseRelayLine(bad); covey.KindOf(orNil(err)) != covey.Invalid {
			t.Errorf("%q: %+v, error %v", bad, got, err)
		}
	}
}

func FuzzTrunkLine(f *testing.F) {
	f.Add("n7")
	f.Add(strings.TrimSpace(relayLine{relayBegin, 7, subscriber{token: newToken(42)}}.String()))
	f.Fuzz(func(t *testing.T, s string) {
		l, err := parseRelayLine(s)
		if err != nil {
			return
		}
		if again, err := parseRelayLine(strings.TrimSuffix(l.String(), "\n")); again != l || err != nil {
			t.Errorf("%+v came back as %+v, error %v", l, again, err)
		}
	})
}

// Streams have a bound for each account, and all are counted down again.
func TestStreamCount(t *testing.T) {
	c := streamLimiter{perAccount: make(map[covey.AccountID]int)}
	for i := range maxAccountStreams + 1 {
		if got := c.acquire(1); got != (i < maxAccountStreams) {
			t.Errorf("stream %d: %v", i+1, got)
		}
	}
	if !c.acquire(2) {
		t.Error("one account keeps another out")
	}
	c.release(1)
	if !c.acquire(1) {
		t.Error("a stream that has ended still counts")
	}
	c.release(2)
	if len(c.perAccount) != 1 || c.total != maxAccountStreams {
		t.Errorf("%+v", &c)
	}
}

// An event that a slow page has not taken yet makes no room for a less important one.
func TestTrunkKeepsNews(t *testing.T) {
	sub := &relayStream{events: make(chan event, 1)}
	tr := &relay{subs: map[uint64]*relayStream{1: sub}}
	for _, e := range []event{eventHeartbeat, eventChanged, eventHeartbeat, eventChanged} {
		tr.dispatch(relayLine{kind: e, id: 1})
	}
	if e := <-sub.events; e != eventChanged || len(sub.events) > 0 {
		t.Errorf("event %c, and %d more", e, len(sub.events))
	}
	tr.dispatch(relayLine{kind: eventSessionEnded, id: 1})
	if _, more := <-sub.events; more || sub.err != errSessionEnded {
		t.Errorf("after the end: %v, error %v", more, sub.err)
	}
}

func TestFoldersInOrder(t *testing.T) {
	var all []string
	for _, f := range sidebarFolders(boxesNamed("Archive", "Archive/2024", "Drafts", "INBOX", "INBOX/x", "Trash", "Trash/a", "B", "B/d", "a", "a b", "a/c", "b", "c", "Ärzte"), "a") {
		all = append(all, f.Name)
	}
	if got := strings.Join(all, ","); got != "INBOX,INBOX/x,Drafts,Archive,Archive/2024,Trash,Trash/a,a,a/c,a b,Ärzte,B,B/d,b,c" {
		t.Errorf("%s", got)
	}
}

// Of very many folders, a page shows those that one can open, with what is below the open one.
func TestFoldersAreFolded(t *testing.T) {
	names := []string{"INBOX", "Lists", "Lists/go", "Lists/go/2025", "Work", "Work/new", "Work/old"}
	for i := range maxSidebarFolders {
		names = append(names, fmt.Sprintf("Work/old/%d", i))
	}
	all := boxesNamed(names...)
	all[1].NoSelect = true
	all[5].Unseen = 1
	for here, want := range map[string]string{
		"":              "INBOX, Lists, Lists/go, Work, Work/new",
		"Lists/go":      "INBOX, Lists, Lists/go, Lists/go/2025, Work, Work/new",
		"Lists/go/2025": "INBOX, Lists, Lists/go, Lists/go/2025, Work, Work/new",
		"Work":          "INBOX, Lists, Lists/go, Work, Work/new, Work/old",
	} {
		var shown []string
		for _, f := range (pageData{Folders: sidebarFolders(all, here)}).Beside() {
			shown = append(shown, f.Name)
		}
		if got := strings.Join(shown, ", "); got != want {
			t.Errorf("with %q open: %s, want %s", here, got, want)
		}
	}
	if few := sidebarFolders(all[:maxSidebarFolders], ""); len(pageData{Folders: few}.Beside()) != len(few) {
		t.Error("a few folders are folded")
	}
}

func boxesNamed(names ...string) (all []mailbox.Folder) {
	for _, name := range names {
		all = append(all, mailbox.Folder{Mailbox: storage.Mailbox{Name: name}, Exists: true})
	}
	return all
}
