package node

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

func TestTraceByDomainWithSubjects(t *testing.T) {
	t.Parallel()
	var log logBuffer
	cfg := onlySMTP(config(t.TempDir()))
	cfg.Logger = log.logger()
	n := withUsers(t, cfg)
	f := &tenants{t: t, n: n}
	call(t, n, ops.DomainAdd, admin.Name{Name: rival})
	call(t, n, ops.UserAdd, admin.UserRequest{Address: rivalUser, NoPassword: true})
	call(t, n, ops.RoleSet, admin.RoleRequest{Address: bobAddr, Role: admin.Operator})
	call(t, n, ops.AliasAdd, admin.Alias{Address: "it@example.org", Targets: []string{bobAddr}})
	call(t, n, ops.AliasAdd, admin.Alias{Address: "info@example.org", Targets: []string{rivalUser}})
	mail := func(from, to, id string) {
		dial(t, n, "smtp").say("EHLO client.example.net", "250 ", "MAIL FROM:<"+from+">", "250", "RCPT TO:<"+to+">", "250", "DATA", "354",
			"Message-ID: <"+id+"@ids.test>\r\nSubject: =?utf-8?q?Pl=C3=A4ne_=0A"+id+"?=\r\n\r\nbody\r\n.", "250", "QUIT", "221")
	}
	mail("carol@Shop.test", aliceAddr, "early")
	call(t, n, ops.ClusterSet, admin.Settings{TraceSubjects: new(true)})
	mail("carol@shop.test", aliceAddr, "own")
	mail("carol@shop.test", "it@example.org", "admin")
	mail("carol@shop.test", rivalUser, "rival")
	mail("carol@shop.test", "info@example.org", "alias")
	mail("dave@workshop.test", aliceAddr, "other")

	operator, domainAdmin := f.as(admin.Operator), f.as(admin.DomainAdmin, "example.org")
	expect := func(ctx context.Context, name string, want ...string) {
		t.Helper()
		answer, err := control.Run(ctx, n.control, ops.Trace, admin.TraceRequest{Name: name})
		var got []string
		for _, e := range answer.Entries {
			if id, _, ok := strings.Cut(strings.Trim(e.MessageID, "<"), "@"); ok {
				got = append(got, id+":"+e.Subject)
			}
		}
		slices.Sort(got)
		if d := cmp.Diff(want, got); err != nil || d != "" {
			t.Errorf("trace of %s: %v (-want +got):\n%s", name, err, d)
		}
	}
	expect(operator, "SHOP.test", "admin:Pläne admin", "alias:Pläne alias", "early:", "own:Pläne own", "rival:Pläne rival")
	expect(operator, "@"+rival, "rival:Pläne rival")
	expect(operator, "ids.test")
	expect(domainAdmin, "shop.test", "admin:", "alias:", "early:", "own:Pläne own")
	expect(domainAdmin, rival)
	if text := log.String(); !strings.Contains(text, "own@ids.test") || strings.Contains(text, "Pläne") {
		t.Errorf("the system's log must have the Message-ID but no subject:\n%s", text)
	}
	call(t, n, ops.ClusterSet, admin.Settings{TraceSubjects: new(false)})
	expect(operator, rival, "rival:")
}
