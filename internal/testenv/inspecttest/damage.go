package inspecttest

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/internal/snapshot"
	"github.com/covey-mail/covey/internal/sqlitefile/pagesum"
)

func testChecksums(t *testing.T, f fixture) {
	f.resume()
	f.wantChecksums(t, false)
	before := Digest(t, f).Sum()
	must(t, f.pages().AddChecksums(t.Context()))
	if Digest(t, f).Sum() != before {
		t.Error("the conversion changed the contents")
	}
	f.Change()
	f.wantChecksums(t, true)
	must(t, f.Vacuum(t.Context()))
	f.wantChecksums(t, true)
}

func (f fixture) wantChecksums(t *testing.T, want bool) {
	t.Helper()
	if got, err := inspect.Checksummed(f.pages()); err != nil || got != want {
		t.Errorf("got checksums %v, error %v; want %v", got, err, want)
	}
	must(t, f.pages().Verify(t.Context()))
	if f.Reported() {
		t.Error("a sound database was reported as damaged")
	}
}

// RunDamage tests that everything which reads a whole database finds and reports a damaged page.
func RunDamage(t *testing.T, open func(t *testing.T, fsys durable.FS, path string) Machine) {
	start := func(t *testing.T, fsys durable.FS) fixture {
		path := filepath.Join(t.TempDir(), "db")
		f := fixture{Machine: open(t, fsys, path), path: path}
		f.Change()
		return f
	}
	for name, use := range map[string]func(fixture) error{
		"verify":   func(f fixture) error { return f.pages().Verify(t.Context()) },
		"vacuum":   func(f fixture) error { return f.Vacuum(t.Context()) },
		"snapshot": func(f fixture) error { return Send(f.Snapshot, nil) },
		"check": func(f fixture) error {
			_, err := inspect.Check(t.Context(), f, Fits)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := start(t, durable.OS())
			must(t, f.pages().AddChecksums(t.Context()))
			f.edit(t, func(data []byte) { data[len(data)-100] ^= 1 })
			f.wantFinding(t, use(f))
		})
	}
	t.Run("sender without checksums", func(t *testing.T) {
		f := start(t, durable.OS())
		must(t, f.Vacuum(t.Context()))
		f.edit(t, func(data []byte) { clear(data[pagesum.PageSize:][:pagesum.PageSize]) })
		f.wantFinding(t, Send(f.Snapshot, nil))
	})
	t.Run("deleted", func(t *testing.T) {
		f := start(t, durable.OS())
		must(t, errors.Join(f.pages().Verify(t.Context()), os.Remove(f.path)))
		f.wantFinding(t, f.pages().Verify(t.Context()))
	})
	t.Run("receiver", func(t *testing.T) {
		from, to := start(t, durable.OS()), start(t, badStaging{durable.OS()})
		must(t, from.pages().AddChecksums(t.Context()))
		r, err := to.Restore()
		must(t, err)
		defer r.Abort()
		err = Send(from.Snapshot, r)
		if !errors.Is(err, covey.Corrupt) || damage.Is(err) || from.Reported() || to.Reported() {
			t.Errorf("got %v, want a corrupt snapshot that marks neither node", err)
		}
	})
}

func (f fixture) edit(t *testing.T, change func([]byte)) {
	t.Helper()
	data, err := os.ReadFile(f.path)
	must(t, err)
	change(data)
	must(t, os.WriteFile(f.path, data, 0o600))
}

func (f fixture) wantFinding(t *testing.T, err error) {
	t.Helper()
	_ = f.Close() // waits for background checks
	if !damage.Is(err) || !f.Reported() {
		t.Errorf("got %v, reported %v; want reported damage", err, f.Reported())
	}
}

// Send reads all chunks of a new snapshot, and writes them to a restorer unless that is nil.
func Send(open func() (snapshot.Snapshot, error), to snapshot.Restorer) error {
	snap, err := open()
	if err != nil {
		return err
	}
	defer snap.Close()
	for n := uint64(0); ; n++ {
		chunk, err := snap.ReadChunk(n)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if to == nil {
			continue
		}
		if err := to.WriteChunk(chunk); err != nil {
			return err
		}
	}
}

// A badStaging flips a bit in each write of a received database.
type badStaging struct{ durable.FS }

type flippingFile struct{ durable.File }

// Open implements durable.FS.
func (b badStaging) Open(name string, flag int, perm os.FileMode) (durable.File, error) {
	f, err := b.FS.Open(name, flag, perm)
	if err == nil && strings.HasSuffix(name, snapshot.StagedName("")) {
		f = flippingFile{f}
	}
	return f, err
}

// WriteAt implements durable.File.
func (f flippingFile) WriteAt(p []byte, offset int64) (int, error) {
	p = bytes.Clone(p)
	p[len(p)-1] ^= 1
	return f.File.WriteAt(p, offset)
}

func (f fixture) pages() inspect.Verifiable { return f.Database.(inspect.Verifiable) }
