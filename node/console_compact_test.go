package node

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/servertest"
)

func TestConsoleCompaction(t *testing.T) {
	t.Parallel()
	_, u := withSpamConsole(t)
	u.get("/cluster").expect(200, `href="/cluster/compact"`)
	u.get("/cluster/compact").expect(200, "Idle", "Erase purged mail")
	u.post("/cluster/compact", "erase", "on").expect(200, "Erasure was started")
	servertest.WaitFor(t, "the end of the job", func() bool { return strings.Contains(u.get("/cluster/compact?part=jobs").body, "Done (erase)") })
	u.get("/cluster/compact").post("/cluster/compact/stop").expect(200, "Done (erase)")
}
