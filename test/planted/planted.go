// Package planted builds covey with deliberate bugs, to show that the cluster tests detect them
// (`make mutants`). The product has no hooks for this. Each bug is a source edit, applied to a copy
// that only the compiler sees (go build -overlay).
package planted

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// A Bug is a deliberate defect, modeled on one found in a real mail server or replicated store.
type Bug struct {
	Name  string
	What  string
	edits []edit
}

// An edit replaces text that must occur exactly once in a file. If uses is set, that standard
// library package is imported under the name planted.
type edit struct {
	file, old, new string
	uses           string
}

// before returns an edit that inserts lines before anchor.
func before(file, anchor, lines string) edit {
	return edit{file: file, old: anchor, new: lines + "\n" + anchor}
}

// Find returns the bug with the given name.
func Find(name string) (Bug, error) {
	for _, b := range append(Bugs(), Poison()) {
		if b.Name == name {
			return b, nil
		}
	}
	return Bug{}, fmt.Errorf("unknown planted bug %q", name)
}

// Build compiles cmd/covey with bugs into dir, and returns the binary's path.
func Build(dir string, bugs ...Bug) (string, error) {
	bin := filepath.Join(dir, "covey")
	return bin, compile(dir, bin, []string{"github.com/covey-mail/covey/cmd/covey"}, bugs)
}

func compile(dir, bin string, packages []string, bugs []Bug) error {
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/covey-mail/covey").Output()
	if err != nil {
		return fmt.Errorf("find the module: %w", err)
	}
	overlay, err := write(dir, strings.TrimSpace(string(root)), bugs)
	if err != nil {
		return err
	}
	cmd := exec.Command("go", append([]string{"build", "-overlay", overlay, "-o", bin}, packages...)...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build with planted bugs: %w\n%s", err, out)
	}
	return nil
}

// write writes the edited files to dir and returns the path of the overlay file that lists them.
func write(dir, root string, bugs []Bug) (string, error) {
	changed := make(map[string]string)
	for _, b := range bugs {
		for _, e := range b.edits {
			text, ok := changed[e.file]
			if !ok {
				src, err := os.ReadFile(filepath.Join(root, e.file))
				if err != nil {
					return "", err
				}
				text = string(src)
			}
			text, err := e.apply(text)
			if err != nil {
				return "", fmt.Errorf("plant %s: %w", b.Name, err)
			}
			changed[e.file] = text
		}
	}
	replace := make(map[string]string)
	for file, text := range changed {
		to := filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		if err := os.WriteFile(to, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(root, file)] = to
	}
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, b, 0o600)
}

func (e edit) apply(text string) (string, error) {
	if n := strings.Count(text, e.old); n != 1 {
		return "", fmt.Errorf("%s contains this text %d times, want exactly once:\n%s", e.file, n, e.old)
	}
	text = strings.Replace(text, e.old, e.new, 1)
	if e.uses != "" {
		text = strings.Replace(text, "import (\n", "import (\n\tplanted \""+e.uses+"\"\n", 1)
	}
	return text, nil
}
