package pickup

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/internal/pagesize"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// enabled returns a service that has no delivery, and its log.
func enabled(t *testing.T, dir string) (*Service, *strings.Builder) {
	log := new(strings.Builder)
	s := New(Config{Dir: dir, Directory: directorytest.New(t), Ready: func() error { return nil }, Logger: slog.New(slog.NewTextHandler(log, nil))})
	check(t, s.Enable(t.Context(), directorytest.Add(t, s.cfg.Directory, "host@example.org", "")))
	t.Cleanup(func() { s.lock.Close() })
	return s, log
}

func TestBacklogAcrossPagesIsLoggedOnce(t *testing.T) {
	pagesize.Set(t, 2)
	s, log := enabled(t, t.TempDir())
	for i := range 7 {
		check(t, os.WriteFile(fmt.Sprintf("%s/newer%d.msg", s.Dir(), i), []byte("covey-drop 2\n"), 0o600))
		check(t, os.WriteFile(fmt.Sprintf("%s/empty%d.msg", s.Dir(), i), nil, 0o600))
	}
	s.sendAll(t.Context(), drop.MessageSuffix)
	s.sendAll(t.Context(), deferredSuffix)
	s.survey()
	if want := (backlog{waiting: 7, bad: 7}); s.backlog != want || strings.Count(log.String(), "\n") != 14 {
		t.Errorf("got %+v, want %+v and one line for each file:\n%s", s.backlog, want, log)
	}
}

func TestOnlyAbandonedFilesAreRemoved(t *testing.T) {
	s, _ := enabled(t, t.TempDir())
	for _, state := range []string{"new", "running", "killed"} {
		f, err := os.Create(filepath.Join(s.Dir(), state+drop.TempSuffix))
		check(t, err)
		defer f.Close()
		if state == "running" {
			check(t, tryLock(f))
		}
		if state != "new" {
			check(t, os.Chtimes(f.Name(), time.Time{}, time.Now().Add(-time.Hour)))
		}
		s.survey()
		if _, err := os.Stat(f.Name()); (err != nil) != (state == "killed") {
			t.Errorf("file of a %s writer: %v", state, err)
		}
	}
}

func TestOneNodeOwnsTheDirectory(t *testing.T) {
	first, _ := enabled(t, t.TempDir())
	second, _ := enabled(t, first.Dir())
	if !first.maySend() || second.maySend() || !errors.Is(second.dirErr, errLocked) || len(second.Warnings(t.Context())) != 1 {
		t.Fatalf("got %v and %v, want only the second node to be locked out", first.dirErr, second.dirErr)
	}
	check(t, second.Disable(t.Context()))
	_, err := drop.ReadSettings(first.Dir())
	check(t, err)

	check(t, os.RemoveAll(first.Dir()))
	second.Publish()
	first.Publish()
	if first.maySend() || !second.maySend() {
		t.Errorf("got %v and %v, want the second node to own the new directory", first.dirErr, second.dirErr)
	}
}

func TestLongestNameFits(t *testing.T) {
	n, err := parseName(strings.Repeat("x", 64) + drop.MessageSuffix)
	check(t, err)
	for i := range drop.MaxRecipients {
		n.markDone(i)
	}
	check(t, os.WriteFile(filepath.Join(t.TempDir(), n.deferred()), nil, 0o600))
	_, err = parseName(n.deferred())
	check(t, err)
}

func FuzzName(f *testing.F) {
	f.Add("a-1.msg")
	f.Add("a.0zZ9.deferred")
	f.Fuzz(func(t *testing.T, text string) {
		n, err := parseName(text)
		if err != nil {
			return
		}
		if got, err := parseName(n.deferred()); err != nil || got.id != n.id || got.progress.Cmp(n.progress) != 0 {
			t.Errorf("%q became %q: %v", text, n.deferred(), err)
		}
	})
}
