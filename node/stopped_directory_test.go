package node

import (
	"os"
	"strings"
	"testing"
)

func TestSalvageFindsAccountsWithoutDirectory(t *testing.T) {
	t.Parallel()
	cfg := onlySMTP(config(t.TempDir()))
	n := withUsers(t, cfg)
	send(t, n, "one")
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(n.dataDir.Path("directory.db"), make([]byte, 8192), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := SalvageStopped(t.Context(), cfg.Node.Data)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if found, err := s.FindAccount(t.Context(), "id:1"); err != nil || found.Current.Shard == 0 {
		t.Errorf("by ID: %+v, %v", found, err)
	}
	for _, name := range []string{"alice@example.org", "id:99"} {
		if _, err := s.FindAccount(t.Context(), name); err == nil || !strings.HasSuffix(err.Error(), ": id:1") {
			t.Errorf("%s: %v, want the list of IDs", name, err)
		}
	}
}
