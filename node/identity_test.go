package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
)

func TestLogWithoutIdentityIsRefused(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "log"), 0o700); err != nil {
		t.Fatal(err)
	}
	_, err := Start(t.Context(), config(dir))
	if !errors.Is(err, covey.Corrupt) || !strings.Contains(err.Error(), "restore the file from a backup") {
		t.Errorf("start: got %v", err)
	}
	if _, err := Check(t.Context(), config(dir)); !errors.Is(err, covey.Corrupt) {
		t.Errorf("check: got %v", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "node.toml")); err == nil {
		t.Error("the folder got a new identity")
	}
}

func TestFolderOfAnotherCluster(t *testing.T) {
	t.Parallel()
	cfg := onlySMTP(config(t.TempDir()))
	n := run(t, cfg)
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(cfg.Node.Data, "node.toml")
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	other := strings.Replace(string(b), n.dataDir.Self.Cluster, "00112233445566778899aabbccddeeff", 1)
	writeFile(t, other, path)
	if _, err := Start(t.Context(), cfg); !errors.Is(err, covey.Corrupt) || !strings.Contains(err.Error(), "another cluster") {
		t.Errorf("got %v, want Corrupt", err)
	}
	writeFile(t, strings.Replace(string(b), n.dataDir.Self.Cluster, "xyz", 1), path)
	if _, err := Start(t.Context(), cfg); !errors.Is(err, covey.Corrupt) {
		t.Errorf("bad cluster id: got %v, want Corrupt", err)
	}
}
