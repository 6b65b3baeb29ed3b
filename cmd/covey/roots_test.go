package main

import (
	"os"
	"os/exec"
	"testing"

	"github.com/covey-mail/covey/outbound/mtasts"
)

// The binary has root certificates on a system that has none.
func TestRootsAreBuiltIn(t *testing.T) {
	const child = "ROOTS_TEST_CHILD" // a process loads its roots only once
	if os.Getenv(child) != "" {
		if err := mtasts.CheckRoots(); err != nil {
			t.Fatal(err)
		}
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestRootsAreBuiltIn$")
	cmd.Env = append(os.Environ(), child+"=1", "SSL_CERT_FILE="+os.DevNull, "SSL_CERT_DIR="+t.TempDir())
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
