package storage_test

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/storagetest"
)

// TestMain runs the random tests fewer times than rapid would: each opens
// databases, and waits for the disk. More with -rapid.checks=N.
func TestMain(m *testing.M) {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "rapid.checks" })
	if !given {
		checks := "25"
		if servertest.Quick() { // also in make race, where random command sequences add little and cost a minute
			checks = "5"
		}
		if err := flag.Set("rapid.checks", checks); err != nil {
			panic(err)
		}
	}
	code := m.Run()
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// TestRandomCommandsInFull brings the tests that use rapid into make long-tests, where TestMain gives them all their checks.
func TestRandomCommandsInFull(t *testing.T) {
	servertest.TakesLong(t)
	if testing.Short() {
		t.Skip("make race has already run these tests")
	}
	t.Run("Memory", TestMemory)
	t.Run("SQLite", TestSQLite)
	t.Run("SQLiteReopen", TestSQLiteReopen)
	t.Run("SQLiteRestored", TestSQLiteRestored)
}

func TestMemory(t *testing.T) {
	t.Parallel()
	storagetest.Run(t, func(_ testing.TB, cfg storage.Config) storage.State { return storage.OpenMemory(cfg) })
}

func openSQLite(t testing.TB, cfg storage.Config) storage.State {
	t.Helper()
	s, err := storage.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestSQLite(t *testing.T) {
	t.Parallel()
	storagetest.Run(t, openSQLite)
}

func TestSQLiteReopen(t *testing.T) {
	t.Parallel()
	storagetest.RunReopen(t, openSQLite)
}
