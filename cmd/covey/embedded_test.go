package main

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// The container image has neither time zones nor root certificates of its own. Other tests
// cannot notice if these imports are lost, because Go falls back to the host's files.
func TestBinaryEmbedsTimeZonesAndRoots(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, pkg := range []string{"time/tzdata", "golang.org/x/crypto/x509roots/fallback"} {
		if !slices.Contains(strings.Fields(string(out)), pkg) {
			t.Errorf("the binary does not import %s", pkg)
		}
	}
}
