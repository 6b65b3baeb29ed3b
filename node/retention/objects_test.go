package retention

import (
	"testing"

	"github.com/covey-mail/covey/internal/calendar/collection/objecttest"
	"github.com/covey-mail/covey/mailbox"
)

func TestDeletedObjectsAreTrimmedToTheQuota(t *testing.T) {
	f := newFixture(t)
	objects := objecttest.Open(t, mailbox.Objects{Account: f.mail.Service.Account(1, 1, 0)})
	objects.Set("default/a=1", "contacts/b=1")
	objects.Remove("default/a", "contacts/b")
	f.delete(1)
	f.pass("without a quota", []uint64{1, 2, 3})
	f.quota = messageSize
	f.pass("with a quota", []uint64{3})
}
