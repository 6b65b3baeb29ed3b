package inspecttest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/internal/snapshot"
)

// A Machine is a state machine under test.
type Machine struct {
	inspect.Database
	Marker []byte // a command that changes nothing

	Mark     func() // applies Marker
	Change   func() // applies commands that change both the tables and the caches
	Snapshot func() (snapshot.Snapshot, error)
	Vacuum   func(context.Context) error
	Close    func() error
	Restore  func() (snapshot.Restorer, error)
	Reported func() bool // whether the machine has called its damage callback
}

// A gatedFS makes a copy wait before its first byte, until resume is called.
type gatedFS struct {
	durable.FS
	gate chan struct{}
}

type gatedFile struct {
	durable.File
	gate chan struct{}
}

// Open implements durable.FS.
func (g gatedFS) Open(name string, flag int, perm os.FileMode) (durable.File, error) {
	f, err := g.FS.Open(name, flag, perm)
	if err == nil && strings.HasSuffix(name, inspect.Suffix) {
		f = gatedFile{f, g.gate}
	}
	return f, err
}

// Allocate implements durable.File.
func (f gatedFile) Allocate(size int64) error {
	<-f.gate
	return f.File.Allocate(size)
}

type fixture struct {
	Machine
	path   string
	resume func()
}

// Run tests the copies of a state machine.
func Run(t *testing.T, open func(t *testing.T, fsys durable.FS, path string) Machine) {
	for name, test := range map[string]func(*testing.T, fixture){
		"marker": testMarker, "missed marker": testMissedMarker, "writes during a check": testWrites, "two checks": testTwoChecks,
		"snapshot": testSnapshot, "vacuum": testVacuum, "close": testClose, "cancel": testCancel, "no space": testNoSpace,
		"checksums": testChecksums,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gate := make(chan struct{})
				f := fixture{path: filepath.Join(t.TempDir(), "db"), resume: sync.OnceFunc(func() { close(gate) })}
				defer f.resume()
				must(t, os.WriteFile(f.path+inspect.Suffix, []byte("left by a crash"), 0o600))
				f.Machine = open(t, gatedFS{durable.OS(), gate}, f.path)
				f.wantNoCopy(t)
				f.Change()
				test(t, f)
				f.wantNoCopy(t)
			})
		})
	}
}

func (f fixture) wantNoCopy(t *testing.T) {
	t.Helper()
	if left, _ := filepath.Glob(f.path + ".copy*"); len(left) > 0 {
		t.Errorf("copies were left behind: %v", left)
	}
}

// startCheck returns once a check is waiting.
func (f fixture) startCheck(ctx context.Context) <-chan error {
	done := make(chan error, 1)
	go func() {
		found, err := inspect.Check(ctx, f, Fits)
		done <- errors.Join(append(found, err)...)
	}()
	synctest.Wait()
	return done
}

func (f fixture) wantInterrupted(t *testing.T, c *inspect.Copy) {
	t.Helper()
	if _, err := f.Digest(c); !errors.Is(err, covey.InUse) {
		t.Errorf("digest: got %v, want InUse", err)
	}
}

func testMarker(t *testing.T, f fixture) {
	f.resume()
	want := Digest(t, f)
	c := Reserve(t, f, f.Marker)
	f.Mark()
	index := f.Applied()
	f.Change()
	f.Mark() // a proposal may be applied twice
	got, err := f.Digest(c)
	must(t, errors.Join(err, c.Close()))
	if got.Index != index || got.Sum() != want.Sum() {
		t.Errorf("got %s at index %d, want %s at %d", got.Sum(), got.Index, want.Sum(), index)
	}
	if Digest(t, f).Sum() == want.Sum() {
		t.Error("a change did not change the digest")
	}
}

func testMissedMarker(t *testing.T, f fixture) {
	f.resume()
	c := Reserve(t, f, f.Marker)
	f.Change()
	f.wantInterrupted(t, c)
}

func testWrites(t *testing.T, f fixture) {
	done := f.startCheck(t.Context())
	f.Change()
	f.resume()
	must(t, <-done)
}

func testTwoChecks(t *testing.T, f fixture) {
	first := f.startCheck(t.Context())
	second := f.startCheck(t.Context())
	f.resume()
	must(t, errors.Join(<-first, <-second))
}

// While the file is being copied, a checkpoint leaves it out of date. A snapshot must not send that.
func testSnapshot(t *testing.T, f fixture) {
	done := f.startCheck(t.Context())
	f.Change()
	before, err := os.ReadFile(f.path)
	must(t, err)
	go func() {
		synctest.Wait()
		f.resume()
	}()
	snap, err := f.Snapshot()
	must(t, err)
	after, err := os.ReadFile(f.path)
	if string(before) == string(after) {
		t.Error("the snapshot lacks the latest commands")
	}
	must(t, errors.Join(err, <-done, snap.Close()))
}

func testVacuum(t *testing.T, f fixture) {
	f.resume()
	c := Reserve(t, f, f.Marker)
	f.Mark()
	want, err := f.Digest(c)
	must(t, errors.Join(err, f.Vacuum(t.Context())))
	f.wantNoCopy(t)
	f.wantInterrupted(t, c)
	if got := Digest(t, f); got.Sum() != want.Sum() {
		t.Errorf("digest after a vacuum: got %v, want %v", got, want)
	}
}

func testClose(t *testing.T, f fixture) {
	f.resume()
	c := Reserve(t, f, f.Marker)
	f.Mark()
	must(t, f.Close())
	f.wantInterrupted(t, c)
}

func testCancel(t *testing.T, f fixture) {
	ctx, cancel := context.WithCancel(t.Context())
	done := f.startCheck(ctx)
	cancel()
	f.resume()
	if err := <-done; !errors.Is(err, context.Canceled) || errors.Is(err, covey.Corrupt) {
		t.Errorf("got %v, want only a cancellation", err)
	}
}

func testNoSpace(t *testing.T, f fixture) {
	f.resume()
	if _, err := inspect.Check(t.Context(), f, func(int64) bool { return false }); !errors.Is(err, covey.DiskFull) {
		t.Errorf("got %v, want DiskFull", err)
	}
	f.Change()
	Digest(t, f)
}
