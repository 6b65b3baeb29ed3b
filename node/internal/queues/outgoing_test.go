package queues

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/storage"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// letter is a message of ann's to one who waits, one who has it and one who failed.
func letter(number uint64) storage.OutgoingMessage {
	to := func(address, domain string, state storage.RecipientState) storage.OutgoingRecipient {
		return storage.OutgoingRecipient{Addressee: storage.Addressee{Address: address, Domain: domain}, State: state}
	}
	m := storage.OutgoingMessage{
		Number: number, ID: covey.DeliveryID{Node: 1, Boot: 2, Seq: number}, Time: noon.Add(time.Duration(number) * time.Hour), Sender: "Ann@example.org",
		Recipients: []storage.OutgoingRecipient{
			to("bea@bücher.example", "xn--bcher-kva.example", storage.Waiting), to("kai@other.example", "other.example", storage.Delivered),
			to("zoe@other.example", "other.example", storage.Failed),
		},
	}
	for i := range m.Recipients {
		m.Recipients[i].Number = uint32(i)
	}
	return m
}

func TestWhichMailIsMeant(t *testing.T) {
	m := letter(0)
	report := letter(0)
	report.Sender = ""
	for _, tt := range []struct {
		name string
		r    admin.OutgoingRequest
		m    storage.OutgoingMessage
		want []uint32
	}{
		{"everything", admin.OutgoingRequest{}, m, []uint32{0, 2}},
		{"all recipients", admin.OutgoingRequest{All: true}, m, []uint32{0, 1, 2}},
		{"domain", admin.OutgoingRequest{To: "OTHER.example"}, m, []uint32{2}},
		{"domain in ASCII", admin.OutgoingRequest{To: "xn--bcher-kva.example"}, m, []uint32{0}},
		{"domain in Unicode", admin.OutgoingRequest{To: "@bücher.example"}, m, []uint32{0}},
		{"recipient in ASCII", admin.OutgoingRequest{To: "Bea@xn--bcher-kva.example"}, m, []uint32{0}},
		{"part of a domain", admin.OutgoingRequest{To: "example"}, m, nil},
		{"recipient", admin.OutgoingRequest{To: "<Zoe@other.example>"}, m, []uint32{2}},
		{"recipient who has it", admin.OutgoingRequest{To: "kai@other.example"}, m, nil},
		{"sender", admin.OutgoingRequest{From: "ann@EXAMPLE.org"}, m, []uint32{0, 2}},
		{"domain of the sender", admin.OutgoingRequest{From: "example.org"}, m, []uint32{0, 2}},
		{"another sender", admin.OutgoingRequest{From: "nn@example.org"}, m, nil},
		{"reports", admin.OutgoingRequest{From: "<>"}, report, []uint32{0, 2}},
		{"no reports", admin.OutgoingRequest{From: "<>"}, m, nil},
		{"sender of a report", admin.OutgoingRequest{From: "example.org"}, report, nil},
		{"id", admin.OutgoingRequest{Deliveries: []string{"x", "0000000000000001-2-0"}}, m, []uint32{0, 2}},
		{"another id", admin.OutgoingRequest{Deliveries: []string{"0000000000000001-2-1"}}, m, nil},
		{"since", admin.OutgoingRequest{Since: noon}, m, []uint32{0, 2}},
		{"later", admin.OutgoingRequest{Since: noon.Add(1)}, m, nil},
		{"until", admin.OutgoingRequest{Until: noon}, m, nil},
		{"in between", admin.OutgoingRequest{Since: noon, Until: noon.Add(1)}, m, []uint32{0, 2}},
	} {
		var got []uint32
		for _, one := range matchingRecipients(&tt.r, &tt.m) {
			got = append(got, one.Number)
		}
		if d := cmp.Diff(tt.want, got); d != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, d)
		}
	}
}

// letters is a shard with so many messages that leave.
type letters struct {
	storage.OutgoingReader
	count uint64
}

// OutgoingAfter implements storage.OutgoingReader.
func (l letters) OutgoingAfter(after uint64, pageSize int) (list []storage.OutgoingMessage, err error) {
	for n := after + 1; n <= l.count && len(list)*3 < pageSize; n++ {
		list = append(list, letter(n))
	}
	return list, nil
}

// Pages are bounded by what they have, and by what was looked at for it.
func TestPagesOfOutgoingMail(t *testing.T) {
	const maxOutgoingScan = maxOutgoingReads * outgoingBatch / 3 // messages with three recipients
	from := letters{count: 3*maxOutgoingScan + 7}
	for _, tt := range []struct {
		name  string
		r     admin.OutgoingRequest
		pages int
		found int
	}{
		{"all", admin.OutgoingRequest{Limit: maxOutgoing}, 16, 3*maxOutgoingScan + 7},
		{"none", admin.OutgoingRequest{Limit: maxOutgoing, To: "nowhere.example"}, 3, 0},
		{"the last", admin.OutgoingRequest{Limit: 1, Deliveries: []string{letter(from.count).ID.String()}}, 4, 1},
	} {
		pages, found, last := 0, 0, uint64(0)
		for more := true; more; more = tt.r.After != 0 {
			list, next, err := findOutgoing(t.Context(), from, &tt.r)
			if err != nil || len(list) > tt.r.Limit {
				t.Fatalf("%s: %d messages, %v", tt.name, len(list), err)
			}
			for _, m := range list {
				if m.Number <= last {
					t.Fatalf("%s: message %d after %d", tt.name, m.Number, last)
				}
				last = m.Number
			}
			pages, found, tt.r.After = pages+1, found+len(list), next
		}
		if pages < tt.pages || pages > tt.pages+1 || found != tt.found {
			t.Errorf("%s: %d messages on %d pages, want %d on %d", tt.name, found, pages, tt.found, tt.pages)
		}
	}
}

func TestRequestsThatMakeNoSense(t *testing.T) {
	for _, r := range []admin.OutgoingRequest{
		{Limit: -1}, {Limit: maxOutgoing + 1}, {Deliveries: make([]string, maxOutgoing+1)}, {Change: "burn"}, {Change: admin.HoldOutgoing, All: true},
	} {
		if err := checkOutgoing(&r); !errors.Is(err, covey.Invalid) {
			t.Errorf("%+.200v: got %v", r, err)
		}
	}
}

// follower is a replica that passes commands on to its leader, and applies them with one result.
type follower struct {
	route.Groups
	result storage.Result
}

func (f *follower) ProposeOnce(context.Context, covey.ShardID, []byte) (any, error) {
	return &f.result, nil
}

// The operator is told what was changed, also if another node has come to lead since the mail was found.
func TestChangeUnderAnotherLeader(t *testing.T) {
	table := route.NewTable()
	table.Learn(1, 2, 9)
	groups := &follower{result: storage.Result{Outgoing: []storage.Selection{{Message: 7, Recipients: []uint32{0}}}}}
	shards := route.NewShards(route.Config{Self: 1, Table: table, Groups: groups})
	s := &Service{cfg: Config{Directory: directorytest.New(t), Shards: shards, Logger: slog.New(slog.DiscardHandler)}}
	m := letter(7)
	err := s.changeOne(t.Context(), &admin.OutgoingRequest{Shard: 1, Change: admin.HoldOutgoing}, &m)
	if want := letter(7).Recipients[:1]; err != nil || !cmp.Equal(m.Recipients, want) {
		t.Errorf("changed %+v, %v; want %+v", m.Recipients, err, want)
	}
}

func TestEndOfAHoldSkipsMailThatIsNotHeld(t *testing.T) {
	t.Parallel()
	r := admin.OutgoingRequest{Author: 1, OnlyAuthorHeld: true, Change: admin.ReleaseOutgoing, Limit: defaultOutgoing}
	found, next, err := findOutgoing(t.Context(), letters{count: 1000}, &r)
	if len(found) != 0 || next != 0 || err != nil {
		t.Errorf("got %d messages, next %d, error %v; want one empty page", len(found), next, err)
	}
}
