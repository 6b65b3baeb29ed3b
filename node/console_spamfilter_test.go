package node

import (
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func TestOverviewSaysThatTheSpamFilterIsOff(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	call(t, n, ops.SpamStatus, admin.Empty{}) // builds the first model
	u.logIn("alice").get("/").expect(200, "The spam filter is off", "needs 100 of each", "covey spam train --all")
}
