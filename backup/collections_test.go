package backup

import (
	"testing"

	"github.com/covey-mail/covey/internal/calendar/collection/objecttest"
	"github.com/covey-mail/covey/transfer"
)

func TestCollectionsRaiseTheManifestVersion(t *testing.T) {
	f := newFixture(t, 2, 2)
	f.deliver(1, 1, 100)
	expect := func(when string, want byte) {
		r := f.run()
		got := must(f.repo.getManifest(f.ctx, runsPrefix+r.ID)).encode()[0]
		if got != want || r.Messages != 1 {
			t.Errorf("%s: version %d with %d messages, want %d with 1", when, got, r.Messages, want)
		}
	}
	expect("with only mail", 1)
	objecttest.Open(t, transfer.Objects{Client: f.direct, Account: f.account(1)}).Set("work/a=1")
	expect("with a calendar", 2)
	expect("without a change", 2)
	f.expectIntact()
}
