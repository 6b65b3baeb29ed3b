package pagesum

import (
	"bytes"
	"fmt"
	"syscall"
	"testing"

	"github.com/covey-mail/covey/internal/damage"
)

func TestFormatIsStable(t *testing.T) {
	page := &[PageSize]byte{1, 2, 3}
	Set(page, 6*PageSize)
	if got, want := fmt.Sprintf("%x", page[markerOffset:]), "436f76657943524349bbe2dd"; got != want {
		t.Errorf("got the reserved bytes %s, want %s", got, want)
	}
}

// A sparseFile has a valid page 1. Any other read returns err or, without one, zeros.
type sparseFile struct{ err error }

func (f sparseFile) ReadAt(p []byte, offset int64) (int, error) {
	if offset == 0 {
		return copy(p, EmptyDatabase()), nil
	}
	if f.err != nil {
		return 0, f.err
	}
	clear(p)
	return len(p), nil
}

func TestReaderFindings(t *testing.T) {
	for name, tt := range map[string]struct {
		offset int64
		err    error
		want   bool
	}{
		"lock page":   {offset: 1 << 30},
		"before it":   {offset: 1<<30 - PageSize, want: true},
		"after it":    {offset: 1<<30 + PageSize, want: true},
		"EIO":         {offset: PageSize, err: syscall.EIO, want: true},
		"other error": {offset: PageSize, err: syscall.ENOMEM},
	} {
		_, err := Reader{File: sparseFile{tt.err}, Size: 2 << 30}.ReadAt(make([]byte, PageSize), tt.offset)
		if damage.Is(err) != tt.want {
			t.Errorf("%s: got %v, want damage = %v", name, err, tt.want)
		}
	}
}

func FuzzVerify(f *testing.F) {
	f.Add([]byte{})
	f.Add(EmptyDatabase())
	f.Add(append(EmptyDatabase(), 0))
	f.Fuzz(func(t *testing.T, data []byte) {
		err := Reader{File: bytes.NewReader(data), Size: int64(len(data))}.Verify(t.Context())
		if err != nil && !damage.Is(err) {
			t.Errorf("got %v, want nil or damage", err)
		}
	})
}
