package paper

import (
	"os"
	"path/filepath"
	"testing"
)

// Whoever builds with a umask of 077 gets a program that Postfix could not run for a user.
func TestAgentMustBeOpenToAll(t *testing.T) {
	program := filepath.Join(t.TempDir(), "agent")
	write(t, program, "")
	for _, tt := range []struct {
		system string
		mode   os.FileMode
		want   int
	}{{"version2-postfix", 0o700, 1}, {"version2-postfix", 0o755, 0}, {"covey", 0o700, 0}} {
		if err := os.Chmod(program, tt.mode); err != nil {
			t.Fatal(err)
		}
		if got := (&Config{Systems: []string{tt.system}, Agent: program}).missingAgent(); len(got) != tt.want {
			t.Errorf("%s with mode %o: %q", tt.system, tt.mode, got)
		}
	}
}
