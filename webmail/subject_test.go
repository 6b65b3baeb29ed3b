package webmail

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/outbound/report"
	"github.com/covey-mail/covey/storage"
)

var subjectPairs = []struct {
	earlier, later string
	same           bool
}{
	{"Seed swap", "AW: Re[2]: SV: Fwd: Seed swap", true},
	{"[Growers] Seed swap", "RE : [EXTERNAL] Re: [Growers]  seed\tswap (fwd)", true},
	{"Re: Seed swap", "回复：【外部】Seed swap", true},
	{"Seed swap", "***SPAM*** Seed swap [EXT]", true},
	{"Seed swap", "Réponse automatique : Re: Seed swap", true},
	{"Seed swap", "Trả lời: Seed swap", true},
	{"Seed swap", "Re: ", true},
	{"Seed swap 1/2", "Re: Seed swap", true},
	{`The "big" swap`, "Re: The “big” swap", true},
	{"Plan: tulips", "Odp: Plan: tulips", true},
	{strings.Repeat("Seeds and bulbs ", 8), "Re: " + strings.Repeat("Seeds and bulbs ", 4) + "See...", true},
	{"Seed swap", "Re: Seed swap on Friday", false},
	{"Seed swap", "Mowers (was: Seed swap)", false},
	{"Seed swap", "Mowers was: Seed swap", false},
	{"Invoice: March", "Party: March", false},
	{"Minutes 2026-03-02", "Re: Minutes 2026-04-06", false},
	{"", "Seed swap", false},
}

func TestSameTopic(t *testing.T) {
	for _, c := range subjectPairs {
		if got := isSameTopic(c.earlier, c.later); got != c.same {
			t.Errorf("isSameTopic(%q, %q) = %v", c.earlier, c.later, got)
		}
	}
}

func FuzzSameTopic(f *testing.F) {
	for _, c := range subjectPairs {
		f.Add(c.earlier, c.later)
	}
	f.Fuzz(func(t *testing.T, earlier, later string) {
		isSameTopic(earlier, later)
		if !isSameTopic(later, later) {
			t.Errorf("%q differs from itself", later)
		}
	})
}

func TestRowShowsTheCurrentSubject(t *testing.T) {
	s := newSite(t)
	for i, step := range []struct{ header, want string }{
		{"Subject: Seed swap", "Seed swap"},
		{"Subject: AW: [EXTERNAL] Seed swap", "Seed swap"},
		{"Subject: Away until May\nAuto-Submitted: auto-replied", "Seed swap"},
		{"Subject: Mower for sale", "Mower for sale"},
		{"Subject: Re: Mower for sale", "Mower for sale"},
		{"Subject: Automatic reply: Seed swap\nX-Autoreply: yes", "Mower for sale"},
		{"Subject: Re: Seed swap", "Seed swap"},
	} {
		uid := s.keep("INBOX", fmt.Sprintf("From: Ann <ann@example.net>\n%s\nMessage-ID: <%d@x>\nReferences: <0@x>\n\nHello\n", step.header, i))
		if rows := s.inboxRows(); len(rows) != 1 || rows[0].Subject != step.want {
			t.Fatalf("after %q: got %+v, want one row with %q", step.header, rows, step.want)
		}
		s.shows("/message?folder=INBOX&uid="+decimal(uid), ">"+step.want+"</h1>")
	}
}

func TestHeadingsMarkWhereTheSubjectChanges(t *testing.T) {
	s := newSite(t)
	var members []storage.Member
	for _, text := range []string{sentPhotos, coveyReport(t, report.Failed), "Subject: AW: Photos\n\nx\n", "Subject: Frames\n\nx\n", "Subject: Re: Frames\n\nx\n"} {
		uid := s.keep("INBOX", text)
		members = append(members, storage.Member{Located: storage.Located{Mailbox: s.inboxID(), UID: uid}})
	}
	view, err := s.account().Open(t.Context(), "INBOX")
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	folder, err := newFolderView(s.visit(), view)
	if err != nil {
		t.Fatal(err)
	}
	briefs, err := folder.loadBriefs(members)
	if err != nil {
		t.Fatal(err)
	}
	var list []*brief
	for _, m := range members {
		list = append(list, briefs[m.Located])
	}
	headings := conversationSubjects{folder}.headings(folder.subjectOf(list[0], list), list)
	var got []string
	for _, b := range list {
		got = append(got, headings[anchorOf(b.Located)])
	}
	if diff := cmp.Diff([]string{"Photos", "Not delivered: Photos", "", "Frames", ""}, got); diff != "" {
		t.Error(diff)
	}
}
