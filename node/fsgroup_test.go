package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/covey-mail/covey"
)

// eachFile calls f for the regular files and directories in a tree.
func eachFile(t *testing.T, root string, f func(path string, mode fs.FileMode) error) {
	t.Helper()
	err := filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if err != nil || !info.Mode().IsRegular() && !info.IsDir() {
			return err
		}
		return f(path, info.Mode())
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestStartAfterModesWereChanged(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name        string
		added, kept fs.FileMode
		err         error
	}{
		{name: "fsGroup", added: 0o060},
		{name: "read access for a group", added: 0o040, kept: 0o040},
		{name: "readable by everyone", added: 0o064, err: covey.Denied},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			cfg := config(dir)
			cfg.Listen.Peer = []string{"127.0.0.1:0"}
			cfg.Listen.Gossip = []string{"127.0.0.1:0"}
			if err := runOn(t, cfg, realSystem()).Stop(); err != nil {
				t.Fatal(err)
			}
			eachFile(t, dir, func(path string, mode fs.FileMode) error { return os.Chmod(path, mode&^0o077|tt.added) })
			n, err := StartOn(t.Context(), cfg, realSystem())
			if !errors.Is(err, tt.err) {
				t.Fatalf("start: got %v, want %v", err, tt.err)
			}
			if err != nil {
				return
			}
			if err := n.Stop(); err != nil {
				t.Fatal(err)
			}
			want := map[string]fs.FileMode{".": tt.added, "node.key": tt.kept, "cluster.secret": tt.kept, "log": tt.kept, "shards/0001.db": tt.kept}
			for name, mode := range want {
				info, err := os.Stat(filepath.Join(dir, name))
				if err != nil {
					t.Fatal(err)
				}
				if info.Mode()&0o077 != mode {
					t.Errorf("%s has mode %v, want the group to have %04o", name, info.Mode(), mode)
				}
			}
		})
	}
}
