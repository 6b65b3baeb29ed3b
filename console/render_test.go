package console

import (
	"testing"
	"time"
)

// A server parses a page only when it is first requested, so a syntax error does not stop its start.
func TestEveryPageParses(t *testing.T) {
	t.Parallel()
	rd, err := newRenderer(time.Now)
	if err != nil {
		t.Fatal(err)
	}
	if len(rd.pages) == 0 {
		t.Fatal("no pages")
	}
	for name, parse := range rd.pages {
		if _, err := parse(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
