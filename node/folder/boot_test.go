package folder

import (
	"errors"
	"testing"

	"github.com/covey-mail/covey/internal/durable"
)

func TestAdvanceBoot(t *testing.T) {
	dir := t.TempDir()
	f, err := Open(durable.OS(), dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.AdvanceBoot(100), f.AdvanceBoot(50), f.Close()); err != nil {
		t.Fatal(err)
	}
	if f, err = Open(durable.OS(), dir); err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if f.Self.Boot != 100 {
		t.Errorf("boot %d, want 100", f.Self.Boot)
	}
}
