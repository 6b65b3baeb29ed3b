package mta

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/thirdparty"
)

// Postfix itself asks, where it is installed or unpacked (see package others).
func TestPostmap(t *testing.T) {
	root := "/"
	const postmap = "usr/sbin/postmap"
	if !thirdparty.Executable(root + postmap) {
		root = thirdparty.Cache()
	}
	if !thirdparty.Executable(filepath.Join(root, postmap)) {
		t.Skip("there is no postmap")
	}
	r := newRig(t, nil)
	const settings = "compatibility_level = 3.6\nmail_owner = news\nsetgid_group = uucp\nshlib_directory = no\nmeta_directory = /nowhere\n"
	socket, conf := listen(t, r.ServeMaps), t.TempDir()
	if err := os.WriteFile(filepath.Join(conf, "main.cf"), []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	// ask returns what postmap prints, and its exit code, which is 1 where nothing is found.
	ask := func(name, key string) (string, int) {
		cmd := exec.CommandContext(t.Context(), filepath.Join(root, postmap), "-c", conf, "-q", key, "socketmap:unix:"+socket+":"+name)
		cmd.Env = append(os.Environ(), "LD_LIBRARY_PATH="+filepath.Join(root, "usr/lib/postfix"))
		out, err := cmd.CombinedOutput()
		if exit := (*exec.ExitError)(nil); err != nil && !errors.As(err, &exit) {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(out)), cmd.ProcessState.ExitCode()
	}
	for _, c := range []struct {
		name, key, want string
		exit            int
	}{
		{"transport", "alice+news@example.org", "lmtp:inet:[127.0.0.1]:24", 0},
		{"mailbox", "Alice@example.org", "example.org/alice/", 0},
		{"alias", "sales@example.org", "alice@example.org, bob@example.org", 0},
		{"senders", "sales@example.org", "alice@example.org, bob@example.org", 0},
		{"domain", "example.org", "example.org", 0},
		{"mailbox", "nobody@example.org", "", 1},
		{"transport", "alice@example.net", "", 1},
		{"transport", "*", "", 1},
	} {
		if got, exit := ask(c.name, c.key); got != c.want || exit != c.exit {
			t.Errorf("%s %s: %q, exit %d; want %q, %d", c.name, c.key, got, exit, c.want, c.exit)
		}
	}
	if got, exit := ask("whatever", "x"); !strings.Contains(got, "socketmap server permanent error") || exit == 0 {
		t.Errorf("another map: %q, exit %d", got, exit)
	}
}
