package process

import (
	"fmt"
	"os/exec"
	"path/filepath"
)

// HasCommit reports whether the Git history has a commit. A shallow clone or a source archive does not.
func HasCommit(commit string) bool {
	return exec.Command("git", "cat-file", "-e", commit+"^{commit}").Run() == nil
}

// BuildCommit compiles cmd/covey as of a commit below dir, and returns the binary's path. With
// -trimpath, the next build is cached although its directory differs.
func BuildCommit(dir, commit string) (string, error) {
	const script = `mkdir -p "$1" && git -C "$(git rev-parse --show-toplevel)" archive "$0" | tar -x -C "$1" &&
		CGO_ENABLED=0 go build -C "$1" -trimpath -buildvcs=false -o covey ./cmd/covey`
	tree := filepath.Join(dir, commit)
	if out, err := exec.Command("sh", "-c", script, commit, tree).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build covey %s: %w\n%s", commit, err, out)
	}
	return filepath.Join(tree, "covey"), nil
}
