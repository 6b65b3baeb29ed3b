package shardview

import (
	"testing"
	"time"

	"github.com/covey-mail/covey/storage"
)

type fixedQueue struct {
	storage.OutgoingReader
	messages []storage.OutgoingMessage
}

func (q fixedQueue) OutgoingAfter(uint64, int) ([]storage.OutgoingMessage, error) {
	return q.messages, nil
}

// What a user has sent later does not wait for another server yet.
func TestWaitsSince(t *testing.T) {
	noon := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	later := noon.Add(48 * time.Hour)
	from := fixedQueue{messages: []storage.OutgoingMessage{
		{Time: noon.Add(time.Hour)},
		{Time: noon.Add(2 * time.Hour)},
		{Time: noon.Add(3 * time.Hour)},
	}}
	from.messages[0].NotBefore = later
	from.messages[1].NotBefore = later
	for hour, want := range map[int]int{2: 0, 3: 3, 9: 3} {
		got := oldestDue(from, noon.Add(time.Duration(hour)*time.Hour))
		if want == 0 && got != nil || want > 0 && (got == nil || !got.Equal(noon.Add(time.Duration(want)*time.Hour))) {
			t.Errorf("after %d hours: got %v, want %d hours", hour, got, want)
		}
	}
}
