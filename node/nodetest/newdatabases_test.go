package nodetest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/sqlitefile/pagesum"
)

func TestNewDatabasesFollowTheLevel(t *testing.T) {
	takesLongOrRaces(t)
	level := feature.PageChecksums.Level()
	for founderLevel, want := range map[uint32]pagesum.Format{level - 1: pagesum.Plain, level: pagesum.Checksummed} {
		c := New(t, Options{Shards: 1})
		founder := c.Node()
		founder.Level = founderLevel
		founder.Start()
		wantPageFormat(t, want, filepath.Join(founder.Config.Node.Data, "directory.db"))
		wantPageFormat(t, want, shardFile(founder, 1))

		joined := c.Node()
		joined.Start()
		wantPageFormat(t, want, filepath.Join(joined.Config.Node.Data, "directory.db"))
		c.Settle()
		wantPageFormat(t, want, shardFile(joined, 1))
	}
}

func wantPageFormat(t *testing.T, want pagesum.Format, path string) {
	t.Helper()
	data, err := os.ReadFile(path)
	noError(t, err)
	if got := pagesum.FormatOf(data); got != want {
		t.Errorf("%s has page format %d, want %d", path, got, want)
	}
}
