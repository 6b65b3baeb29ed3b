package move

import (
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection/objecttest"
	"github.com/covey-mail/covey/transfer"
)

func (w *world) objectsIn(shard covey.ShardID) objecttest.Account {
	return objecttest.Open(w.t, transfer.Objects{Client: transfer.NewClient(w.server.Serve), Account: transfer.Account{ID: user, Shard: shard}})
}

func TestStrayCopyWithOnlyCollections(t *testing.T) {
	inEmptyWorld(t, func(w *world) {
		w.home, w.version = 2, 1
		w.objectsIn(1).Set("work/new=1", "contacts/edited=1", "contacts/deleted=1")
		home := w.objectsIn(2)
		home.Set("contacts/edited=2", "contacts/deleted=1")
		home.Remove("contacts/deleted")
		w.runFor(time.Minute)
		home.Expect("work/new=1", "contacts/edited=2")
		if a := must(w.reader(1).Account(user)); a.Bytes > 0 {
			w.t.Errorf("the stray copy remains: %+v", a)
		}
	})
}
