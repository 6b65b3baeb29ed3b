package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

// waysInto returns the requests with which an admin could read, divert or destroy the mail of an account.
func waysInto(c *stateCase) map[string][]roleCase {
	n, a := c.n, c.address
	id := fmt.Sprintf("id:%d", c.first.ID)
	users := requests[admin.UserRequest, admin.User]{n}
	removals := requests[admin.Name, admin.Removed]{n}.deny(c.name(), admin.Name{Name: id})
	return map[string][]roleCase{
		admin.UserAdd: users.deny(admin.UserRequest{Address: a, Hash: new(sha)}),
		admin.UserSet: users.deny(
			admin.UserRequest{Address: strings.ToUpper(a), Hash: new(sha)},
			admin.UserRequest{Address: a, NoSecondFactor: true},
			admin.UserRequest{Address: a, NoAppPasswords: true},
			admin.UserRequest{Address: a, Forward: &admin.Forwarding{To: &[]string{c.other}}}),
		admin.UserImport:    requests[admin.ImportRequest, admin.ImportResult]{n}.deny(admin.ImportRequest{Lines: []string{a + " " + sha}}),
		admin.UserInvite:    requests[admin.InviteRequest, admin.Invitation]{n}.deny(admin.InviteRequest{Address: a}),
		admin.UserInviteAll: requests[admin.InviteAllRequest, []admin.Invitation]{n}.deny(admin.InviteAllRequest{Addresses: []string{a}}),
		admin.UserSecure:    requests[admin.SecureRequest, admin.Secured]{n}.deny(admin.SecureRequest{Address: a}),
		admin.UserShare:     requests[admin.Share, admin.Share]{n}.deny(admin.Share{Address: a, Delegate: c.other}),
		admin.UserLeave: requests[admin.LeaveRequest, admin.MailCopy]{n}.deny(
			admin.LeaveRequest{Address: a, CopyTo: c.other}, admin.LeaveRequest{Address: c.other, CopyTo: a}),
		admin.UserRename: requests[admin.RenameRequest, admin.User]{n}.deny(admin.RenameRequest{Address: a, To: "new-" + a}),
		admin.AliasAdd:   requests[admin.Alias, admin.Done]{n}.deny(admin.Alias{Address: strings.Replace(a, "@", "+x@", 1), Targets: []string{c.other}}),
		admin.UserRemove: removals,
		admin.UserPurge:  removals,
		admin.UserRevive: requests[admin.ReviveRequest, admin.Account]{n}.deny(admin.ReviveRequest{ID: c.first.ID, Address: "new-" + a}),
		admin.Undelete: requests[admin.UndeleteRequest, admin.Undeleted]{n}.deny(
			c.undeletion(), admin.UndeleteRequest{DeletedRequest: admin.DeletedRequest{Name: id}, Into: c.other}),
		admin.DeletedList:  requests[admin.DeletedRequest, admin.DeletedPage]{n}.deny(c.deleted()),
		admin.DeletedPurge: requests[admin.DeletedRequest, admin.DeletedTotal]{n}.deny(c.deleted()),
	}
}

func TestDomainAdminCannotReachAnArchive(t *testing.T) {
	t.Parallel()
	f := newStateFixture(t)
	ctx := (&tenants{t: t, n: f.n}).as(admin.DomainAdmin, "example.org")
	expectDenied := func(c *stateCase, only ...string) {
		t.Helper()
		for name, cases := range waysInto(c) {
			if only != nil && !slices.Contains(only, name) {
				continue
			}
			for _, r := range cases {
				if _, err := r.run(ctx, name); !errors.Is(err, covey.Denied) || !strings.Contains(err.Error(), "archive") {
					t.Errorf("%s %s: got %v, want it denied", name, r.request, err)
				}
			}
		}
	}
	setPassword := func(address string) error {
		_, err := control.Run(ctx, f.n.control, ops.UserSet, admin.UserRequest{Address: address, Hash: new(sha)})
		return err
	}

	c := f.newCase(t, accountState{}, stateRequest{name: "keep"})
	link, err := control.Run(ctx, f.n.control, ops.UserInvite, admin.InviteRequest{Address: c.address})
	if err != nil {
		t.Fatal(err)
	}
	call(t, f.n, ops.UserAdd, admin.UserRequest{Address: "auditor@example.org", NoPassword: true})
	call(t, f.n, ops.UserShare, admin.Share{Address: c.address, Delegate: "auditor@example.org"})
	c.check(stateRequest{send: func(c *stateCase) { stateCall(c, ops.RouteAdd, c.journalRoute()) }}, noted("its delegates can read", nil))
	expectDenied(c)
	if _, _, err := f.n.control.OpenInvitation(t.Context(), logon.Conn{Secure: true}, secretIn(t, link.URL)); !errors.Is(err, covey.Denied) {
		t.Errorf("an earlier invitation: got %v, want it denied", err)
	}
	if err := setPassword("auditor@example.org"); !errors.Is(err, covey.Denied) {
		t.Errorf("the password of a delegate: got %v, want it denied", err)
	}

	c.address = call(t, f.n, ops.UserRename, admin.RenameRequest{Address: c.address, To: "vault@example.org"}).Address
	expectDenied(c)
	c.remove()
	expectDenied(c, admin.UserPurge, admin.UserRevive, admin.Undelete, admin.DeletedList, admin.DeletedPurge)
	c.undelete()
	c.check(stateRequest{
		send:   func(c *stateCase) { stateCall(c, ops.RouteRemove, c.journalRoute().RouteKey) },
		effect: func(c *stateCase) bool { return setPassword(c.address) == nil },
	}, noted("no longer an archive", nil))

	c = f.newCase(t, accountState{name: externalState, enter: (*stateCase).makeArchive}, stateRequest{name: "withdrawn"})
	f.sql.change("DELETE FROM users WHERE userid = 'withdrawn'")
	f.sql.await(c.address, directory.Withdrawn)
	expectDenied(c)
}
