package cluster

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/iotest"

	"github.com/covey-mail/covey"
)

// parts answers questions for the parts of a body, and counts them.
func parts(requests *int, list ...string) *remoteBody {
	return &remoteBody{fetch: func(n int) ([]byte, error) {
		*requests++
		if n >= len(list) {
			return nil, covey.Errorf(covey.NotFound, "part %d", n)
		}
		return []byte(list[n]), nil
	}}
}

func TestBodyOfAnotherNode(t *testing.T) {
	requests := 0
	const text = "one, two and three"
	b := parts(&requests, "one, ", "two and ", "three")
	if err := iotest.TestReader(io.NewSectionReader(b, 0, int64(len(text))), []byte(text)); err != nil {
		t.Error(err)
	}
	got, err := io.ReadAll(io.NewSectionReader(b, 0, 1<<60))
	if string(got) != text || err != nil {
		t.Errorf("%q, %v", got, err)
	}
	one := parts(&requests, text)
	requests = 0
	for range 10 {
		if n, err := one.ReadAt(make([]byte, 4), 3); n != 4 || err != nil {
			t.Errorf("%d octets, %v", n, err)
		}
	}
	if requests != 1 {
		t.Errorf("asked %d times for one part", requests)
	}
	if n, err := one.ReadAt(make([]byte, 4), 1000); n != 0 || err != io.EOF {
		t.Errorf("behind the end: %d octets, %v", n, err)
	}
}

func TestBodyThatIsGone(t *testing.T) {
	requests := 0
	if _, err := parts(&requests).ReadAt(make([]byte, 1), 0); !errors.Is(err, covey.NotFound) {
		t.Errorf("no body: %v", err)
	}
	b := parts(&requests, "12345", "67890")
	if _, err := io.ReadAll(io.NewSectionReader(b, 0, 100)); err != nil {
		t.Fatal(err)
	}
	b.fetch = func(int) ([]byte, error) { return bytes.Repeat([]byte("x"), 7), nil }
	if _, err := b.ReadAt(make([]byte, 1), 0); !errors.Is(err, covey.Corrupt) {
		t.Errorf("a part that has changed: %v", err)
	}
}
