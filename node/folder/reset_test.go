package folder

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/covey-mail/covey/internal/durable"
)

var errInterrupted = errors.New("interrupted")

// An interruptedFS fails every change after the first few.
type interruptedFS struct {
	durable.FS
	left int
}

func (f *interruptedFS) change(do func() error) error {
	if f.left == 0 {
		return errInterrupted
	}
	f.left--
	return do()
}

func (f *interruptedFS) Rename(from, to string) error {
	return f.change(func() error { return f.FS.Rename(from, to) })
}

func (f *interruptedFS) Remove(name string) error {
	return f.change(func() error { return f.FS.Remove(name) })
}

func TestResetSurvivesInterruptions(t *testing.T) {
	peers := []string{"mail1:7947"}
	for steps, finished := 0, false; !finished; steps++ {
		dir := t.TempDir()
		old, err := Open(durable.OS(), dir)
		if err != nil {
			t.Fatal(err)
		}
		err = errors.Join(old.Found(1), os.Mkdir(old.Path("log"), 0o700), os.WriteFile(old.Path("log", "1"), nil, 0o600), os.WriteFile(old.Path("cluster.secret"), nil, 0o600))
		if err != nil {
			t.Fatal(err)
		}
		oldDir, err := old.BeginReset(peers)
		if err := errors.Join(err, old.Close()); err != nil {
			t.Fatal(err)
		}

		f, err := Open(&interruptedFS{durable.OS(), steps}, dir)
		finished = err == nil
		if !finished {
			f, err = Open(durable.OS(), dir)
		}
		if err != nil {
			t.Fatalf("after %d steps: %v", steps, err)
		}
		if f.ID == old.ID || f.Self.Cluster != "" || !slices.Equal(f.Self.Peers, peers) || Rejoined(f.FS, dir) {
			t.Errorf("after %d steps: got %+v, want a new node that has to join", steps, f.Self)
		}
		kept, err := OpenOld(durable.OS(), oldDir)
		if err != nil {
			t.Fatalf("after %d steps: %v", steps, err)
		}
		if kept.ID != old.ID || !exists(f.FS, filepath.Join(oldDir, "log", "1")) || !exists(f.FS, f.Path("cluster.secret")) || exists(f.FS, f.Path(resettingName)) {
			t.Errorf("after %d steps: want the old node and its log in %s, the secret in place, and no marker", steps, oldDir)
		}
		if err := errors.Join(f.Close(), kept.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
