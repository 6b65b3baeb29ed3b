package drop

import (
	"bufio"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/covey-mail/covey/internal/durable"
)

// Write stores a message of at most maxBytes and returns its ID. After a nil error, the message
// survives a power failure. If only the last sync fails, the message may still be delivered.
func Write(dir string, e Envelope, message io.Reader, maxBytes int64) (id string, err error) {
	head, err := e.encode()
	if err != nil {
		return "", err
	}
	id = newID()
	err = writeFile(filepath.Join(dir, id+MessageSuffix), 0o640, func(w io.Writer) error {
		if _, err := w.Write(head); err != nil {
			return err
		}
		n, err := io.Copy(w, io.LimitReader(message, maxBytes+1))
		if n > maxBytes {
			return fmt.Errorf("%w: the limit is %d bytes", ErrTooLarge, maxBytes)
		}
		return err
	})
	if err != nil {
		return "", err
	}
	return id, nil
}

func newID() string { return fmt.Sprintf("%016x-%s", time.Now().UnixNano(), rand.Text()) }

// writeFile is like durable.WriteFile, for a directory that is shared with other users and that the
// caller may be unable to open.
func writeFile(path string, mode fs.FileMode, fill func(io.Writer) error) error {
	dir := filepath.Dir(path)
	f, err := os.OpenFile(filepath.Join(dir, newID()+TempSuffix), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	defer os.Remove(f.Name())
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", f.Name(), err)
	}
	if err := f.Chmod(mode); err != nil { // regardless of the umask
		return err
	}
	w := bufio.NewWriterSize(f, 64<<10)
	if err := fill(w); err != nil {
		return err
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	err = durable.OS().SyncDir(dir)
	if errors.Is(err, fs.ErrPermission) {
		// Syncing a directory requires permission to list it, and syncing the file again stores
		// its new name on only some file systems.
		return syncFileSystem(f)
	}
	return err
}
