package directory_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
)

func TestAuthenticators(t *testing.T) {
	s, ctx := directorytest.New(t), t.Context()
	alice := directorytest.Add(t, s, "alice@example.org", cheap)
	set := func(name, was, value string) error {
		return s.SetAuthenticator(ctx, directory.SetAuthenticator{
			Account: alice.ID, Authenticator: directory.Authenticator{Kind: directory.AppPassword, Name: name, Value: []byte(value)}, Was: []byte(was),
		})
	}
	checkSteps(t, []step{
		{"make", set("b", "", "1"), nil, ""},
		{"make again", set("b", "", "2"), covey.Conflict, "changed concurrently"},
		{"change", set("b", "1", "2"), nil, ""},
		{"change what was changed", set("b", "1", "3"), covey.Conflict, "changed concurrently"},
		{"another", set("a", "", "1"), nil, ""},
		{"remove what is not there", set("c", "1", ""), covey.Conflict, ""},
		{"two lines", set("a\nb", "", "1"), covey.Invalid, "printable"},
		{"long name", set(strings.Repeat("x", 65), "", "1"), covey.Invalid, "64 bytes"},
		{"long value", set("c", "", strings.Repeat("x", 1025)), covey.Invalid, "1025 bytes"},
		{"no kind", s.SetAuthenticator(ctx, directory.SetAuthenticator{Account: alice.ID}), covey.Invalid, "kind 0"},
		{"nobody", s.SetAuthenticator(ctx, directory.SetAuthenticator{Account: 99, Authenticator: directory.Authenticator{Kind: directory.AppPassword}}), covey.NotFound, "ID 99"},
	})
	c, err := s.Credentials(ctx, alice.Address)
	want := []directory.Authenticator{{directory.AppPassword, "a", []byte("1")}, {directory.AppPassword, "b", []byte("2")}}
	if d := cmp.Diff(want, c.Authenticators); d != "" || err != nil {
		t.Errorf("(-want +got), error %v:\n%s", err, d)
	}
	for i := range directory.MaxAuthenticators - 2 {
		if err := set(fmt.Sprint("n", i), "", "x"); err != nil {
			t.Fatal(err)
		}
	}
	checkSteps(t, []step{{"one too many", set("z", "", "1"), covey.Limit, "50 authenticators"}})
}

// Only a change that says so ends log-ins.
func TestAuthenticatorsEndLogons(t *testing.T) {
	s, ctx := directorytest.New(t), t.Context()
	alice := directorytest.Add(t, s, "alice@example.org", cheap)
	var ended []directory.Ending
	s.WatchEndings(func(e directory.Ending) { ended = append(ended, e) })
	c := directory.SetAuthenticator{Account: alice.ID, Authenticator: directory.Authenticator{Kind: directory.SecondFactor, Value: []byte("1")}}
	if err := s.SetAuthenticator(ctx, c); err != nil || len(ended) != 0 {
		t.Errorf("%v, error %v", ended, err)
	}
	c.Value, c.Was, c.End = nil, []byte("1"), true
	if err := s.SetAuthenticator(ctx, c); err != nil || len(ended) != 1 || ended[0].Account != alice.ID {
		t.Errorf("%v, error %v", ended, err)
	}
}

// A program that does not know authenticators would stop at the command.
func TestAuthenticatorsWaitForUpgrades(t *testing.T) {
	state, s := openAt(t, t.TempDir()+"/directory.db")
	defer state.Close()
	older := infoOf(1)
	older.Level = directory.LevelSettings - 1
	err := s.Found(t.Context(), directory.Found{Cluster: covey.ClusterID{1}, Shards: 1, First: &directory.AddNode{ID: 1, Key: keyOf(1), NodeInfo: older}})
	if err != nil {
		t.Fatal(err)
	}
	c := directory.SetAuthenticator{
		Account: directorytest.Add(t, s, "alice@example.org", "").ID, Authenticator: directory.Authenticator{Kind: directory.AppPassword, Name: "a", Value: []byte("1")},
	}
	before := s.Applied()
	if err := s.SetAuthenticator(t.Context(), c); covey.KindOf(err) != covey.Unavailable || s.Applied() != before {
		t.Errorf("%d commands, error %v", s.Applied()-before, err)
	}
	if err := errors.Join(s.UpdateNode(t.Context(), 1, infoOf(1)), s.RaiseLevel(t.Context()), s.SetAuthenticator(t.Context(), c)); err != nil {
		t.Error(err)
	}
}
