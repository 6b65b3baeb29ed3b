package storage

import (
	"path/filepath"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

func TestSliceOfLargeSummariesIsShort(t *testing.T) {
	const messages, size = 12, 200 << 10
	s := open(t, Config{Path: filepath.Join(t.TempDir(), "shard")})
	var box covey.MailboxID
	for i := range uint64(messages) {
		r := s.Apply([]seglog.Command{entry(i+1, Deliver{
			ID: covey.DeliveryID{Node: 1, Seq: i + 1}, Time: noon, Recipients: []Recipient{{Account: 1, Mailbox: Inbox}},
			Summary: make([]byte, size), Body: Body{Inline: []byte{byte(i)}, Size: 1},
		})})[0].(*Result)
		if r.Err != nil {
			t.Fatal(r.Err)
		}
		box = r.Placed[0].Mailbox
	}
	in, total := span{mailbox: box, uids: []UIDRange{{1, messages}}, summary: true}, 0
	for len(in.uids) > 0 {
		err := s.read(func() error {
			n := len(s.m.t.messages(&in, batchRows))
			if total += n; n*size > maxBatchSummaryBytes+size {
				t.Errorf("a slice has %d messages", n)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if total != messages {
		t.Errorf("got %d messages, want %d", total, messages)
	}
}
