package mailremoval

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/mailscan"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

func TestExcludedFolderMustExist(t *testing.T) {
	f, s, accounts := newService(t, mailboxtest.New, "a@a.example", "b@a.example", "c@a.example", "d@b.example", "e@b.example")
	pagesize.Set(t, 2)
	for _, a := range accounts {
		f.addTo(f.Service.Account(a.ID, a.Shard, 0), "INBOX", "bad", time.Now())
	}
	last := f.Service.Account(accounts[4].ID, accounts[4].Shard, 0)
	f.must(last.Create(t.Context(), "Legal/2024", storage.NoUse))
	f.addTo(last, "Legal/2024", "bad", time.Now())
	find := func(q admin.MailQuery) (admin.MailMatches, error) {
		return mailscan.Search(func(r admin.MailSearchRequest) (admin.MailMatches, error) {
			return s.Search(t.Context(), Caller{Operator: true}, r)
		}, q, 100)
	}
	for query, want := range map[string]int{"bad": 6, "bad -in:legal": 5, "bad -in:Trash -in:spam -in:archive": 6} {
		found, err := find(admin.MailQuery{Query: query, All: true})
		if err != nil || len(found.Matches) != want || found.Accounts != len(accounts) || len(found.Problems) > 0 {
			t.Errorf("%s: %+v, error %v; want %d matches", query, found, err, want)
		}
	}
	for _, q := range []admin.MailQuery{
		{Query: "bad -in:Legl", All: true},
		{Query: "bad -in:Legal -in:Legl", All: true},
		{Query: "bad -in:Legal", Domain: "a.example"},
	} {
		found, err := find(q)
		name := q.Query[strings.LastIndexByte(q.Query, ':')+1:]
		if !errors.Is(err, covey.Invalid) || !strings.Contains(err.Error(), `a folder "`+name+`",`) || len(found.Matches) > 0 {
			t.Errorf("%+v: %+v, error %v", q, found, err)
		}
	}
}

func TestArchiveIsSkippedButRestored(t *testing.T) {
	ctx := t.Context()
	f, s, accounts := newService(t, mailboxtest.New, "ann@a.example", "bob@a.example", "journal@a.example")
	pagesize.Set(t, 2)
	for _, a := range accounts {
		f.addTo(f.Service.Account(a.ID, a.Shard, 0), "INBOX", "bad", time.Now())
	}
	operator := Caller{Operator: true}
	q := admin.MailQuery{Query: "bad", All: true}
	before := f.searchAll(s, operator, q).Matches
	removal, err := s.Remove(ctx, operator, admin.MailRemoveRequest{MailQuery: q, Refs: []string{before[2].Ref}})
	f.must(err)

	s.cfg.IsArchive = func(_ context.Context, id covey.AccountID) (bool, error) { return id == accounts[2].ID, nil }
	restored, err := mailscan.Undo(func(r admin.MailUndoRequest) (admin.MailRestored, error) { return s.Undo(ctx, operator, r) }, removal.ID)
	if err != nil || restored.Restored != 1 {
		t.Errorf("undo: %+v, error %v", restored, err)
	}
	if found := f.searchAll(s, operator, q); len(found.Matches) != 2 || found.Accounts != 2 || found.Skipped != 1 {
		t.Errorf("found %+v", found)
	}
	_, err = s.Remove(ctx, operator, admin.MailRemoveRequest{MailQuery: q, Refs: []string{before[2].Ref}})
	if !errors.Is(err, covey.Invalid) || !strings.Contains(err.Error(), "--account") {
		t.Errorf("removing from the archive: error %v", err)
	}
}

func TestMonthsGetANotice(t *testing.T) {
	f, s, _ := newService(t, mailboxtest.New, "ann@a.example")
	for query, want := range map[string]int{"newer_than:30m": 1, "newer_than:30min older_than:1mo": 0} {
		var notices []string
		ctx := notice.With(t.Context(), func(text string) { notices = append(notices, text) })
		_, err := s.Search(ctx, Caller{Operator: true}, admin.MailSearchRequest{MailQuery: admin.MailQuery{Query: query, All: true}})
		f.must(err)
		if len(notices) != want || want == 1 && !strings.Contains(notices[0], "m means months, so the limit is 20") {
			t.Errorf("%s: notices %q", query, notices)
		}
	}
}

func TestEarlierLeaderIsReported(t *testing.T) {
	a := account{}
	a.Shard = 1
	var notices []string
	ctx := notice.With(t.Context(), func(text string) { notices = append(notices, text) })
	replies{1: {MatchesWords: true}, 2: {err: covey.Unavailable}}.noteEarlierLeaders(ctx)
	if len(notices) > 0 {
		t.Errorf("without an earlier leader: %q", notices)
	}
	replies{1: {}}.noteEarlierLeaders(ctx)
	if len(notices) != 1 || !strings.Contains(notices[0], "earlier release") {
		t.Errorf("with an earlier leader: %q", notices)
	}
	rejected := replies{1: {err: covey.Errorf(covey.Invalid, "invalid query")}}
	if r := rejected.of(a); !r.Failed || !strings.Contains(r.Problem, "finish the upgrade") {
		t.Errorf("a query that the leader rejects: %+v", r)
	}
}
