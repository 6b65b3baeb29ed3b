package node

import (
	"net/url"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

func TestErasedDraftDoesNotReturnFromItsAutosave(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"purged", "expired", "not retained"} {
		t.Run(how, func(t *testing.T) {
			n := withUsers(t, onTheWeb(config(t.TempDir())))
			b := browse(t, n, "http")
			b.logIn("alice@example.org", "secret")
			for _, subject := range []string{"Unwanted", "Unrelated"} {
				f := b.get("/write").form(t, "subject")
				f.Set("subject", subject)
				b.upload("/keep", f).did(t)
				b.post("/settle", url.Values{"id": {f.Get("id")}}).did(t)
				f.Set("text", subject+" typing")
				b.upload("/keep", f).did(t)
			}
			keepNothing := admin.Settings{KeepDeleted: new(int64(0))}
			if how == "not retained" {
				call(t, n, ops.ClusterSet, keepNothing)
			}
			imap(t, n, "imap").say("a3 SELECT Drafts", "a3 OK", `a4 STORE 1 +FLAGS (\Deleted)`, "a4 OK", "a5 EXPUNGE", "a5 OK")
			switch how {
			case "purged":
				call(t, n, ops.DeletedPurge, admin.DeletedRequest{Name: "alice@example.org"})
			case "expired":
				call(t, n, ops.ClusterSet, keepNothing)
			}

			result := call(t, n, ops.CompactStart, admin.CompactRequest{Erase: true})
			servertest.WaitFor(t, "the end of the erasure", func() bool {
				result = call(t, n, ops.CompactStatus, admin.CompactRequest{})
				return result.Nodes[0].State != admin.CompactRunning
			})
			if result.Nodes[0].State != admin.CompactDone || result.Autosaves != 1 {
				t.Errorf("got %+v, want it done with 1 autosave left alone", result)
			}
			if n.engine.directory.LastErasure().IsZero() {
				t.Error("the erasure was not recorded")
			}
			b.get("/?folder=Drafts").expect(t, "Unrelated typing").without(t, "Unwanted")
		})
	}
}
