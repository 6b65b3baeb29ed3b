package directory

import (
	"errors"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
)

func shareSamples() []Command {
	return []Command{SetShare{Share{300, 2, Rights{ReadOnly: true}}}, RemoveShare{300, 2}, LoadShares{[]Share{{1, 2, Rights{SendAs: true}}}}}
}

// withShares returns a directory in which support (1) is shared with alice (2), who may send as it,
// and alice's mailbox is shared with bob (3) in the same way.
func withShares(t *testing.T) local {
	l := newLocal(t, 1, Level)
	l.must(AddDomain{"a.example", testTime}, addAccount("support"), addAccount("alice"), addAccount("bob"),
		SetShare{Share{1, 2, Rights{SendAs: true}}}, SetShare{Share{2, 3, Rights{SendAs: true}}})
	return l
}

func TestSharesFollowTheirAccounts(t *testing.T) {
	l := withShares(t)
	want := l.Shares()
	l.must(RenameAccount{at("alice"), at("ann")}, SyncAccount{NewAccount: NewAccount{Address: at("sql")}, Time: testTime},
		SetShare{Share{Owner: 4, Delegate: 1}}, SetShare{Share{Owner: 3, Delegate: 4}}, Withdraw{at("sql")})
	if diff := cmp.Diff(want, l.Shares()); diff != "" || len(want) != 2 {
		t.Errorf("after a rename and a withdrawal (-want +got):\n%s", diff)
	}
	l.must(RetainAccount{at("ann"), testTime}, ReviveAccount{Account: 2})
	if len(l.Shares())+len(l.SharesOf(1))+len(l.SharedWith(3)) != 0 {
		t.Errorf("a revived account has shares: %v", l.Shares())
	}
}

func TestSetShareRejects(t *testing.T) {
	l, ctx := withShares(t), t.Context()
	var many AddAccounts
	for i := range MaxDelegates {
		many.Accounts = append(many.Accounts, NewAccount{Address: at(fmt.Sprint("user", i))})
	}
	l.must(many)
	for id := range covey.AccountID(MaxDelegates - 1) {
		l.must(SetShare{Share{Owner: 1, Delegate: 4 + id}}, SetShare{Share{Owner: 4 + id, Delegate: 3}})
	}
	for share, want := range map[Share]error{
		{Owner: 2, Delegate: 2}:                covey.Invalid,
		{Owner: 2, Delegate: 999}:              covey.NotFound,
		{Owner: 999, Delegate: 2}:              covey.NotFound,
		{Owner: 1, Delegate: 3 + MaxDelegates}: covey.Limit,
		{Owner: 3 + MaxDelegates, Delegate: 3}: covey.Limit,
		{Owner: 1, Delegate: 2}:                nil, // a change is possible at the limit
	} {
		if err := l.SetShare(ctx, share); !errors.Is(err, want) {
			t.Errorf("%+v: %v, want %v", share, err, want)
		}
	}
	if err := l.RemoveShare(ctx, 2, 1); !errors.Is(err, covey.NotFound) {
		t.Errorf("removing a missing share: %v", err)
	}
}

func TestSharesNeedTheClusterLevel(t *testing.T) {
	l, ctx := newLocal(t, 1, LevelTeam-1), t.Context()
	for i, err := range []error{l.SetShare(ctx, Share{Owner: 1, Delegate: 2}), l.RemoveShare(ctx, 1, 2), l.Load(ctx, &Dump{Shares: []Share{{Owner: 1, Delegate: 2}}})} {
		if !errors.Is(err, feature.Sharing.Err()) {
			t.Errorf("change %d: %v", i, err)
		}
	}
}

func TestSharesSurviveARestart(t *testing.T) {
	l := withShares(t)
	if _, err := l.state.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	want := l.Shares()
	l.state.shares = nil
	if err := l.state.reload(); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, l.Shares()); diff != "" || len(l.SharedWith(2)) != 1 {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestMaySendAs(t *testing.T) {
	l := withShares(t)
	l.must(setAlias("help", "support"))
	check := func(when string, id covey.AccountID, from string, want bool) {
		t.Helper()
		if got, err := l.MaySendAs(t.Context(), id, at(from)); got != want || err != nil {
			t.Errorf("%s: account %d as %s: %v, %v", when, id, from, got, err)
		}
	}
	check("owner", 1, "support", true)
	check("delegate", 2, "support", true)
	check("alias of the mailbox", 2, "help", true)
	check("delegate of the delegate", 3, "support", false)
	check("reversed", 1, "alice", false)
	check("unknown address", 2, "nobody", false)
	l.must(SetAccount{Address: at("support"), Disabled: ptr(true)})
	check("disabled owner", 2, "support", false)
	l.must(SetAccount{Address: at("support"), Disabled: ptr(false)}, SetShare{Share{Owner: 1, Delegate: 2}})
	check("without the right", 2, "support", false)
}
