package nodetest

import (
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func TestWhoCanPostToEveryone(t *testing.T) {
	f := startForwarding(t, 1, Options{Replicas: 1})
	const all, outer = "all@example.org", "outer@example.org"
	post := func(user, to, subject string) error { return f.try("submission", user, to, textFrom(user, subject)) }
	f.alias(admin.Alias{Address: all, Everyone: new(true)})
	f.alias(admin.Alias{Address: outer, Targets: []string{all}})
	for _, to := range []string{all, outer} {
		f.rejects("550", f.try("smtp", "dan@good.example", to, textFrom("dan@good.example", "outsider")))
		f.rejects("550", f.try("smtp", "u1@example.org", to, textFrom("u1@example.org", "forged")))
		f.rejects("553", f.try("submission", "u1@example.org as "+to, "u2@example.org", textFrom(to, "as")))
	}
	if err := post("u1@example.org", outer, "hello"); err != nil {
		t.Fatal(err)
	}
	for _, u := range Users() {
		f.await(u, "INBOX", "hello")
	}
	f.WaitFor("a member's trace has the message", func() bool {
		return len(MustRun(t, f.Nodes()[0], ops.Trace, admin.TraceRequest{Name: "u3@example.org"}).Entries) > 0
	})

	MustRun(t, f.Nodes()[0], ops.AliasSendersAdd, admin.SendersRequest{Address: all, Senders: []string{"u2@example.org"}})
	f.rejects("550", post("u1@example.org", all, "member"))
	f.rejects("550", f.try("smtp", "u2@example.org", all, textFrom("u2@example.org", "forged")))
	if err := post("u2@example.org", all, "named"); err != nil {
		t.Fatal(err)
	}
	f.await("u1@example.org", "INBOX", "named")
}
