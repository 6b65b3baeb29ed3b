package node

import (
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func TestConsoleManagesLists(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	const all = "?address=all@example.org"
	call(t, n, ops.UserSet, admin.UserRequest{Address: bobAddr, Info: map[string]string{"name": "Bob Müller"}})
	u.logIn("alice").post("/aliases/new", "address", "all@example.org").expect(422, "at least one member")
	u.post("/aliases/new", "address", "all@example.org", "everyone", "on").expect(200, "was created", "2 members", "Bob Müller", "Only members.", "!Stop including")
	u.post("/aliases/members/add"+all, "members", "zoe@example.ogr").expect(200, "3 members", "you may have meant zoe@example.org")
	u.get("/aliases/show"+all+"&q=MULL").expect(200, "3 members", "1 found", "Bob Müller", "!Remove zoe@")

	u.post("/aliases/senders/add"+all, "senders", "müller").expect(200, "Choose an account", bobAddr)
	u.post("/aliases/senders/add"+all, "senders", "zoe@example.ogr").expect(404, "only accounts")
	u.post("/aliases/senders/add"+all, "senders", bobAddr).expect(200, "Only the people named here", "Remove sender "+bobAddr)
	u.post("/aliases/edit"+all, "members_only", "on", "version", u.hidden("version")).expect(200, "Changes saved", "3 members", "Remove sender "+bobAddr)
	u.get("/accounts/leave?address="+bobAddr).expect(200, "all@example.org (named sender)")
	u.get("/aliases/export").expect(200, "true,true,true,"+bobAddr)
	replaceBob(t, n)
	u.get("/aliases/show"+all).expect(200, "Nobody can post", "3 members", "!Müller")
	u.post("/aliases/senders/remove"+all+"&sender="+bobAddr).expect(200, "can no longer post", "!Remove sender")
	u.post("/aliases/senders/clear"+all).expect(200, "All its members can then post")
	u.post("/aliases/senders/clear"+all, "confirmed", "yes").expect(200, "Only members.", "!Nobody can post")

	u.post("/aliases/everyone"+all, "confirmed", "yes").expect(200, "1 member<", "Add everyone in this domain")
	u.post("/aliases/edit"+all, "version", u.hidden("version")).expect(200, "Anyone, also from outside")
	u.post("/aliases/everyone"+all, "everyone", "on", "confirmed", "yes").expect(200, "3 members", "Only members.")
	u.post("/aliases/members/remove"+all+"&member=zoe@example.ogr").expect(200, "2 members", "!may have meant")
}

func TestConsoleManagesExceptions(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	const all = "?address=all@example.org"
	call(t, n, ops.AliasAdd, admin.Alias{Address: "all@example.org", Everyone: new(true)})
	u.logIn("alice").get("/aliases/show"+all).expect(200, "Remove "+bobAddr, "!Exceptions")
	u.post("/aliases/members/remove"+all+"&member="+bobAddr).expect(200, "1 member<", "Add back "+bobAddr)
	u.post("/aliases/edit"+all, "version", u.hidden("version")).expect(200, "Add back "+bobAddr)
	u.get("/accounts/leave?address="+bobAddr).expect(200, "!all@example.org")
	u.post("/aliases/members/add"+all, "members", bobAddr).expect(200, "2 members", "!Exceptions")
	u.get("/accounts/leave?address="+bobAddr).expect(200, "all@example.org")
}

// senderCases returns the cases of TestRoles for an operation on named senders.
func (f *tenants) senderCases(deniedAliases, deniedSenders []string) []roleCase {
	ofAlias := func(s string) admin.SendersRequest {
		return admin.SendersRequest{Address: s, Senders: []string{aliceAddr}}
	}
	ofSender := func(s string) admin.SendersRequest {
		return admin.SendersRequest{Address: "a@example.org", Senders: []string{s}}
	}
	return append(requests[admin.SendersRequest, admin.Done]{f.n}.deny(each(ofAlias, deniedAliases)...), named[admin.Done](f, ofSender, aliceAddr, deniedSenders)...)
}
