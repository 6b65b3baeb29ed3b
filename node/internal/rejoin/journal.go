package rejoin

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

// A key names a message of the old node. The values are persisted.
type key struct {
	Kind  uint32
	Shard covey.ShardID
	A, B  uint64
}

const keySize = 24

// The kinds of key, and their A and B.
const (
	inFolder     = iota + 1 // mailbox ID and UID
	inQueue                 // index of the queue entry and account ID
	inOutbound              // message number
	inCollection            // body ID and UID
	inConflict              // the same, for an object that was saved to a file instead
)

// A journal lists the messages that have been merged, so that a later run does not bring back those
// that a user has deleted or that have been sent. Its file is a sequence of little-endian keys.
type journal struct {
	file durable.File
	size int64
	done map[key]bool
	err  error // the first write error
}

func openJournal(fs durable.FS, dir string) (*journal, error) {
	file, err := fs.Open(filepath.Join(dir, "merged"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	j := &journal{file: file, done: map[key]bool{}}
	for err = fs.SyncDir(dir); err == nil; {
		var k key
		if err = binary.Read(io.NewSectionReader(file, j.size, keySize), binary.LittleEndian, &k); err == nil {
			j.done[k], j.size = true, j.size+keySize
		}
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) { // add overwrites a torn key
		return nil, errors.Join(err, file.Close())
	}
	return j, nil
}

// add records a message. An error is returned by sync.
func (j *journal) add(k key) {
	if j.err == nil {
		b, _ := binary.Append(nil, binary.LittleEndian, k) // a key has a fixed size
		_, j.err = j.file.WriteAt(b, j.size)
		j.size += keySize
	}
}

func (j *journal) sync() error {
	if j.err == nil {
		j.err = j.file.Sync()
	}
	return j.err
}

func (j *journal) close() error { return errors.Join(j.sync(), j.file.Close()) }
