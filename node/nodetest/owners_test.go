package nodetest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

func TestBounceWaitsWithTheRemovedSender(t *testing.T) {
	f := startForwarding(t, 1, Options{Replicas: 1, Shards: 1})
	n := f.Nodes()[0]
	f.remote.Script(func(line string) mxstub.Step {
		if strings.HasPrefix(line, "RCPT") {
			return mxstub.Step{Reply: "451 4.3.0 Try again later"}
		}
		return mxstub.Step{}
	})
	const carl = "u1@example.org"
	if err := f.try("submission", carl, "x@far.example", textFrom(carl, "private")); err != nil {
		t.Fatal(err)
	}
	MustRun(t, n, ops.UserRemove, admin.Name{Name: carl})
	removed := MustRun(t, n, ops.UserRemoved, admin.RemovedPage{})[0]
	f.addUser(admin.UserRequest{Address: carl, Hash: new(saltedHash("secret"))})
	f.WaitFor("the message has bounced", func() bool {
		MustRun(t, n, ops.OutgoingMail, admin.OutgoingRequest{Shard: 1, Change: admin.BounceOutgoing})
		return f.queueIsEmpty()
	})
	if got := f.count(carl, "INBOX", "private"); got != 0 {
		t.Errorf("the new owner has %d bounces", got)
	}
	MustRun(t, n, ops.UserRemove, admin.Name{Name: carl})
	MustRun(t, n, ops.Undelete, undeleteRequest(fmt.Sprintf("id:%d", removed.ID), ""))
	f.await(carl, "INBOX", "private")
}

func (f *forwarding) queueIsEmpty() bool {
	return !slices.ContainsFunc(f.Nodes()[0].Status().Shards, func(sh admin.Shard) bool { return sh.Outgoing > 0 })
}

func TestDomainWithoutAMailbox(t *testing.T) {
	f := startForwarding(t, 1, Options{Replicas: 1})
	n := f.Nodes()[0]
	MustRun(t, n, ops.DomainAdd, admin.Name{Name: "b.example"})
	f.alias(admin.Alias{Address: "hr@b.example", Targets: []string{"gone@far.example"}})
	f.send("carol@good.example", "postmaster@b.example", "complaint")
	f.send("ceo@bank.example", "hr@b.example", "forged")
	f.send("eve@unknown.example", "hr@b.example", "undeliverable")
	warned := func() bool {
		return slices.ContainsFunc(n.Status().Problems, func(line string) bool { return strings.Contains(line, "postmaster of b.example") })
	}
	f.WaitFor("the forward has failed, and the status has a warning", func() bool { return n.Logged("msg=report") && warned() })
	f.addUser(admin.UserRequest{Address: "bob@b.example", Hash: new(saltedHash("secret"))})
	f.WaitFor("the queues are empty", func() bool {
		for _, sh := range n.Status().Shards {
			if sh.ID != covey.DirectoryShard {
				MustRun(t, n, ops.OutgoingMail, admin.OutgoingRequest{Shard: sh.ID, Change: admin.RetryOutgoing})
			}
		}
		return f.queueIsEmpty()
	})
	f.await("bob@b.example", "INBOX", "complaint")
	f.await("bob@b.example", "Junk", "forged")
	f.await("bob@b.example", "INBOX", "undeliverable")
	if got := max(f.count("u0@example.org", "INBOX", "Subject"), f.count("u0@example.org", "Junk", "Subject")); got > 0 || warned() {
		t.Errorf("the other domain has %d messages, and the warning is shown: %t", got, warned())
	}
}

func TestNullSenderForgeryIsNotForwarded(t *testing.T) {
	f := startForwarding(t, 1, Options{Replicas: 1, Configure: func(cfg *node.Config) { cfg.Node.Hostname = "mx.host.example" }})
	f.change(admin.UserRequest{Address: "u1@example.org", Forward: &admin.Forwarding{To: &[]string{"ann@far.example"}, KeepCopy: new(false)}})
	if err := f.try("smtp", "", "u1@example.org", textFrom("root@host.example", "forged")); err != nil {
		t.Fatal(err)
	}
	f.await("u1@example.org", "INBOX", "forged")
}
