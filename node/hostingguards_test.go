package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

func TestForcedRemovalHoldsTheMailThatASuspensionStopped(t *testing.T) {
	const primary, alias = "other.example", "second.example"
	for name, c := range map[string]struct{ sender, suspended, removed string }{
		"a domain":                        {"zoe@" + primary, primary, primary},
		"an alias for a suspended domain": {"own@" + alias, primary, alias},
		"a domain with a suspended alias": {"zoe@" + alias, alias, primary},
	} {
		t.Run(name, func(t *testing.T) {
			f := newPlannedDomain(t)
			addNeighbor(t, f.n)
			call(t, f.n, ops.DomainSet, admin.DomainRequest{Domain: primary, Options: map[string]string{option.MaxAccounts: "5"}})
			call(t, f.n, ops.DomainAdd, admin.Name{Name: alias})
			login := "zoe@" + primary
			if c.removed == alias {
				login = call(t, f.n, ops.UserAdd, admin.UserRequest{Address: c.sender, Hash: new(cheapPassword)}).Address
			}
			call(t, f.n, ops.AliasAdd, admin.Alias{Address: "@" + alias, Targets: []string{"@" + primary}})
			d := dial(t, f.n, "submission")
			d.say("EHLO client.example.net", "250 ", "AUTH PLAIN "+plainAuth(login), "235", "MAIL FROM:<"+c.sender+">", "250", "RCPT TO:<victim@far.example>", "250")
			d.say("DATA", "354", "From: "+c.sender+"\r\nSubject: hello\r\n\r\nbody\r\n.", "250", "QUIT", "221")
			setSuspended(t, f.n, c.suspended, "on")
			call(t, f.n, ops.QueueHold, admin.HoldRequest{})
			waitFor(t, "the suspension's mark", func() bool { return len(suspendedRecipients(t, f.n)) == 1 })

			call(t, f.n, ops.DomainRemoveAll, ops.DomainRemoval{Domain: c.removed, Force: true})
			queue := leaving(t, f.n, admin.OutgoingRequest{})
			if len(queue) != 1 || queue[0].Recipients[0].State != "held" || queue[0].Recipients[0].Reply != fixedtext.HeldByOperator {
				t.Errorf("the mail has no hold that outlasts the suspension: %+v", queue)
			}
		})
	}
}

func TestUndeleteDoesNotEndAnOperatorsHold(t *testing.T) {
	f := newPlannedDomain(t)
	first := call(t, f.n, ops.UserAdd, admin.UserRequest{Address: "x@example.org", Hash: new(cheapPassword)})
	adminCall(f, ops.UserRemove, admin.Name{Name: first.Address})
	adminCall(f, ops.UserAdd, admin.UserRequest{Address: first.Address, Hash: new(cheapPassword)})
	call(t, f.n, ops.SendingHold, admin.HoldAccountRequest{Address: first.Address})
	adminCall(f, ops.UserRemove, admin.Name{Name: first.Address})
	revive := admin.UndeleteRequest{DeletedRequest: admin.DeletedRequest{Name: fmt.Sprintf("id:%d", first.ID)}}
	if !adminCall(f, ops.Undelete, revive).Revived {
		t.Fatal("the first account has not been revived")
	}
	f.wantHoldLocked(first.Address)
}

// Removing an account frees its quota, so repeated copies could store any amount of mail.
func TestDomainAdminCannotCopyMailBeyondAQuota(t *testing.T) {
	f := newPlannedDomain(t)
	f.submit(aliceAddr, bobAddr)
	waitFor(t, "bob's message", bobHasMail(t, f.n))
	adminCall(f, ops.UserRemove, admin.Name{Name: bobAddr})
	adminCall(f, ops.UserAdd, admin.UserRequest{Address: "small@example.org", Hash: new(cheapPassword), Quota: new(int64(10))})
	request := admin.UndeleteRequest{DeletedRequest: admin.DeletedRequest{Name: bobAddr}, Into: "small@example.org"}
	if _, err := control.Run(f.admin, f.n.control, ops.Undelete, request); !errors.Is(err, covey.Limit) {
		t.Fatalf("got %v, want Limit", err)
	}
	if u := call(t, f.n, ops.Undelete, request); u.Messages != 1 || !u.OverQuota {
		t.Errorf("an operator's copy: %+v", u)
	}
	request.Into = aliceAddr
	if u := adminCall(f, ops.Undelete, request); u.Messages != 1 {
		t.Errorf("a copy that fits: %+v", u)
	}
}

func TestPendingHidesEarlierDeliveriesFromOtherCustomers(t *testing.T) {
	t.Parallel()
	s := newSignup(t)
	s.setPending("firm.test", "off")
	s.submit(signupCEO)
	s.expect("the delivery", signupCopies{}, signupCopies{hosted: 1})
	s.awaitNextSecond()
	sender := s.adminOf("example.org")
	shown := func() string {
		return fmt.Sprint(runAs(sender, s, ops.Trace, admin.TraceRequest{Name: aliceAddr}).Entries)
	}
	s.setPending("firm.test", option.On)
	if got := shown(); strings.Contains(got, signupCEO) {
		t.Errorf("the trace shows %s", got)
	}
}

func TestPendingNamesTheDomainAliasesThatStayActive(t *testing.T) {
	f := newPlannedDomain(t)
	call(t, f.n, ops.AliasAdd, admin.Alias{Address: "@free.example", Targets: []string{"@example.org"}})
	operator := f.as(admin.Operator)
	setPending := func(domain string) (notices string) {
		ctx := notice.With(operator, func(text string) { notices += text })
		request := admin.DomainRequest{Domain: domain, Options: map[string]string{option.Pending: option.On}}
		if _, err := control.Run(ctx, f.n.control, ops.DomainSet, request); err != nil {
			t.Fatal(err)
		}
		return notices
	}
	wantNamed := func(got string, want bool) {
		t.Helper()
		if strings.Contains(got, "free.example") != want {
			t.Errorf("the notices are %q", got)
		}
	}
	wantNamed(setPending("example.org"), true)
	setPending("free.example")
	wantNamed(setPending("example.org"), false)
}

func TestLikelyMistakesInASignUpGetNotices(t *testing.T) {
	f := newPlannedDomain(t)
	operator := f.as(admin.Operator)
	var notices string
	ctx := notice.With(operator, func(text string) { notices += text })
	check := func(err error, want string) {
		t.Helper()
		if err != nil || !strings.Contains(notices, want) || (want == "") != (notices == "") {
			t.Errorf("got %q, %v; want %q", notices, err, want)
		}
		notices = ""
	}
	plan := func(op ops.Op[admin.DomainRequest, admin.Done], total, standard string) error {
		options := map[string]string{option.Pending: option.On, option.TotalQuota: total, option.DefaultQuota: standard}
		_, err := control.Run(ctx, f.n.control, op, admin.DomainRequest{Domain: "new.example", Options: options})
		return err
	}
	check(plan(ops.DomainAddWithOptions, "50", "5"), "forget a unit")
	check(plan(ops.DomainSet, "1GiB", "100GiB"), "exceeds its total quota")
	check(plan(ops.DomainSet, "50GiB", "5GiB"), "")
	_, err := control.Run(ctx, f.n.control, ops.AliasAdd, admin.Alias{Address: "@free.example", Targets: []string{"@new.example"}})
	check(err, "free.example is an alias for a pending domain")

	summary := call(t, f.n, ops.SummarizeDNS, admin.DiagnoseRequest{})
	if summary.Pending != 1 {
		t.Errorf("the DNS summary is %+v", summary)
	}
}
