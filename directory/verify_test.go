package directory

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/feature/storedlevel"
)

func TestFlippedBitDoesNotLookTooNew(t *testing.T) {
	t.Parallel()
	cfg := Config{Path: filepath.Join(t.TempDir(), "directory.db"), Checksums: true}
	s := openAt(t, cfg)
	const hugeLevel, userVersionOffset = "\x71\x72\x73\x74", 60
	if err := s.db.exec("UPDATE meta SET level = 0x71727374"); err != nil {
		t.Fatal(err)
	}
	s.Close()
	if storedlevel.CheckFile(durable.OS(), "", cfg.Path, Level) == nil {
		t.Fatal("the level in an intact page was accepted")
	}
	sound, err := os.ReadFile(cfg.Path)
	if err != nil {
		t.Fatal(err)
	}
	for _, offset := range []int{userVersionOffset, bytes.Index(sound, []byte(hugeLevel))} {
		data := bytes.Clone(sound)
		data[offset] ^= 1
		if err := os.WriteFile(cfg.Path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := storedlevel.CheckFile(durable.OS(), "", cfg.Path, Level); err != nil {
			t.Errorf("offset %d: %v", offset, err)
		}
		if _, err := OpenState(cfg); !damage.Is(err) {
			t.Errorf("offset %d: got %v, want damage", offset, err)
		}
	}
}
