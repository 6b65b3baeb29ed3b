package model

import (
	"net/http"
	"net/url"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// An invitation is the last link that was created for a person.
type invitation struct {
	secret string
	valid  bool
}

// invite is "invite PERSON".
func (w *world) invite(args []string) bool {
	p := w.person(args[0])
	if p == nil || !p.readable() {
		return false
	}
	link, err := url.Parse(call(w, ops.UserInvite, admin.InviteRequest{Address: p.address}).URL)
	w.must(err)
	p.invitation = invitation{link.Query().Get("token"), true}
	return true
}

// acceptInvitation is "accept PERSON". It must succeed only if nothing has canceled the link.
func (w *world) acceptInvitation(args []string) bool {
	p := w.person(args[0])
	if p == nil || p.invitation.secret == "" {
		return false
	}
	if !p.invitation.valid {
		if w.failedLogins++; w.failedLogins > maxFailedLogins {
			return false
		}
	}
	const password = "marble tundra oboe"
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.PostForm("http://"+w.front().Config.Listen.HTTP[0]+"/invite", url.Values{"token": {p.invitation.secret}, "new": {password}, "again": {password}})
	w.must(err)
	w.must(resp.Body.Close())
	switch accepted := resp.StatusCode == http.StatusOK; {
	case !accepted && resp.StatusCode != http.StatusNotFound:
		w.t.Fatalf("accept the invitation of %s: %s", p.name, resp.Status)
	case accepted && !p.invitation.valid:
		w.failf(revoked, "a canceled invitation of %s still works", p.name)
	case !accepted && p.invitation.valid:
		w.failf(validWorks, "the invitation of %s does not work", p.name)
	case accepted:
		p.invitation.valid = false
		w.checkSessionsEnd(p)
		call(w, ops.UserSet, admin.UserRequest{Address: p.address, Hash: new(cheapHash(p.name))}) // the other steps log in with the name
	}
	return true
}
