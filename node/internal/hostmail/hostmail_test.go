package hostmail

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/internal/pickup"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type plainUsers struct{ dir *directory.Service }

func (u plainUsers) AddUser(ctx context.Context, r admin.UserRequest) (admin.User, error) {
	addr, err := covey.ParseAddress(r.Address)
	if err != nil || !r.NoPassword {
		return admin.User{}, covey.Invalid
	}
	_, err = u.dir.AddAccount(ctx, addr, "", 0)
	return admin.User{}, err
}

func keyOf(id covey.NodeID) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{byte(id)}, ed25519.SeedSize))
}

func pin(id covey.NodeID) (ed25519.PublicKey, bool) {
	return keyOf(id).Public().(ed25519.PublicKey), true
}

// newService returns the Service of a node. With a drop directory, it warns of a lack of disk space.
func newService(t *testing.T, dir *directory.Service, id covey.NodeID, spool, peerAddr string) (*Service, *peer.Net) {
	links, err := peer.New(peer.Config{
		Node: id, Cluster: covey.ClusterID{1}, Key: keyOf(id), Secrets: []peer.Secret{{1}}, Pin: pin,
		Addr: func(covey.NodeID) (string, bool) { return peerAddr, peerAddr != "" },
	})
	check(t, err)
	t.Cleanup(links.Close)
	cfg := Config{Directory: dir, Users: plainUsers{dir}, Peers: peers.New(peers.Config{Self: id, Links: &cluster.Links{Net: links}, Directory: dir})}
	if spool != "" {
		cfg.Pickup = pickup.New(pickup.Config{Dir: spool, MaxBytes: 1 << 62, Directory: dir, Ready: func() error { return nil }})
	}
	return New(cfg), links
}

func TestEnableRejects(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), directorytest.New(t)
	directorytest.Add(t, dir, "ann@a.test", "secret")
	invited := directorytest.Add(t, dir, "invited@a.test", "")
	results, err := dir.AddInvitations(ctx, []directory.Invitation{{Account: invited.ID, Hash: [32]byte{1}, Expires: time.Now().Add(time.Hour)}})
	check(t, errors.Join(append(results, err)...))
	_, err = dir.Sync(ctx, directory.External{Address: directorytest.Address(t, "ldap@a.test")})
	check(t, err)
	check(t, dir.AddDomain(ctx, "empty.test"))
	s, _ := newService(t, dir, 1, "", "")
	for address, want := range map[string]error{
		"host": covey.Invalid, "PostMaster@a.test": covey.Invalid,
		"host@unknown.test": covey.NotFound, "host@empty.test": covey.NotFound,
		"ann@a.test": covey.Exists, "invited@a.test": covey.Exists, "ldap@a.test": covey.Exists,
	} {
		if _, err := s.Enable(ctx, address); !errors.Is(err, want) || s.cfg.Pickup.Configured() {
			t.Errorf("%s: got %v, want %v and no change", address, err, want)
		}
	}

	file := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(file, nil, 0o600))
	s, _ = newService(t, dir, 1, filepath.Join(file, "drop"), "")
	if _, err := s.Enable(ctx, "host@a.test"); !errors.Is(err, covey.Invalid) {
		t.Errorf("unusable drop directory: got %v", err)
	}

	old, _ := directorytest.AtLevel(t, feature.LevelRoutes-1)
	directorytest.Add(t, old, "host@a.test", "")
	s, _ = newService(t, old, 1, "", "")
	if _, err := s.Enable(ctx, "host@a.test"); err == nil {
		t.Error("enabled before the upgrade has finished")
	}
}

func TestEnableAndDisable(t *testing.T) {
	t.Parallel()
	ctx, dir, spool := t.Context(), directorytest.New(t), t.TempDir()
	directorytest.Add(t, dir, "postmaster@a.test", "")
	directorytest.Add(t, dir, "existing@b.test", "")
	remote := []covey.Address{{Local: "admin", Domain: "remote.test"}}
	check(t, dir.EditAlias(ctx, directory.EditAlias{Address: directorytest.Address(t, "postmaster@b.test"), Targets: remote}))
	s, _ := newService(t, dir, 1, spool, "")
	for address, forwards := range map[string]string{
		"host@a.test":     "[postmaster@a.test]",
		"host@b.test":     "[postmaster@b.test existing@b.test]",
		"existing@b.test": "[]",
	} {
		result, err := s.Enable(ctx, address)
		check(t, err)
		c, err := dir.Credentials(ctx, directorytest.Address(t, address))
		check(t, err)
		if got := fmt.Sprint(c.Forwarding().To); got != forwards {
			t.Errorf("%s forwards to %s, want %s", address, got, forwards)
		}
		settings, err := drop.ReadSettings(spool)
		check(t, err)
		if result.Address != address || result.Drop != spool || settings.Address != address {
			t.Errorf("%s: got %+v and %+v", address, result, settings)
		}
		notes := fmt.Sprint(result.Notes)
		if strings.Contains(notes, "bounces stay") != (forwards == "[]") || !strings.Contains(notes, "no room") {
			t.Errorf("%s: got the notes %s", address, notes)
		}
	}
	check(t, s.Disable(ctx, admin.Empty{}))
	if _, err := drop.ReadSettings(spool); !errors.Is(err, drop.ErrDisabled) {
		t.Errorf("got %v, want %v", err, drop.ErrDisabled)
	}
}

func TestStatusHasEachWarningOfAllNodesOnce(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), directorytest.New(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	_, links := newService(t, dir, directorytest.Node, t.TempDir(), "")
	go links.Serve(listener)
	s, _ := newService(t, dir, 2, t.TempDir(), listener.Addr().String())
	account := directorytest.Add(t, dir, "host@a.test", "")
	_, err = s.Enable(ctx, "host@a.test")
	check(t, err)
	check(t, dir.SetAccount(ctx, account.Address, nil, new(true)))

	var status admin.Status
	for range 30 { // status does not wait for a slow node
		s.AddStatus(ctx, &status)
	}
	if len(status.Warnings) != 3 || len(status.Problems) != 3 {
		t.Errorf("got %q and %d warnings, want the account and the disks of both nodes", status.Problems, len(status.Warnings))
	}
}
