package control

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
)

func TestScopeDeniesIfDomainAliasIsUnreadable(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	state, err := directory.OpenState(directory.Config{Path: filepath.Join(t.TempDir(), "directory.db")})
	check(err)
	dir, err := directory.New(directory.ServiceConfig{State: state, Proposer: directorytest.Direct(state)})
	check(err)
	info := directory.NodeInfo{Peer: "127.0.0.1:7947", Gossip: "127.0.0.1:7946", Version: "test", Level: directory.Level}
	check(dir.Found(t.Context(), directory.Found{Cluster: covey.ClusterID{1}, Shards: 1, First: &directory.AddNode{ID: 1, Key: make([]byte, 32), NodeInfo: info}}))
	check(dir.AddDomain(t.Context(), "own.test"))
	check(dir.AddDomain(t.Context(), "other.test"))
	check(dir.EditAlias(t.Context(), directory.EditAlias{Edit: directory.CreateAlias, Address: covey.Address{Domain: "own.test"}, Targets: []covey.Address{{Domain: "other.test"}}}))
	check(state.Close())

	d := &scope{&Server{cfg: Config{Directory: dir}}, []string{"own.test"}}
	if !d.foreign("ann@own.test") {
		t.Error("an address that leads to another domain is in the scope")
	}
	if err := d.staysUnderPlan("@own.test"); !errors.Is(err, covey.Unavailable) {
		t.Errorf("changing the domain alias: %v", err)
	}
}
