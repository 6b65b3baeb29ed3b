package nodetest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/mailscan"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
)

var recentPhish = admin.MailQuery{Query: "subject:phish newer_than:2d", All: true}

// A mailRemover runs searches, removals and undos to their ends through one node.
type mailRemover struct {
	t *testing.T
	n *Node
}

func (m mailRemover) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// send delivers messages, and waits until none is queued.
func (m mailRemover) send(users []string, subjects ...string) {
	m.t.Helper()
	for _, subject := range subjects {
		for _, user := range users {
			m.must(m.n.Send(user, subject))
		}
	}
	WaitFor(m.t, "the delivery queue is empty", func() bool { return queued(m.t, m.n).Total == 0 })
}

func (m mailRemover) search(q admin.MailQuery) admin.MailMatches {
	m.t.Helper()
	found, err := mailscan.Search(func(r admin.MailSearchRequest) (admin.MailMatches, error) {
		page, err := Run(m.t.Context(), m.n, ops.MailSearch, r)
		if len(page.Matches) > pagesize.Of(admin.MaxMailRefs) {
			m.t.Errorf("a page has %d matches", len(page.Matches))
		}
		return page, err
	}, q, 1000)
	m.must(err)
	return found
}

func (m mailRemover) remove(found admin.MailMatches) admin.MailRemoval {
	m.t.Helper()
	removal, err := mailscan.Remove(func(r admin.MailRemoveRequest) (admin.MailRemoval, error) {
		return Run(m.t.Context(), m.n, ops.MailRemove, r)
	}, admin.MailRemoveRequest{MailQuery: recentPhish}, found.Matches)
	m.must(err)
	return removal
}

func (m mailRemover) undo(id string, want int) {
	m.t.Helper()
	got, err := mailscan.Undo(func(r admin.MailUndoRequest) (admin.MailRestored, error) {
		return Run(m.t.Context(), m.n, ops.MailUndo, r)
	}, id)
	if err != nil || got.Restored != want || got.Problems != nil {
		m.t.Errorf("undo: %+v, error %v; want %d restored", got, err, want)
	}
}

func TestMailSearchPagesThroughEveryAccount(t *testing.T) {
	pagesize.Set(t, 3)
	m := mailRemover{t, Started(t, 1, Options{}).Nodes()[0]}
	users := Users()
	m.send(users, "phish", "good")
	m.send(users[1:2], "phish1", "phish2", "phish3", "phish4", "phish5")
	runIMAP(t, m.n, users[1], "SELECT INBOX", "MOVE 4 Junk", `STORE 3:4 +FLAGS (\Deleted)`, "EXPUNGE")
	MustRun(t, m.n, ops.UserSet, admin.UserRequest{Address: users[2], Disabled: new(true)})
	MustRun(t, m.n, ops.UserRemove, admin.Name{Name: users[3]})
	MustRun(t, m.n, ops.DomainAdd, admin.Name{Name: "example.com"})
	MustRun(t, m.n, ops.UserAdd, admin.UserRequest{Address: "ann@example.com", Hash: new(saltedHash("secret"))})
	m.send([]string{"ann@example.com"}, "phish")

	for _, c := range []struct {
		scope             admin.MailQuery
		accounts, matches int
	}{
		{admin.MailQuery{All: true}, 9, 14},
		{admin.MailQuery{Domain: "Example.ORG"}, 8, 13},
		{admin.MailQuery{Domain: "example.com"}, 1, 1},
		{admin.MailQuery{Account: users[1]}, 1, 6},
		{admin.MailQuery{Account: users[3]}, 1, 1},
	} {
		c.scope.Query = recentPhish.Query
		found := m.search(c.scope)
		refs := make(map[string]bool)
		for _, match := range found.Matches {
			refs[match.Ref] = true
		}
		if found.Accounts != c.accounts || len(found.Matches) != c.matches || len(refs) != c.matches || found.Problems != nil {
			t.Errorf("%+v: %+v", c, found)
		}
	}

	found := m.search(recentPhish)
	ref := found.Matches[len(found.Matches)-1].Ref // of ann, the newest account
	for name, c := range map[string]struct {
		r    admin.MailRemoveRequest
		want covey.Kind
	}{
		"other domain":   {admin.MailRemoveRequest{MailQuery: admin.MailQuery{Query: "phish", Domain: "example.org"}, Refs: []string{ref}}, covey.Denied},
		"other account":  {admin.MailRemoveRequest{MailQuery: admin.MailQuery{Query: "phish", Account: users[0]}, Refs: []string{ref}}, covey.Denied},
		"unknown domain": {admin.MailRemoveRequest{MailQuery: admin.MailQuery{Query: "phish", Domain: "example.net"}, Refs: []string{ref}}, covey.NotFound},
		"no scope":       {admin.MailRemoveRequest{MailQuery: admin.MailQuery{Query: "phish"}, Refs: []string{ref}}, covey.Invalid},
		"empty query":    {admin.MailRemoveRequest{MailQuery: admin.MailQuery{All: true}, Refs: []string{ref}}, covey.Invalid},
		"no refs":        {admin.MailRemoveRequest{MailQuery: recentPhish}, covey.Invalid},
		"bad ref":        {admin.MailRemoveRequest{MailQuery: recentPhish, Refs: []string{ref, ref + "x"}}, covey.Invalid},
		"bad ID":         {admin.MailRemoveRequest{MailQuery: recentPhish, Refs: []string{ref}, ID: "12"}, covey.Invalid},
	} {
		if _, err := Run(t.Context(), m.n, ops.MailRemove, c.r); !errors.Is(err, c.want) {
			t.Errorf("%s: error %v, want %v", name, err, c.want)
		}
	}

	removal := m.remove(found)
	if removal.Removed != 14 || removal.Problems != nil || removal.Notes != nil || m.search(recentPhish).Accounts != 9 {
		t.Errorf("removal: %+v", removal)
	}
	if left := m.search(recentPhish).Matches; len(left) > 0 {
		t.Errorf("left: %+v", left)
	}
	m.undo(strings.ToUpper(removal.ID), 14)
	m.undo(removal.ID, 0)
	describe := func(found admin.MailMatches) (list []string) {
		for _, match := range found.Matches {
			list = append(list, fmt.Sprint(match.Account, match.Folder, match.Subject, match.Date, match.Read, match.Deleted))
		}
		slices.Sort(list)
		return list
	}
	if d := cmp.Diff(describe(found), describe(m.search(recentPhish))); d != "" {
		t.Errorf("matches (-before +after):\n%s", d)
	}
}

func TestMailRemovalWithLateMessageMoveAndElection(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{})
	users := Users()
	leader, others := leaderOf(t, c, users[0])
	m := mailRemover{t, others[0]}
	move := func(user string) { moveUser(m.n, user, m.n.Shard(user)%4+1) }
	m.send(users, "phish", "good")
	found := m.search(recentPhish)
	m.send(users[:1], "phish-late")
	move(users[1])

	leader.Kill()
	c.Settle()
	removal := m.remove(found)
	if removal.Removed != len(users)-1 || len(removal.Problems) != 1 || !strings.HasPrefix(removal.Problems[0], users[1]+": a message has been moved") {
		t.Fatalf("removal: %+v", removal)
	}
	leader.Start()
	c.Settle()
	wantInbox(t, m.n, users[0], "good", "phish-late")
	wantInbox(t, m.n, users[1], "phish", "good")

	move(users[2])
	m.undo(removal.ID, len(users)-1)
	wantInbox(t, m.n, users[2], "good", "phish")
}

func TestMailRemovalWithShardDown(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Replicas: 1})
	c.Settle()
	users := Users()
	down, others := leaderOf(t, c, users[0])
	m := mailRemover{t, others[0]}
	m.send(users, "phish", "good")
	all := m.search(recentPhish)

	down.Kill()
	var found admin.MailMatches
	c.WaitFor("the directory has a leader", func() bool {
		var err error
		found, err = Run(t.Context(), m.n, ops.MailSearch, admin.MailSearchRequest{MailQuery: recentPhish})
		return err == nil
	})
	if len(found.Problems) == 0 || len(found.Matches) == 0 || len(found.Matches) == len(users) || found.Accounts != len(found.Matches) {
		t.Fatalf("search: %+v", found)
	}
	first := m.remove(all)
	if first.Removed != len(found.Matches) || len(first.Problems) == 0 || len(first.Notes) != 1 {
		t.Fatalf("removal: %+v", first)
	}

	down.Start()
	c.Settle()
	if second := m.remove(m.search(recentPhish)); first.Removed+second.Removed != len(users) || second.Problems != nil {
		t.Errorf("second removal: %+v", second)
	}
	for _, user := range users {
		wantInbox(t, m.n, user, "good")
	}
}
