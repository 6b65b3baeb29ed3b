package planted

import (
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"testing"
)

// TestBugsCanBePlanted finds out when the source has moved on from under a bug.
func TestBugsCanBePlanted(t *testing.T) {
	for _, b := range append(Bugs(), Poison()) {
		dir := t.TempDir()
		if _, err := write(dir, "../..", []Bug{b}); err != nil {
			t.Error(err)
			continue
		}
		files, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil || len(files) == 0 {
			t.Errorf("%s changes %d files, %v", b.Name, len(files), err)
		}
		for _, f := range files {
			if _, err := parser.ParseFile(token.NewFileSet(), f, nil, 0); err != nil {
				t.Errorf("%s: %v", b.Name, err)
			}
		}
	}
}

// TestBugsCompile has the compiler see all bugs at once.
func TestBugsCompile(t *testing.T) {
	if os.Getenv("COVEY_SCENARIOS") == "" {
		t.Skip("make scenarios runs this")
	}
	packages := []string{"github.com/covey-mail/covey/storage/...", "github.com/covey-mail/covey/replica", "github.com/covey-mail/covey/mailbox", "github.com/covey-mail/covey/pop3d"}
	packages = append(packages, "github.com/covey-mail/covey/node/internal/rejoin")
	if err := compile(t.TempDir(), os.DevNull, packages, append(Bugs(), Poison())); err != nil {
		t.Error(err)
	}
}
