package route

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

func TestUnreadableFiltersDeferDelivery(t *testing.T) {
	cfg := storage.Config{Shard: 1, Path: filepath.Join(t.TempDir(), "shard"), Checksums: true}
	st, err := storage.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	st.Close() // so that the next State has not cached every page
	st, err = storage.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer st.Close()
	if err := os.Truncate(cfg.Path, 0); err != nil {
		t.Fatal(err)
	}
	s := NewShards(Config{
		Local: func(covey.ShardID) (storage.Reader, bool) { return st, true },
		Sort: func(_ covey.ShardID, command []byte) []byte {
			if string(command) == "filtered" {
				_, _ = st.Mailboxes(1)
			}
			return command
		},
	})
	if _, err := s.propose(t.Context(), 1, []byte("filtered")); !errors.Is(err, covey.Unavailable) {
		t.Errorf("got %v, want Unavailable", err)
	}
	if _, err := s.sort(1, []byte("plain")); err != nil {
		t.Errorf("a command that reads nothing: %v", err)
	}
}
