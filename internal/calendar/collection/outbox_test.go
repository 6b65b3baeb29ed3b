package collection

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

func meetingPut(version string) Put {
	return Put{Key: Key{Calendar, DefaultName}, Name: "m", Data: eventData("m", version), ScheduleTag: version, Private: []byte(version), Announce: []byte(version)}
}

func TestOutboxKeepsVersionsUntilAnnounced(t *testing.T) {
	h, ctx := newHarness(t, 0), t.Context()
	var replies []storage.RecordChange
	for i := range storage.MaxRecords {
		replies = append(replies, storage.RecordChange{Kind: storage.ReplyRecord, Key: fmt.Sprint(i)})
	}
	for batch := range slices.Chunk(replies, 100) {
		h.want(h.mail.ChangeRecords(ctx, batch...), nil)
	}
	marker := func() error {
		_, err := h.mail.Record(ctx, storage.ReplyRecord, storage.OutboxMarker)
		return err
	}
	for _, version := range []string{"1", "2"} {
		_, err := h.Put(ctx, meetingPut(version))
		h.want(err, nil)
	}
	h.want(h.DeleteAndAnnounce(ctx, Key{Calendar, DefaultName}, "m", nil, []byte("3")), nil)
	h.want(marker(), nil)
	h.want(h.mail.ChangeRecords(ctx, storage.RecordChange{Op: storage.DropRecords, Kind: storage.ReplyRecord}), nil)

	private := func(e *Entry) string {
		if e == nil {
			return ""
		}
		o, err := h.ReadVersion(ctx, e)
		h.want(err, nil)
		return string(o.Private)
	}
	list, err := h.Announcements(ctx)
	h.want(err, nil)
	var got []string
	for _, a := range list {
		h.want(marker(), nil)
		got = append(got, private(a.Old)+">"+private(a.New))
		for range 2 {
			h.want(h.Announced(ctx, a), nil)
		}
	}
	if want := []string{">1", "1>2", "2>"}; !slices.Equal(got, want) {
		t.Fatalf("got changes %q, want %q", got, want)
	}
	h.want(marker(), covey.NotFound)
	_, err = h.Version(ctx, list[0].New)
	h.want(err, covey.NotFound)
}

func TestMergeCopiesPrivateDataButNoOutbox(t *testing.T) {
	from, to, ctx := newHarness(t, 0), newHarness(t, 0), t.Context()
	p := meetingPut("1")
	_, err := from.Put(ctx, p)
	from.want(err, nil)
	_, err = to.Merge(ctx, from.Store, MergeOptions{})
	to.want(err, nil)
	o, err := to.Get(ctx, p.Key, p.Name)
	to.want(err, nil)
	if !bytes.Equal(o.Data, p.Data) || o.Size != int64(len(p.Data)) || string(o.Private) != "1" || o.ScheduleTag() != "1" {
		t.Errorf("got %+v with %q and %q", o.Entry, o.Data, o.Private)
	}
	if list, err := to.Announcements(ctx); len(list) > 0 || err != nil {
		t.Errorf("the outbox has %v, %v", list, err)
	}
}
