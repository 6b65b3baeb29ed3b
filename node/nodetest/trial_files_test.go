package nodetest

import (
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

// A fileTree has the contents of a directory's regular files, by relative path.
type fileTree map[string][]byte

func readTree(t *testing.T, dir string) fileTree {
	tree := make(fileTree)
	noError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		tree[name], err = os.ReadFile(filepath.Join(dir, name))
		return err
	}))
	return tree
}

func (tree fileTree) write(t *testing.T, dir string) {
	for name, data := range tree {
		path := filepath.Join(dir, name)
		noError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		noError(t, os.WriteFile(path, data, 0o600))
	}
}

// A fileKind is a class of files in a data directory.
type fileKind string

const (
	shardDatabase     fileKind = "shard database"
	directoryDatabase fileKind = "directory.db"
	databaseWAL       fileKind = "WAL of a database"
	olderSegment      fileKind = "older log segment"
	newestSegment     fileKind = "newest log segment"
	identityFile      fileKind = "identity, lineage"
	otherFile         fileKind = "other file" // JSON, certificates, logons.db, text indexes and so on
)

func randomOf[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

// randomFileKind prefers the databases, where damage can do the most harm.
func randomFileKind(r *rand.Rand) fileKind {
	weight := func(kind fileKind, n int) []fileKind { return slices.Repeat([]fileKind{kind}, n) }
	return randomOf(r, slices.Concat(
		weight(shardDatabase, 42), weight(directoryDatabase, 22), weight(databaseWAL, 8), weight(olderSegment, 9),
		weight(newestSegment, 5), weight(identityFile, 2), weight(otherFile, 12),
	)...)
}

// filesByKind lists the files in a data directory that are not empty.
func filesByKind(t *testing.T, dir string) map[fileKind][]string {
	files := make(map[fileKind][]string)
	tree := readTree(t, dir)
	for _, name := range slices.Sorted(maps.Keys(tree)) {
		if len(tree[name]) > 0 {
			kind := kindOfFile(name)
			files[kind] = append(files[kind], name)
		}
	}
	segments := files[olderSegment]
	files[olderSegment], files[newestSegment] = segments[:len(segments)-1], segments[len(segments)-1:]
	return files
}

func kindOfFile(name string) fileKind {
	switch {
	case strings.HasPrefix(name, "logons.db"), strings.Contains(name, ".text/"):
		return otherFile
	case name == "directory.db":
		return directoryDatabase
	case strings.HasSuffix(name, ".db"):
		return shardDatabase
	case strings.HasSuffix(name, ".db-wal"):
		return databaseWAL
	case strings.HasPrefix(name, "log/") && strings.HasSuffix(name, ".log"):
		return olderSegment
	case name == "node.toml", name == "node.key", name == "lineage.json":
		return identityFile
	}
	return otherFile
}

// crashWithWALs leaves a node's files as a crash would. Kill alone closes the databases, which deletes their WALs.
func crashWithWALs(t *testing.T, n *Node) {
	synctest.Wait()
	files := readTree(t, n.Config.Node.Data)
	n.Kill()
	n.Wipe()
	files.write(t, n.Config.Node.Data)
}

// fillWAL sets and clears flags until a shard commits its transaction, which it does only after many changes.
func fillWAL(t *testing.T, n *Node) {
	toggle := []string{"SELECT INBOX", `STORE 1:* +FLAGS.SILENT (\Draft)`, `STORE 1:* -FLAGS.SILENT (\Draft)`}
	WaitFor(t, "a WAL has frames", func() bool {
		runIMAP(t, n, sampleUsers()[0], slices.Repeat(toggle, 4)...)
		synctest.Wait()
		return len(filesByKind(t, n.Config.Node.Data)[databaseWAL]) > 0
	})
}

// A damageKind is what happens to a file.
type damageKind string

const (
	flippedBit  damageKind = "flipped bit"
	zeroedBlock damageKind = "zeroed block"
	truncation  damageKind = "truncation"
	missingFile damageKind = "missing file"
)

const diskBlock = 4096

// apply damages a file in place, because a node may have it open, and returns the offset.
func (kind damageKind) apply(t *testing.T, r *rand.Rand, path string) int {
	data, err := os.ReadFile(path)
	noError(t, err)
	at := usedOffset(r, data)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	noError(t, err)
	defer f.Close()
	switch kind {
	case flippedBit:
		_, err = f.WriteAt([]byte{data[at] ^ 1<<r.IntN(8)}, int64(at))
	case zeroedBlock:
		at -= at % diskBlock
		_, err = f.WriteAt(make([]byte, min(diskBlock, len(data)-at)), int64(at))
	case truncation:
		at = randomOf(r, 0, at, at-at%diskBlock, at-at%diskBlock)
		err = f.Truncate(int64(at))
	case missingFile:
		err = os.Remove(path)
	}
	noError(t, err)
	return at
}

// usedOffset selects a block with data, and a byte in it that is not zero. A uniform choice would mostly
// hit unused space, and rarely a small table or index.
func usedOffset(r *rand.Rand, data []byte) int {
	const minUsed = 20 // more than the header and checksum of an empty page
	for _, i := range r.Perm((len(data) + diskBlock - 1) / diskBlock) {
		var used []int
		for at := i * diskBlock; at < min((i+1)*diskBlock, len(data)); at++ {
			if data[at] != 0 {
				used = append(used, at)
			}
		}
		if len(used) >= minUsed {
			return randomOf(r, used...)
		}
	}
	return r.IntN(len(data))
}
