package retention

import (
	"testing"
	"time"

	"github.com/covey-mail/covey/storage"
)

func TestRemovedMailExpiresButIsNotTrimmed(t *testing.T) {
	f := newFixture(t)
	f.delete(1, 1, 1, 1)
	if _, err := f.mail.Propose(f.Context(), 1, storage.HideRetained{Account: 1, IDs: []uint64{1, 3}, Removal: storage.Removal{ID: 7}}); err != nil {
		t.Fatal(err)
	}
	f.quota = 2 * messageSize
	f.pass("within the quota", []uint64{1, 2, 3, 4})
	f.quota = messageSize
	f.pass("with a lower quota", []uint64{1, 3, 4})
	f.mail.Advance(20*time.Hour + 30*time.Minute)
	f.pass("after the period", []uint64{3, 4})
}
