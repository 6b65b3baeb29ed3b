package pickup

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// obeyFileModes makes permissions apply to the calling goroutine, even as root.
func obeyFileModes(t *testing.T) {
	runtime.LockOSThread() // never unlocked, so the thread ends with the test
	var none [2]unix.CapUserData
	check(t, unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]))
}

func TestUnreadableMessageIsDeferred(t *testing.T) {
	t.Parallel()
	s, _ := enabled(t, t.TempDir())
	path := filepath.Join(s.Dir(), "1.msg")
	check(t, os.WriteFile(path, nil, 0))
	obeyFileModes(t)
	s.process(t.Context(), path)
	s.survey()
	warnings := s.Warnings(t.Context())
	if s.backlog != (backlog{waiting: 1}) || len(warnings) != 1 || !strings.Contains(warnings[0].Message, "setgid") {
		t.Errorf("got %+v and %+v, want one waiting message and its cause", s.backlog, warnings)
	}
}

func TestUnreadableFileOfALongJobIsKept(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "1.tmp")
	check(t, os.WriteFile(path, nil, 0))
	obeyFileModes(t)
	for _, age := range []time.Duration{time.Hour, maxWriteTime + time.Hour} {
		check(t, os.Chtimes(path, time.Time{}, time.Now().Add(-age)))
		removeAbandoned(path)
		if _, err := os.Stat(path); (err == nil) != (age < maxWriteTime) {
			t.Errorf("after %v: %v", age, err)
		}
	}
}
