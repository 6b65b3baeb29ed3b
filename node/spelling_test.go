package node

import (
	"errors"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// One name with a precomposed letter, and with a combining accent as macOS file names have it.
const (
	zoeComposed   = "zo\u00eb"
	zoeDecomposed = "zoe\u0308"
)

func TestListsFindTheSpellingThatWasAdded(t *testing.T) {
	t.Parallel()
	n := runWithDomain(t)
	const account, alias, removed = "@example.org", ".team@example.org", ".old@example.org"
	for _, ending := range []string{account, removed} {
		call(t, n, ops.UserAdd, admin.UserRequest{Address: zoeDecomposed + ending, Hash: new(cheapPassword)})
	}
	call(t, n, ops.AliasAdd, admin.Alias{Address: zoeDecomposed + alias, Targets: []string{zoeDecomposed + account}})
	call(t, n, ops.UserRemove, admin.Name{Name: zoeDecomposed + removed})
	api := newConsoleUser(t, n)
	token := call(t, n, ops.TokenCreate, admin.TokenRequest{Name: "script", Role: admin.DomainAdmin, Domains: []string{"example.org"}})
	api.header.Set("Authorization", "Bearer "+token.Secret)

	for _, prefix := range []string{zoeComposed, zoeDecomposed, "ZOE\u0308@example.org"} {
		got := slices.Concat(api.apiRows("/accounts", prefix), api.apiRows("/aliases", prefix))
		for _, a := range call(t, n, ops.UserList, admin.Page{Prefix: prefix}) {
			got = append(got, a.Address)
		}
		for _, a := range call(t, n, ops.AliasList, admin.Page{Prefix: prefix}) {
			got = append(got, a.Address)
		}
		for _, a := range call(t, n, ops.UserRemoved, admin.RemovedPage{Prefix: prefix}) {
			got = append(got, a.Address)
		}
		var want []string
		for _, ending := range []string{account, alias, account, alias, removed} {
			want = append(want, zoeComposed+ending)
		}
		if !slices.Equal(got, want) {
			t.Errorf("prefix %s: got %+q, want %+q", url.QueryEscape(prefix), got, want)
		}
	}
}

func runWithDomain(t *testing.T) *Node {
	t.Helper()
	cfg := config(t.TempDir())
	cfg.Listen.Console = []string{"127.0.0.1:0"}
	n := run(t, cfg)
	call(t, n, ops.DomainAdd, admin.Name{Name: "example.org"})
	return n
}

func TestPurgeAcceptsTheSpellingThatWasAdded(t *testing.T) {
	t.Parallel()
	n := runWithDomain(t)
	zoe := admin.Name{Name: zoeDecomposed + "@example.org"}
	for _, removeFirst := range []bool{false, true, false} {
		call(t, n, ops.UserAdd, admin.UserRequest{Address: zoe.Name, Hash: new(cheapPassword)})
		if removeFirst {
			call(t, n, ops.UserRemove, zoe)
		}
		call(t, n, ops.UserPurge, zoe)
		if _, err := try(t, n, ops.UserShow, zoe); !errors.Is(err, covey.NotFound) {
			t.Fatalf("after the purge: got %v, want NotFound", err)
		}
	}
}

func TestRepeatedPurgeSparesTheOtherSpelling(t *testing.T) {
	t.Parallel()
	n := runWithDomain(t)
	add := directory.AddAccounts{Time: time.Now().Add(-time.Hour)} // as an earlier version did
	for _, local := range []string{zoeComposed, zoeDecomposed} {
		add.Accounts = append(add.Accounts, directory.NewAccount{Address: covey.Address{Local: local, Domain: "example.org"}})
	}
	if _, err := n.engine.host.Propose(t.Context(), covey.DirectoryShard, directory.Encode(add)); err != nil {
		t.Fatal(err)
	}
	duplicate := admin.Name{Name: zoeDecomposed + "@example.org"}
	call(t, n, ops.UserPurge, duplicate)
	if _, err := try(t, n, ops.UserPurge, duplicate); !errors.Is(err, covey.Invalid) {
		t.Errorf("second purge: got %v, want Invalid", err)
	}
	call(t, n, ops.UserShow, admin.Name{Name: zoeComposed + "@example.org"})
}
