package textindex_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
	"github.com/covey-mail/covey/mailbox/textindex"
)

func some(t testing.TB, n int) []letter {
	t.Helper()
	rnd := rand.New(rand.NewPCG(5, 6))
	vocabulary := words(rnd, 200)
	letters := make([]letter, n)
	for i := range letters {
		letters[i] = read(t, covey.UID(i+1), fmt.Sprintf("Subject: number%d\r\n\r\n%s", i+1, compose(rnd, vocabulary, 200)))
	}
	return letters
}

// agrees reports whether an index answers as a scan would, of what it knows.
func agrees(t testing.TB, x textindex.Index, letters []letter, needle string) error {
	t.Helper()
	f, err := x.Find(context.Background(), textindex.Query{Mailbox: inbox, UIDs: ranges(letters), Needle: needle})
	if err != nil {
		return err
	}
	for _, l := range letters {
		if has, is := l.has(needle, textindex.All), contains(f.Sure, l.uid); !contains(f.Rest, l.uid) && has != is {
			t.Fatalf("%q in %d: %t, found %t", needle, l.uid, has, is)
		}
	}
	return nil
}

// TestPowerCut: wherever an update ends, what is there answers rightly or says that it is
// damaged, and the next update brings all up to date.
func TestPowerCut(t *testing.T) {
	letters := some(t, 90)
	for stop := 1; ; stop++ {
		disk := durabletest.NewDisk()
		x := index(disk)
		update(t, x, letters[:70], 10) // with a merge
		before := disk.Ops()
		disk.StopAfter(stop)
		err := errors.Join(tryUpdate(x, letters, 80), tryUpdate(x, letters, 90))
		if err == nil {
			if disk.Ops()-before < 10 {
				t.Errorf("only %d operations", disk.Ops()-before)
			}
			return
		}
		disk.Crash(uint64(stop))
		for _, needle := range []string{"number7", "number8", "umber"} {
			if err := agrees(t, x, letters, needle); err != nil && !errors.Is(err, covey.Corrupt) {
				t.Fatalf("stop %d: find: %v", stop, err)
			}
		}
		if _, err := x.Begin(steady); errors.Is(err, covey.Corrupt) {
			if err := x.Remove(); err != nil {
				t.Fatal(err)
			}
		}
		update(t, x, letters, 100)
		check(t, x, letters, "number8", textindex.All)
	}
}

// TestDamage: a changed octet anywhere is noticed, or changes no answer.
func TestDamage(t *testing.T) {
	var letters []letter
	for i := range covey.UID(12) {
		letters = append(letters, read(t, i+1, fmt.Sprintf("\r\nnumber%d of some", i+1)))
	}
	dir := t.TempDir()
	x := textindex.Index{FS: durable.OS(), Dir: dir, Account: 7}
	update(t, x, letters, 8)
	files, err := os.ReadDir(dir)
	if err != nil || len(files) != 3 {
		t.Fatalf("files %v, %v; want a catalog and two segments", files, err)
	}
	noticed := 0
	for _, f := range files {
		name := filepath.Join(dir, f.Name())
		whole, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for at := range whole {
			torn := append([]byte(nil), whole...)
			torn[at] ^= 2
			if at%20 == 0 {
				torn = torn[:at]
			}
			if err := os.WriteFile(name, torn, 0o600); err != nil {
				t.Fatal(err)
			}
			for _, needle := range []string{"number1", "some"} {
				switch err := agrees(t, x, letters, needle); {
				case errors.Is(err, covey.Corrupt):
					noticed++
				case err != nil:
					t.Fatalf("%s at %d: %v", f.Name(), at, err)
				}
			}
		}
		if err := os.WriteFile(name, whole, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if noticed < 500 {
		t.Errorf("damage noticed %d times", noticed)
	}
	if err := os.Remove(filepath.Join(dir, files[1].Name())); err != nil {
		t.Fatal(err)
	}
	if err := agrees(t, x, letters, "number"); !errors.Is(err, covey.Corrupt) {
		t.Errorf("a segment is gone: %v, want covey.Corrupt", err)
	}
	if err := x.Remove(); err != nil {
		t.Fatal(err)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("left after Remove: %v, %v", files, err)
	}
}

// TestSearchWhileUpdating: searches go on while segments come and go.
func TestSearchWhileUpdating(t *testing.T) {
	letters := some(t, 300)
	x := textindex.Index{FS: durable.OS(), Dir: t.TempDir(), Account: 7}
	var wg sync.WaitGroup
	done := make(chan struct{})
	for range 3 {
		wg.Go(func() {
			for n := 0; ; n++ {
				select {
				case <-done:
					return
				default:
				}
				if err := agrees(t, x, letters, fmt.Sprintf("number%d", n%300)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	update(t, x, letters, 7)
	close(done)
	wg.Wait()
}

// TestPauseEnds: an update ends when it is told to, and leaves what was there.
func TestPauseEnds(t *testing.T) {
	letters := some(t, 1200) // with enough terms for a pause
	x := index(durabletest.NewDisk())
	update(t, x, letters[:100], 100)
	over := errors.New("over")
	u, err := x.Begin(func() error { return over })
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range letters[100:] {
		if err := u.Add(l.message(inbox)); err != nil {
			t.Fatal(err)
		}
	}
	if err := u.Commit(today); !errors.Is(err, over) {
		t.Fatalf("Commit: %v", err)
	}
	check(t, x, letters[:100], "number9", textindex.All)
}
