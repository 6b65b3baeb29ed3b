package textindex

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

// Stored describes an index on disk.
type Stored struct {
	Account covey.AccountID
	Size    int64     // in bytes
	Used    time.Time // day of the last search; zero if the catalog is missing or unreadable
}

// List returns the indexes in dir, which need not exist.
func List(fsys durable.FS, dir string) ([]Stored, error) {
	var list []Stored
	at := make(map[covey.AccountID]int)
	err := eachFile(fsys, dir, func(account covey.AccountID, number uint64, f os.DirEntry) error {
		info, err := f.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		i, ok := at[account]
		if !ok {
			i = len(list)
			at[account] = i
			list = append(list, Stored{Account: account})
		}
		if list[i].Size += info.Size(); number == 0 {
			list[i].Used = lastUsed(fsys, filepath.Join(dir, f.Name()))
		}
		return nil
	})
	return list, err
}

// lastUsed reads the day of the last search from a catalog, without verifying the rest.
func lastUsed(fsys durable.FS, name string) time.Time {
	f, err := fsys.Open(name, os.O_RDONLY, 0)
	if err != nil {
		return time.Time{}
	}
	defer f.Close()
	var b [catalogHeader]byte
	if n, _ := f.ReadAt(b[:], 0); n < len(b) || string(b[:8]) != catalogMagic {
		return time.Time{}
	}
	return time.Unix(int64(binary.LittleEndian.Uint32(b[12:]))*86400, 0).UTC()
}

// eachFile calls fn for each index file in dir, which need not exist. number is the segment number,
// or 0 for a catalog.
func eachFile(fsys durable.FS, dir string, fn func(account covey.AccountID, number uint64, f os.DirEntry) error) error {
	files, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	errs := []error{err}
	for _, f := range files {
		var account, number uint64
		if name, ok := strings.CutSuffix(f.Name(), segmentSuffix); ok {
			_, err = fmt.Sscanf(name, "%016x-%d", &account, &number)
		} else if name, ok = strings.CutSuffix(f.Name(), catalogSuffix); ok {
			_, err = fmt.Sscanf(name, "%016x", &account)
		} else {
			continue
		}
		if err == nil {
			errs = append(errs, fn(covey.AccountID(account), number, f))
		}
	}
	return errors.Join(errs...)
}
