package directory

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/storage/seglog"
)

func finalizeSamples() []Command { return []Command{finalizeUpgrade{SetLevel{Level: 33}}} }

// formatAfterKill returns the format that another version would find if the process were killed now.
func (l local) formatAfterKill() int64 {
	l.t.Helper()
	path := filepath.Join(l.t.TempDir(), "db")
	for _, suffix := range []string{"", "-wal"} {
		b, err := os.ReadFile(l.state.cfg.Path + suffix)
		if err == nil {
			err = os.WriteFile(path+suffix, b, 0o600)
		}
		if err != nil {
			l.t.Fatal(err)
		}
	}
	conn, err := sqlite.OpenConn(path)
	if err != nil {
		l.t.Fatal(err)
	}
	defer conn.Close()
	version, err := (&database{conn: conn}).storedFormat()
	if err != nil {
		l.t.Fatal(err)
	}
	return version
}

func TestFormatFollowsLevel(t *testing.T) {
	l := newLocal(t, 1, LevelRooms)
	l.must(UpdateNode{ID: 1, NodeInfo: NodeInfo{Level: LevelFinalize}})
	if _, err := l.state.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	if got := l.formatAfterKill(); got != 14 {
		t.Errorf("before finalization: format %d, want 14", got)
	}
	if err := l.RaiseLevel(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := l.formatAfterKill(); got != 15 {
		t.Errorf("after finalization: format %d, want 15", got)
	}
	if got := newLocal(t, 1, LevelFinalize).formatAfterKill(); got != 15 {
		t.Errorf("a new cluster: format %d, want 15", got)
	}
}

func TestOnlyFinalizationHasANewCommand(t *testing.T) {
	for level, want := range map[uint32]byte{LevelRooms: 2, LevelFinalize: 21, LevelFinalize + 1: 21} {
		if got := Encode(raiseTo(level))[0]; got != want {
			t.Errorf("level %d: command version %d, want %d", level, got, want)
		}
	}
}

func TestFinalizationAfterDowngradeIsRejected(t *testing.T) {
	l := newLocal(t, 1, LevelRooms)
	l.rejects(raiseTo(Level), covey.Denied)
	l.rejects(raiseTo(Level+1), covey.Denied)
	if got := l.formatAfterKill(); got != 14 {
		t.Errorf("format %d, want 14", got)
	}
}

// withNewerMember returns a directory whose only member supports one level more than this version.
func withNewerMember(t *testing.T, path string) *State {
	s, err := OpenState(Config{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	s.Apply([]seglog.Command{
		{Index: 1, Data: Encode(Found{Cluster: covey.ClusterID{1}, Shards: 1, First: &AddNode{ID: 1, Key: make([]byte, 32), NodeInfo: NodeInfo{Level: Level}}})},
		{Index: 2, Data: Encode(UpdateNode{ID: 1, NodeInfo: NodeInfo{Level: Level + 1, Version: "v9"}})},
	})
	return s
}

func wantTooNew(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, feature.ErrTooNew) || !strings.Contains(err.Error(), `install version "v9"`) {
		t.Errorf("got %v, want advice to install v9", err)
	}
}

func TestReplicaStopsAtUnsupportedLevel(t *testing.T) {
	s := withNewerMember(t, filepath.Join(t.TempDir(), "db"))
	defer s.Close()
	defer func() {
		err, _ := recover().(error)
		wantTooNew(t, err)
		if s.Applied() != 2 || s.meta.level != Level {
			t.Errorf("index %d at level %d, want the state before the command", s.Applied(), s.meta.level)
		}
	}()
	s.Apply([]seglog.Command{{Index: 3, Data: Encode(raiseTo(Level + 1))}})
}

func TestUnsupportedLevelIsNotOpened(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	s := withNewerMember(t, path)
	s.Apply([]seglog.Command{{Index: 3, Data: Encode(SetLevel{Level: Level + 1})}})
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	_, err := OpenState(Config{Path: path})
	wantTooNew(t, err)
}
