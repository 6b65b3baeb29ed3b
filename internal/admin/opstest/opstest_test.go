package opstest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

var errNoLeader = covey.Errorf(covey.Unavailable, "no leader")

func TestOnlyUnavailableReadsAreRepeated(t *testing.T) {
	notFound := covey.Errorf(covey.NotFound, "no such user")
	for _, tt := range []struct {
		name         string
		op           string
		first, want  error
		wantAttempts int
	}{
		{"read", admin.UserShow, nil, nil, 1},
		{"unavailable read", admin.UserShow, errNoLeader, nil, 21},
		{"failed read", admin.UserShow, notFound, notFound, 1},
		{"unavailable change", admin.UserAdd, errNoLeader, errNoLeader, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			attempts := 0
			_, err := Call(t.Context(), tt.op, time.Minute, func() (admin.User, error) {
				attempts++
				if attempts <= 20 {
					return admin.User{}, tt.first
				}
				return admin.User{}, nil
			})
			if !errors.Is(err, tt.want) || attempts != tt.wantAttempts {
				t.Errorf("%s: got %v after %d attempts, want %v after %d", tt.name, err, attempts, tt.want, tt.wantAttempts)
			}
		})
	}
}

func TestIncompleteResultsAreRepeated(t *testing.T) {
	silent := []admin.SilentNode{{Node: "b"}}
	usage := func(u admin.DomainUsage) ops.DomainPage {
		return ops.DomainPage{Domains: []admin.Domain{{}, {Usage: &u}}}
	}
	for _, tt := range []struct {
		op                   string
		incomplete, complete any
	}{
		{admin.LoginBlocks, admin.Lockouts{Silent: silent}, admin.Lockouts{}},
		{admin.UserNearlyFull, admin.NearlyFull{Incomplete: true}, admin.NearlyFull{}},
		{admin.QueueList, admin.QueueAnswer{Silent: []covey.ShardID{2}}, admin.QueueAnswer{Incomplete: true}},
		{admin.RuleList, admin.Rules{Incomplete: true}, admin.Rules{}},
		{admin.UserSearch, admin.SearchResult{LoginsIncomplete: true}, admin.SearchResult{}},
		{admin.UserSessions, admin.Sessions{Silent: silent}, admin.Sessions{}},
		{admin.Trace, admin.TraceAnswer{Silent: silent}, admin.TraceAnswer{}},
		{string(ops.DomainSearch), usage(admin.DomainUsage{Incomplete: true}), usage(admin.DomainUsage{})},
	} {
		synctest.Test(t, func(t *testing.T) {
			attempts := 0
			_, err := Call(t.Context(), tt.op, time.Minute, func() (any, error) {
				attempts++
				if attempts == 1 {
					return tt.incomplete, nil
				}
				return tt.complete, nil
			})
			if err != nil || attempts != 2 {
				t.Errorf("%s: got %v after %d attempts, want success after 2", tt.op, err, attempts)
			}
		})
	}
}

func TestWaitEndsWithTheLastProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		_, err := Call(t.Context(), admin.RuleList, time.Minute, func() (admin.Rules, error) {
			return admin.Rules{Incomplete: true}, nil
		})
		if err == nil || !strings.Contains(err.Error(), "incomplete") || time.Since(start).Round(time.Second) != time.Minute {
			t.Errorf("got %v after %v, want an incomplete result after a minute", err, time.Since(start))
		}
	})
}

func TestWaitEndsWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := UntilAvailable(ctx, time.Minute, func() (admin.Done, error) { return admin.Done{}, errNoLeader })
		if !errors.Is(err, errNoLeader) || time.Since(start) != time.Second {
			t.Errorf("got %v after %v, want %v after a second", err, time.Since(start), errNoLeader)
		}
	})
}
