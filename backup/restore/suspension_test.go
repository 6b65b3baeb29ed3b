package restore

import (
	"testing"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/storage"
)

// The queue holds suspended mail again. If it were restored as held, lifting the suspension would not release it.
func TestRestoreKeepsASuspension(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	a := c.addAccount("a")
	const domain = "example.org"
	for _, text := range []string{option.On, "", option.On} {
		if err := (directory.Options{Directory: c.dir}).ChangeDomain(t.Context(), domain, map[string]string{option.Suspended: text}); err != nil {
			t.Fatal(err)
		}
	}
	out := &storage.Outgoing{Envelope: storage.Envelope{Account: a.ID}, Recipients: remote("suspended", "held")}
	n := c.deliver(1, text("waits"), storage.Deliver{Outgoing: out}).Placed[0].Outgoing
	c.apply(1,
		storage.ChangeOutgoing{Selection: storage.Selection{Message: n}, Change: storage.Hold, Time: time.Now(), Reason: fixedtext.DomainSuspended},
		storage.ChangeOutgoing{Selection: storage.Selection{Message: n, Recipients: []uint32{1}}, Change: storage.Hold, Time: time.Now()})

	restored, _ := restoreInto(t, c.backup(), 1)
	want := directory.Hosting{Directory: c.dir}.Suspension(domain)
	got := directory.Hosting{Directory: restored.dir}.Suspension(domain)
	if !got.Active || got.Lifted.IsZero() || !got.Lifted.Equal(want.Lifted) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if r := restored.outgoing(1)[0].Recipients; len(r) != 2 || r[0].Held || !r[1].Held || r[1].Suspended() {
		t.Errorf("only the operator's hold must remain: %+v", r)
	}
}
