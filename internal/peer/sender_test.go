package peer

import (
	"errors"
	"testing"
)

func TestUrgentFrameOvertakesFullQueue(t *testing.T) {
	var s sender
	s.init(4 << 20)
	data := outgoing{header: header{typ: framePost, size: 1 << 10}}
	var err error
	for err == nil {
		err = s.put(data)
	}
	if !errors.Is(err, errQueueFull) {
		t.Fatal(err)
	}
	s.take() // the writer has begun
	for s.put(data) == nil {
	}
	urgent := data
	urgent.urgent = true
	if err := s.put(urgent); err != nil {
		t.Fatalf("urgent frame: %v", err)
	}
	if next := s.take(); !next[0].urgent {
		t.Error("the urgent frame waits behind the others")
	}
	for len(s.take()) > 0 {
	}
	if s.bytes != 0 {
		t.Errorf("the empty queue counts %d bytes", s.bytes)
	}
}
