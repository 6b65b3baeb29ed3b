package objectfile

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
)

const (
	maxFiles    = 500_000   // in a directory tree
	maxFileSize = 256 << 20 // of one file, and of what is unpacked from one zip file
	maxZipIndex = 2 << 20   // bytes; enough for about 15,000 files
	sniffSize   = 4096
)

var (
	errNotRegular = errors.New("not a regular file; symbolic links are not followed")
	errZip        = invalid(covey.Bound("the ZIP file is corrupt, encrypted, or has too many files; unpack it first"))
	errFileSize   = invalid(covey.Bound("the file is too large"))
)

// A file is on disk, in an upload or in a zip file.
type file struct {
	path string // for reports, and to find its neighbors
	size int64
	open func() (io.ReadCloser, error)
}

func unreadable(name string, err error) file {
	return file{path: name, open: func() (io.ReadCloser, error) { return nil, err }}
}

// head returns up to n bytes from the start of f.
func (f file) head(n int64) ([]byte, error) {
	r, err := f.open()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	b := bytes.NewBuffer(make([]byte, 0, min(n, f.size)+bytes.MinRead))
	_, err = b.ReadFrom(io.LimitReader(r, n))
	return b.Bytes(), err
}

func (f file) read(limit int64) ([]byte, error) {
	if f.size > limit {
		return nil, errFileSize
	}
	data, err := f.head(limit + 1)
	if int64(len(data)) > limit {
		return nil, errFileSize
	}
	return data, err
}

// isAuxiliary reports whether a file or directory is a cache, a lock, or other bookkeeping.
func isAuxiliary(name string) bool {
	if name == radicaleProps {
		return false
	}
	return strings.HasPrefix(name, ".Radicale.") || strings.HasPrefix(name, "._") ||
		slices.Contains([]string{".git", ".DS_Store", "__MACOSX"}, name)
}

func listDirectory(root *os.Root) (files []file, err error) {
	err = fs.WalkDir(root.FS(), ".", func(name string, d fs.DirEntry, err error) error {
		full := path.Join(path.Base(root.Name()), name)
		var info fs.FileInfo
		if err == nil {
			info, err = d.Info()
		}
		switch {
		case len(files) == maxFiles:
			return fmt.Errorf("the directory has more than %d files", maxFiles)
		case isAuxiliary(path.Base(name)):
			if d.IsDir() {
				return fs.SkipDir
			}
		case err != nil:
			files = append(files, unreadable(full, err))
		case info.Mode().IsRegular():
			files = append(files, file{full, info.Size(), func() (io.ReadCloser, error) { return root.Open(name) }})
		case !d.IsDir():
			files = append(files, unreadable(full, errNotRegular))
		}
		return nil
	})
	return files, err
}

// A meteredReader fails after some bytes. Package zip has no limit for the index that it keeps in memory.
type meteredReader struct {
	io.ReaderAt
	left int64
}

func (r *meteredReader) ReadAt(p []byte, offset int64) (int, error) {
	r.left -= int64(len(p))
	if r.left < 0 {
		return 0, errZip
	}
	return r.ReaderAt.ReadAt(p, offset)
}

// listZip lists the files in f, which r has opened. It cannot read a zip file inside another.
func listZip(f file, r io.Reader) (files []file, err error) {
	at, ok := r.(io.ReaderAt)
	if !ok {
		return nil, errZip
	}
	metered := &meteredReader{at, maxZipIndex}
	archive, err := zip.NewReader(metered, f.size)
	if err != nil {
		return nil, errZip
	}
	metered.left = 4 * maxFileSize // entries can overlap, and each is read more than once
	left := uint64(maxFileSize)
	for _, z := range archive.File {
		const encrypted = 1
		inner := strings.ReplaceAll(z.Name, `\`, "/")
		name := f.path + path.Clean("/"+inner)
		switch {
		case strings.HasSuffix(inner, "/"), slices.ContainsFunc(strings.Split(inner, "/"), isAuxiliary):
		case z.Flags&encrypted != 0:
			files = append(files, unreadable(name, errZip))
		case z.UncompressedSize64 > left: // package zip reads no more than this size
			files = append(files, unreadable(name, errFileSize))
		default:
			left -= z.UncompressedSize64
			files = append(files, file{name, int64(z.UncompressedSize64), z.Open})
		}
	}
	return files, nil
}

// kindOf returns the kind of collection that a file is for, or 0. The content counts before the name.
func kindOf(name string, head []byte) collection.Kind {
	head = bytes.ReplaceAll(head, []byte{0}, nil) // UTF-16
	head = bytes.ToUpper(bytes.TrimLeft(head, "\ufeff\ufffd \t\r\n"))
	switch {
	case bytes.HasPrefix(head, []byte("BEGIN:VCALENDAR")):
		return collection.Calendar
	case bytes.HasPrefix(head, []byte("BEGIN:VCARD")):
		return collection.AddressBook
	}
	switch strings.ToLower(path.Ext(name)) {
	case ".ics", ".ical", ".vcs":
		return collection.Calendar
	case ".vcf", ".vcard", ".csv":
		return collection.AddressBook
	}
	return 0
}
