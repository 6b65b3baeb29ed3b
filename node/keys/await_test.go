package keys

import (
	"context"
	"errors"
	"testing"
)

func TestAwait(t *testing.T) {
	w := newWorld(t)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if name, err := w.Await(ended, "other.example"); name != "" || err != nil {
		t.Errorf("a domain that gets no key: %q, %v", name, err)
	}
	if name, err := w.Await(ended, "example.org"); !errors.Is(err, context.Canceled) {
		t.Errorf("before the key is created: %q, %v", name, err)
	}
	got := make(chan string)
	go func() {
		name, _ := w.Await(t.Context(), "example.org")
		got <- name
	}()
	if err := w.maintain(t.Context()); err != nil {
		t.Error(err)
	}
	if name := <-got; name == "" || name != w.Current("example.org") {
		t.Errorf("got key %q", name)
	}
}
