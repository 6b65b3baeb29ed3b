package node

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// A rotation replaces the secret in use and in the file; the node starts with it.
func TestRotateAlone(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	n := run(t, cfg)
	before := call(t, n, ops.SecretList, admin.Empty{})
	after := call(t, n, ops.SecretRotate, admin.Empty{})
	if len(before) != 1 || len(before[0].Secrets) != 1 || len(after.Secrets) != 1 || before[0].Secrets[0] == after.Secrets[0] {
		t.Errorf("secrets %+v, then %+v", before, after)
	}
	if got := call(t, n, ops.SecretList, admin.Empty{}); !slices.Equal(got[0].Secrets, after.Secrets) {
		t.Errorf("in use are %v, want %v", got[0].Secrets, after.Secrets)
	}
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	n = run(t, cfg)
	if got := call(t, n, ops.SecretList, admin.Empty{}); !slices.Equal(got[0].Secrets, after.Secrets) {
		t.Errorf("after a start %v, want %v", got[0].Secrets, after.Secrets)
	}
}

// A file that is not the node's to write says what to do instead.
func TestRotateNeedsTheFile(t *testing.T) {
	t.Parallel()
	n := run(t, config(t.TempDir()))
	was := call(t, n, ops.SecretList, admin.Empty{})
	// In the way of the new file, also for root.
	if err := os.Mkdir(n.links.SecretFile()+".tmp", 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := try(t, n, ops.SecretRotate, admin.Empty{}); !errors.Is(err, covey.Denied) {
		t.Errorf("rotate: %v, want Denied", err)
	}
	if got := call(t, n, ops.SecretList, admin.Empty{}); !slices.Equal(got[0].Secrets, was[0].Secrets) {
		t.Errorf("in use are %v, want %v", got[0].Secrets, was[0].Secrets)
	}
}

// A node that has run makes no other secret when its own is not where it looks: it
// would find nobody with it.
func TestNoSecondSecret(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	n := run(t, cfg)
	waitFor(t, "the disk has a stamp", func() bool { return n.engine.directory.Nodes()[0].Stamp.Count > 0 })
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(n.links.SecretFile(), n.links.SecretFile()+".elsewhere"); err != nil {
		t.Fatal(err)
	}
	if _, err := StartOn(t.Context(), cfg, realSystem()); !errors.Is(err, covey.Invalid) || !strings.Contains(err.Error(), "--secret-file") {
		t.Errorf("start: %v, want Invalid, and what to do", err)
	}
	if _, err := os.Stat(n.links.SecretFile()); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%s: %v, want it not made", n.links.SecretFile(), err)
	}
	cfg.Cluster.SecretFile = n.links.SecretFile() + ".elsewhere"
	run(t, cfg)
}
