package main

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/covey-mail/covey/internal/sqlitefile/pagesum"
)

// formats has the format versions in a data directory, by file. See docs/internals/formats.md.
type formats map[string]uint32

// Offsets of the 4-byte version in the header of an SQLite database (user_version) and of a log segment.
const (
	databaseVersionOffset = 60
	segmentVersionOffset  = 8
)

// reservedOffset is where a database's header has the number of bytes per page that hold its checksum.
const reservedOffset = 20

var layoutVersion = regexp.MustCompile(`(?m)^version = (\d+)$`)

// readFormats reads the files of a node that has stopped cleanly, so that the test need not believe
// what a node reports. It leaves out caches, which either version can rebuild.
func readFormats(data string) (formats, error) {
	databases, err := readDatabases(data)
	if err != nil {
		return nil, err
	}
	found := make(formats)
	for name, b := range databases {
		found[name] = binary.BigEndian.Uint32(b[databaseVersionOffset:])
		found[name+" checksums"] = uint32(b[reservedOffset])
	}

	identity, err := os.ReadFile(filepath.Join(data, "node.toml"))
	if err != nil {
		return nil, err
	}
	match := layoutVersion.FindSubmatch(identity)
	if match == nil {
		return nil, fmt.Errorf("node.toml in %s has no version", data)
	}
	layout, _ := strconv.Atoi(string(match[1])) // it consists of digits
	found["node.toml"] = uint32(layout)

	segments, _ := filepath.Glob(filepath.Join(data, "log", "*.log")) // the pattern is valid
	if len(segments) == 0 {
		return nil, fmt.Errorf("%s has no log", data)
	}
	newest, err := os.ReadFile(segments[len(segments)-1]) // the others change their version when they are compressed
	if err != nil {
		return nil, err
	}
	found["log"] = binary.LittleEndian.Uint32(newest[segmentVersionOffset:])
	return found, nil
}

// hasChecksums returns an error unless all of a host's replicas have page checksums. It may be running.
func (h *host) hasChecksums() error {
	shards, _ := filepath.Glob(filepath.Join(h.data, "shards", "*.db")) // the pattern is valid
	for _, name := range append(shards, filepath.Join(h.data, "directory.db")) {
		b, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		if len(b) < pagesum.PageSize || b[reservedOffset] != pagesum.Reserved {
			return fmt.Errorf("%s has no checksums", name)
		}
	}
	return nil
}

func databaseChecksums(data string) (map[string]uint32, error) {
	databases, err := readDatabases(data)
	sums := make(map[string]uint32)
	for name, b := range databases {
		sums[name] = crc32.ChecksumIEEE(b)
	}
	return sums, err
}

// readDatabases returns the contents of a stopped node's databases, by file.
func readDatabases(data string) (map[string][]byte, error) {
	dir := os.DirFS(data)
	shards, _ := fs.Glob(dir, "shards/*.db") // the pattern is valid
	if len(shards) == 0 {
		return nil, fmt.Errorf("%s has no shards", data)
	}
	databases := make(map[string][]byte)
	for _, name := range append(shards, "directory.db", "logons.db") {
		if wal, err := fs.Stat(dir, name+"-wal"); err == nil && wal.Size() > 0 {
			return nil, fmt.Errorf("%s in %s was not closed", name, data)
		}
		b, err := fs.ReadFile(dir, name)
		if err != nil {
			return nil, err
		}
		databases[name] = b
	}
	return databases, nil
}
