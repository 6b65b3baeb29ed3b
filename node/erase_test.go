package node

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// filesOutsideLogWith returns the names of the files outside the log that contain text.
func filesOutsideLogWith(t *testing.T, n *Node, text string) (names []string) {
	t.Helper()
	err := filepath.WalkDir(n.dataDir.Dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() && e.Name() == "log" {
			return fs.SkipDir
		}
		if err == nil && e.Type().IsRegular() {
			var b []byte
			if b, err = os.ReadFile(path); bytes.Contains(b, []byte(text)) {
				names = append(names, e.Name())
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func checkpointGroups(t *testing.T, n *Node) {
	t.Helper()
	for _, db := range n.erasables() {
		if err := n.engine.host.Checkpoint(t.Context(), db.group); err != nil {
			t.Fatal(err)
		}
	}
}

func TestEraseFiles(t *testing.T) {
	t.Parallel()
	n := withUsers(t, config(t.TempDir()))
	hash := "{SSHA}TUAWaBXvNE7O36NutGSJo/XIE0HMC7+c"
	call(t, n, ops.UserAdd, admin.UserRequest{Address: "gone@example.org", Hash: &hash})
	send(t, n, "purged-marker")
	send(t, n, "retained-marker")
	send(t, n, "live-marker")
	checkpointGroups(t, n)
	alice := admin.DeletedRequest{Name: "alice@example.org"}
	session := imap(t, n, "imap")
	session.say(`a3 STORE 1 +FLAGS (\Deleted)`, "a3 OK", "a4 EXPUNGE", "a4 OK")
	call(t, n, ops.DeletedPurge, alice)
	session.say(`a5 STORE 1 +FLAGS (\Deleted)`, "a5 OK", "a6 EXPUNGE", "a6 OK")
	call(t, n, ops.UserRemove, admin.Name{Name: "gone@example.org"})
	call(t, n, ops.UserPurge, admin.Name{Name: "gone@example.org"})
	if err := os.MkdirAll(n.dataDir.IndexPath(2), 0o700); err != nil {
		t.Fatal(err)
	}
	writeFile(t, "indexed-marker", n.dataDir.IndexPath(2), "0000000000000063-1.terms")
	checkpointGroups(t, n)
	markers := []string{"purged-marker", "indexed-marker", hash}
	for _, marker := range markers {
		if filesOutsideLogWith(t, n, marker) == nil {
			t.Fatalf("%s is gone before the erase, so the test proves nothing", marker)
		}
	}

	var steps []int
	skipped, err := n.eraseFiles(t.Context(), func(done, total int) { steps = append(steps, total-done) })
	if err != nil || skipped != nil || !slices.Equal(steps, []int{3, 2, 1, 0}) {
		t.Fatalf("skipped %q, remaining databases %v, error %v", skipped, steps, err)
	}
	for _, marker := range markers {
		if names := filesOutsideLogWith(t, n, marker); names != nil {
			t.Errorf("%s is still in %v", marker, names)
		}
	}
	if filesOutsideLogWith(t, n, "retained-marker") == nil {
		t.Error("recoverable mail was erased")
	}
	send(t, n, "later")
	if got := session.say("a7 NOOP", "a7 OK", "a8 FETCH 1:2 BODY.PEEK[]", "a8 OK"); !strings.Contains(got, "body of live-marker") || !strings.Contains(got, "body of later") {
		t.Errorf("after the erase, the mailbox has %s", got)
	}
}

func TestEraseFilesNamesCopies(t *testing.T) {
	t.Parallel()
	n := run(t, onlySMTP(config(t.TempDir())))
	st, _ := n.engine.replicas.Get(1)
	snap, err := st.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	if err := os.Mkdir(n.dataDir.Path("before-rejoin-1"), 0o700); err != nil {
		t.Fatal(err)
	}
	writeFile(t, "x", n.dataDir.Path("shards"), "0009.db")
	writeFile(t, "x", n.dataDir.Dir, "directory.db.restore")
	skipped, err := n.eraseFiles(t.Context(), func(int, int) {})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"before-rejoin-1", "shards/0009.db", "shards/0001.db.copy1", "directory.db.restore"} {
		if !slices.ContainsFunc(skipped, func(s string) bool { return strings.HasPrefix(s, n.dataDir.Path(name)+" ") }) {
			t.Errorf("%s is not among %q", name, skipped)
		}
		if _, err := os.Stat(n.dataDir.Path(name)); err != nil {
			t.Error(err)
		}
	}
}

func TestEraseFilesChecksSpace(t *testing.T) {
	t.Parallel()
	var free atomic.Int64
	free.Store(1 << 40)
	sys := realSystem()
	sys.Free = func(string) (int64, error) { return free.Load(), nil }
	n := runOn(t, onlySMTP(config(t.TempDir())), sys)
	needed, err := n.eraseSpace()
	if err != nil {
		t.Fatal(err)
	}
	free.Store(needed / 4)
	if _, err := n.eraseFiles(t.Context(), func(int, int) {}); !errors.Is(err, covey.DiskFull) {
		t.Errorf("with a quarter of the space: %v, want a full disk", err)
	}
	free.Store(2 * needed) // the directory is still being written to
	if skipped, err := n.eraseFiles(t.Context(), func(int, int) {}); err != nil || skipped != nil {
		t.Errorf("with enough space: skipped %q, error %v", skipped, err)
	}
}
