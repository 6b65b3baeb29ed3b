package storage

import (
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

func TestHighestAccount(t *testing.T) {
	s := OpenMemory(Config{})
	defer s.Close()
	body := Body{Inline: []byte("x"), Size: 1}
	id := covey.DeliveryID{Node: 1, Boot: 1, Seq: 1}
	for i, step := range []struct {
		command Command
		want    covey.AccountID
	}{
		{Deliver{ID: id, Time: noon, Recipients: []Recipient{{Account: 5, Mailbox: Inbox}}, Body: body}, 5},
		{Enqueue{ID: id, Time: noon, Rest: []Rest{{Shard: 2, Account: 70, Mailbox: Inbox, Address: "a@example.org"}}}, 70},
	} {
		if r := s.Apply([]seglog.Command{entry(uint64(i+2), step.command)})[0].(*Result); r.Err != nil {
			t.Fatal(r.Err)
		}
		if got, err := HighestAccount(s); got != step.want || err != nil {
			t.Errorf("after %T: %d, %v; want %d", step.command, got, err, step.want)
		}
	}
}

func TestHighestOfAnAccountSet(t *testing.T) {
	set := accountSet{}
	for _, id := range []covey.AccountID{1, 63, 64, idsPerPage - 1, idsPerPage, 7*idsPerPage + 130} {
		if set.add(id); set.highest() != id {
			t.Errorf("highest is %d, want %d", set.highest(), id)
		}
	}
}
