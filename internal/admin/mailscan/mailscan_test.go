package mailscan

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
)

func matches(refs ...string) []admin.MailMatch {
	var list []admin.MailMatch
	for _, ref := range refs {
		list = append(list, admin.MailMatch{Ref: ref})
	}
	return list
}

// serve returns the pages in turn, and fails beyond the last. A page's cursor is its index.
func serve(pages ...admin.MailMatches) func(admin.MailSearchRequest) (admin.MailMatches, error) {
	return func(req admin.MailSearchRequest) (admin.MailMatches, error) {
		i, _ := strconv.Atoi(req.After)
		if i >= len(pages) {
			return admin.MailMatches{}, covey.Unavailable
		}
		return pages[i], nil
	}
}

func TestSearchMergesPages(t *testing.T) {
	got, err := Search(serve(
		admin.MailMatches{Matches: matches("a"), Accounts: 2, Problems: []string{"shard 1"}, Next: "1"},
		admin.MailMatches{Accounts: 3, Skipped: 1, Problems: []string{"shard 1", "shard 2"}, Next: "2"},
		admin.MailMatches{Matches: matches("b"), Accounts: 4, Skipped: 1},
	), admin.MailQuery{}, 10)
	want := admin.MailMatches{Matches: matches("a", "b"), Accounts: 9, Skipped: 2, Problems: []string{"shard 1", "shard 2"}}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("error %v, (-want +got):\n%s", err, diff)
	}
}

func TestSearchIsIncompleteOnlyBeyondItsLimit(t *testing.T) {
	call := serve(admin.MailMatches{Matches: matches("a", "b"), Next: "1"}, admin.MailMatches{Matches: matches("c")})
	for limit, problems := range map[int]int{1: 1, 2: 1, 3: 0} {
		got, err := Search(call, admin.MailQuery{}, limit)
		if err != nil || len(got.Matches) != limit || len(got.Problems) != problems {
			t.Errorf("with a limit of %d: %+v, %v", limit, got, err)
		}
	}
}

func TestSearchKeepsPagesBeforeAFailure(t *testing.T) {
	if _, err := Search(serve(), admin.MailQuery{}, 10); !errors.Is(err, covey.Unavailable) {
		t.Errorf("a failed first page returned %v", err)
	}
	got, err := Search(serve(admin.MailMatches{Matches: matches("a"), Next: "1"}), admin.MailQuery{}, 10)
	if err != nil || len(got.Matches) != 1 || len(got.Problems) != 1 {
		t.Errorf("a failed second page returned %+v, %v", got, err)
	}
}

func TestProblemsAreLimited(t *testing.T) {
	var page admin.MailMatches
	for i := range 3 * maxTexts {
		page.Problems = append(page.Problems, fmt.Sprint("account ", i))
	}
	got, _ := Search(serve(page), admin.MailQuery{}, 10)
	if len(got.Problems) != maxTexts+1 || !strings.Contains(got.Problems[maxTexts], "more") {
		t.Errorf("got %q", got.Problems)
	}
}

func TestGroups(t *testing.T) {
	got := Groups([]admin.MailMatch{
		{Account: "ann", From: "x", Subject: "pay", MessageID: "1", Read: true},
		{Account: "ann", From: "boss", Subject: "pay", MessageID: "1"},
		{Account: "bob", From: "x", Subject: "pay", MessageID: "2"},
		{Account: "bob", From: "x", Subject: "win", MessageID: "1"},
		{Account: "ann", From: "x", Subject: "pay", MessageID: "3", Read: true},
	})
	want := []Group{
		{From: "x", Subject: "pay", Copies: 3, Accounts: 2, Read: 2},
		{From: "boss", Subject: "pay", Copies: 1, Accounts: 1},
		{From: "x", Subject: "win", Copies: 1, Accounts: 1},
	}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(Group{}, "Matches")); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	for _, g := range got {
		if len(g.Matches) != g.Copies {
			t.Errorf("%+v has the wrong matches", g)
		}
	}
}

// A remover records its requests, and fails from the batch failAt on, counted from 1.
type remover struct {
	requests []admin.MailRemoveRequest
	failAt   int
	err      error
}

func (r *remover) remove(req admin.MailRemoveRequest) (admin.MailRemoval, error) {
	r.requests = append(r.requests, req)
	if len(r.requests) == r.failAt {
		return admin.MailRemoval{}, r.err
	}
	until := time.Unix(int64(len(r.requests)), 0)
	return admin.MailRemoval{ID: req.ID, Removed: len(req.Refs), Until: until, Notes: []string{"queued"}}, nil
}

func TestRemoveSendsEveryMatchUnderOneID(t *testing.T) {
	pagesize.Set(t, 2)
	var r remover
	refs := []string{"a", "b", "c", "d", "e"}
	got, err := Remove(r.remove, admin.MailRemoveRequest{}, matches(refs...))
	want := admin.MailRemoval{ID: r.requests[0].ID, Removed: 5, Until: time.Unix(1, 0), Notes: []string{"queued"}}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("error %v, (-want +got):\n%s", err, diff)
	}
	var sent []string
	for _, req := range r.requests {
		if req.ID == "" || req.ID != got.ID || len(req.Refs) > 2 {
			t.Errorf("request %+v of removal %q", req, got.ID)
		}
		sent = append(sent, req.Refs...)
	}
	if !slices.Equal(sent, refs) {
		t.Errorf("sent %q, want %q", sent, refs)
	}
}

func TestRemoveKeepsItsIDAfterAFailure(t *testing.T) {
	pagesize.Set(t, 2)
	for name, r := range map[string]*remover{
		"a later batch":      {failAt: 2, err: covey.Denied},
		"an unknown outcome": {failAt: 1, err: covey.Unknown},
		"a lost connection":  {failAt: 1, err: errors.New("EOF")},
	} {
		got, err := Remove(r.remove, admin.MailRemoveRequest{}, matches("a", "b", "c", "d", "e"))
		if err != nil || got.ID == "" || got.ID != r.requests[0].ID || got.Removed != 2*(r.failAt-1) || len(got.Problems) != 1 {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
}

func TestRemoveWithoutAnID(t *testing.T) {
	for name, tt := range map[string]struct {
		remover   remover
		permanent bool
		refs      []string
	}{
		"rejected":   {remover: remover{failAt: 1, err: covey.Invalid}, refs: []string{"a"}},
		"permanent":  {permanent: true, refs: []string{"a"}},
		"no matches": {},
	} {
		got, err := Remove(tt.remover.remove, admin.MailRemoveRequest{Permanent: tt.permanent}, matches(tt.refs...))
		if got.ID != "" || !errors.Is(err, tt.remover.err) || len(tt.remover.requests) != len(tt.refs) {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
}

func TestUndo(t *testing.T) {
	for pages, want := range []admin.MailRestored{
		{},
		{Restored: 2, Problems: []string{"shard 1", "the undo stopped early: unavailable"}},
		{Restored: 5, Problems: []string{"shard 1"}},
	} {
		rest := []admin.MailRestored{{Restored: 2, Problems: []string{"shard 1"}, Next: "1"}, {Restored: 3}}[:pages]
		got, err := Undo(func(req admin.MailUndoRequest) (admin.MailRestored, error) {
			i, _ := strconv.Atoi(req.After)
			if i >= len(rest) || req.ID != "7" {
				return admin.MailRestored{}, covey.Unavailable
			}
			return rest[i], nil
		}, "7")
		if diff := cmp.Diff(want, got); (err != nil) != (pages == 0) || diff != "" {
			t.Errorf("with %d pages: error %v, (-want +got):\n%s", pages, err, diff)
		}
	}
}
