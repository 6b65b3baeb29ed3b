package process

import (
	"io"
	"os"
	"path/filepath"
)

// plainSegment is how an uncompressed log segment begins; see storage/seglog/format.go.
const plainSegment = "CoveyLog\x01\x00\x00\x00"

// Segments counts the log segments in a data directory. It reads the files, so that a test need not
// believe what the node reports. The node may be running.
func Segments(data string) (plain, compressed int) {
	names, _ := filepath.Glob(filepath.Join(data, "log", "*.log")) // the pattern is valid
	for _, name := range names {
		f, err := os.Open(name)
		if err != nil {
			continue // it has just been removed
		}
		var start [len(plainSegment)]byte
		_, err = io.ReadFull(f, start[:])
		_ = f.Close() // it was only read
		switch {
		case err != nil:
		case string(start[:]) == plainSegment:
			plain++
		default:
			compressed++
		}
	}
	return plain, compressed
}
