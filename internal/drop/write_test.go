package drop

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

type readerFunc func() error

func (f readerFunc) Read([]byte) (int, error) { return 0, f() }

func TestIncompleteFileIsLockedAndThenRemoved(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var temp *os.File
	lock := func() error { return syscall.Flock(int(temp.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) }
	_, err := Write(dir, toRoot, readerFunc(func() (err error) {
		paths, _ := filepath.Glob(filepath.Join(dir, "*"+TempSuffix))
		temp, err = os.Open(strings.Join(paths, ""))
		wantError(t, "open", err, nil)
		wantError(t, "lock while writing", lock(), syscall.EWOULDBLOCK)
		return syscall.EIO
	}), 1)
	defer temp.Close()
	wantError(t, "write", err, syscall.EIO)
	wantError(t, "lock afterwards", lock(), nil)
	wantError(t, "remove the empty directory", os.Remove(dir), nil)
}

func TestSettingsAreWrittenWhenTheyChange(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, SettingsName)
	_, err := ReadSettings(filepath.Join(dir, "missing"))
	wantError(t, "no directory", err, ErrDisabled)
	wantError(t, "corrupt the file", os.WriteFile(path, []byte("{"), 0o600), nil)
	if _, err := ReadSettings(dir); err == nil || errors.Is(err, ErrDisabled) {
		t.Errorf("corrupt file: got %v", err)
	}
	for i, s := range []Settings{{"a@x", 1}, {"a@x", 1}, {"a@x", 2}, {"", 2}} {
		before, _ := os.Stat(path)
		wantError(t, "publish", Publish(dir, s), nil)
		after, _ := os.Stat(path)
		files, _ := os.ReadDir(dir)
		if kept := os.SameFile(before, after); kept != (i == 1) || len(files) != 1 {
			t.Errorf("step %d: file kept: %v; files: %v", i, kept, files)
		}
	}
	_, err = ReadSettings(dir)
	wantError(t, "no address", err, ErrDisabled)
}

func TestPrepareCorrectsTheGroupButNotTheOwner(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.Chown(dir, os.Geteuid()+1, os.Getegid()+1); err != nil {
		t.Skip(err)
	}
	if Prepare(dir) == nil {
		t.Error("accepted another user's directory")
	}
	wantError(t, "own directory", errors.Join(os.Chown(dir, os.Geteuid(), -1), Prepare(dir)), nil)
	info, err := os.Stat(dir)
	wantError(t, "stat", err, nil)
	if group := int(info.Sys().(*syscall.Stat_t).Gid); group != os.Getegid() || info.Mode() != dirMode {
		t.Errorf("got group %d and mode %v", group, info.Mode())
	}
}
