package damage

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/covey-mail/covey"
)

func TestMark(t *testing.T) {
	err := fmt.Errorf("read shard 3: %w", Mark(syscall.EIO))
	if !Is(err) || covey.KindOf(err) != covey.Corrupt || !errors.Is(err, syscall.EIO) {
		t.Errorf("%v has lost its mark, kind or cause", err)
	}
	if want := "read shard 3: " + syscall.EIO.Error(); err.Error() != want {
		t.Errorf("got %q, want %q", err, want)
	}
	for _, other := range []error{Mark(nil), covey.Errorf(covey.Corrupt, "schema version 99 is too new")} {
		if Is(other) {
			t.Errorf("%v counts as damage", other)
		}
	}
}
