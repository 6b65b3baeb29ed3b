package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestSystemdUnitDoesNotHinderTheNode(t *testing.T) {
	t.Parallel()
	unit, err := os.ReadFile("../../deploy/systemd/covey.service")
	if err != nil {
		t.Fatal(err)
	}
	// net.Interfaces needs netlink, and a start limit also counts manual restarts.
	for _, line := range []string{`RestrictAddressFamilies=.*\bAF_NETLINK\b.*`, `StartLimitIntervalSec=0`} {
		if !regexp.MustCompile("(?m)^" + line + "$").Match(unit) {
			t.Errorf("the unit has no line %s", line)
		}
	}
}

// The script runs with its paths moved into a temporary directory, and with no user covey.
func TestPurgeKeepsTheClusterSecret(t *testing.T) {
	script, err := os.ReadFile("../../deploy/package/postremove")
	if err != nil {
		t.Fatal(err)
	}
	root := t.TempDir()
	etc := filepath.Join(root, "etc", "covey")
	if err := os.MkdirAll(etc, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"covey.toml", "covey.toml" + initRecordSuffix, "cluster.secret"} {
		if err := os.WriteFile(filepath.Join(etc, name), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	moved := "getent() { false; }\n" + strings.ReplaceAll(string(script), " /", " ./")
	cmd := exec.CommandContext(t.Context(), "sh", "-c", moved, "postremove", "purge")
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if left, err := os.ReadDir(etc); err != nil || len(left) != 1 || left[0].Name() != "cluster.secret" {
		t.Errorf("after a purge /etc/covey has %v, error %v", left, err)
	}
}
