package delivery_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// A report comes to its sender once, whatever they hold already; with it, what it speaks of
// is done with.
func TestReport(t *testing.T) {
	for _, sender := range []string{"a", "b", "both"} { // in the shard of the message, in another one, in both
		o := newOffice(t)
		o.sent(text, "x@one.example")
		number := o.leaving(1)[0].Number
		entry := storage.Selection{Message: number, Recipients: []uint32{0}}
		about := storage.Report{Selection: entry}
		report := func(text string) error {
			return o.Report(t.Context(), 1, covey.Address{Local: sender, Domain: "example.org"}, []byte(text), about)
		}
		if err := report(text); !errors.Is(err, covey.Conflict) {
			t.Errorf("before there is anything to tell: %v", err)
		}
		if _, err := o.c.Propose(t.Context(), 1, storage.ChangeOutgoing{Selection: entry, Change: storage.GiveUp, Time: o.c.Now()}); err != nil {
			t.Fatal(err)
		}
		answers := 0
		o.c.Lose(func(_ covey.ShardID, cmd storage.Command) bool { // the first one
			if _, ok := cmd.(storage.Deliver); ok {
				answers++
			}
			return answers == 1
		})
		if err := report(bigText); err != nil {
			t.Fatal(err)
		}
		if err := report(bigText); !errors.Is(err, covey.Conflict) {
			t.Errorf("a second time: %v", err)
		}
		r, err := o.c.Local(1)
		if err != nil {
			t.Fatal(err)
		}
		rest, err := r.Queue(0, 10) // for the queue to bring
		if err != nil {
			t.Fatal(err)
		}
		here := o.inbox(t, 1, 1)
		if len(here)+len(rest) != len(o.to(sender)[0].Targets) || len(o.leaving(1)) != 0 {
			t.Errorf("%s: %d reports in the shard, %d to be brought, %d messages leave", sender, len(here), len(rest), len(o.leaving(1)))
		}
		if len(here) > 0 && here[0] != "Return-Path: <>\r\nDelivered-To: a@example.org\r\n"+bigText {
			t.Errorf("got %.100q", here[0])
		}
	}
}

// Nobody is there any more, and it is said so.
func TestReportToNobody(t *testing.T) {
	o := newOffice(t)
	err := o.Report(t.Context(), 1, covey.Address{Local: "gone", Domain: "example.org"}, []byte(strings.Repeat("x", 10)), storage.Report{})
	if !errors.Is(err, covey.NotFound) {
		t.Errorf("%v, want NotFound", err)
	}
}
