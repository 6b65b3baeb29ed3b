package node

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/covey-mail/covey/internal/durable"
)

func TestEachRestartGetsSpaceOnADiskThatKeepsFilling(t *testing.T) {
	t.Parallel()
	const reserve = 16 << 20
	f := certFolder(t)
	reserved := func() (total int64) {
		for _, name := range []string{"reserve", "reserve.start", "reserve.restart"} {
			if info, err := os.Stat(f.Path(name)); err == nil {
				total += info.Size()
			}
		}
		return total
	}
	start := func(free int64) (d *disk, released int64) {
		before := reserved()
		d, err := openDisk(f, func(string) (int64, error) { return free, nil }, reserve, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		return d, before - reserved()
	}
	start(1 << 30)
	for i, want := range []int64{reserve, 768 << 10, restartSpace, restartSpace, restartSpace, restartSpace, 0} {
		if _, released := start(0); released != want {
			t.Errorf("start %d released %d bytes, want %d", i+1, released, want)
		}
	}

	start(1 << 30)
	start(0)
	d, _ := start(0)
	d.update(reserve / 2)
	if got := reserved(); got != reserve/16 {
		t.Errorf("with some free space, %d bytes are reserved, want only the whole start reserve", got)
	}
}

// An unwritableFS fails to create files.
type unwritableFS struct {
	durable.FS
	err error
}

func (u unwritableFS) Open(name string, flag int, perm os.FileMode) (durable.File, error) {
	if flag&os.O_CREATE != 0 {
		return nil, u.err
	}
	return u.FS.Open(name, flag, perm)
}

func TestFailedStartSaysHowMuchToFree(t *testing.T) {
	t.Parallel()
	for cause, wantHint := range map[error]bool{syscall.ENOSPC: true, syscall.EMFILE: false, syscall.EIO: false} {
		cfg := config(t.TempDir())
		cfg.Limits.DiskReserve = 64 << 20
		sys := System{FS: unwritableFS{durable.OS(), cause}, Free: func(string) (int64, error) { return 0, nil }}
		_, err := StartOn(t.Context(), cfg, sys)
		if !errors.Is(err, cause) || strings.Contains(err.Error(), "4.0 MiB are available to start, or 72") != wantHint {
			t.Errorf("%v: got %v", cause, err)
		}
	}
}
