package setup

import (
	"context"
	"errors"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
	"github.com/covey-mail/covey/node/internal/invite"
)

// planInvitation invites only new accounts. A link sets the password, so sending one for an existing
// account would amount to a reset, and would bring back a link that was canceled or has expired.
func (p *plan) planInvitation(ctx context.Context, a *account) {
	if !a.Invite.Value || a.current.Hash != "" || a.current.Origin != directory.FromCovey {
		return
	}
	line := a.Invite.Line
	pending, err := p.Directory.Invitation(a.current.ID)
	switch {
	case err != nil:
		p.problems.Add(line, "%v", err)
		return
	case !pending.Expires.IsZero():
		return
	case !a.isNew:
		p.skip(line, "%s has neither a password nor an invitation, but only new accounts are invited: use `covey user invite %[1]s`", a.addr)
		return
	case p.past != nil && !a.InviteTo.IsSet():
		p.skip(line, "%s was not invited, because nobody would see the link: use `covey user invite %[1]s`", a.addr)
		return
	}
	request := admin.InviteRequest{Address: a.addr.String(), To: a.InviteTo.Value}
	if err := p.checkInvitation(ctx, a, request); err != nil {
		p.problems.Add(line, "cannot invite %s: %v", a.addr, err)
	}
	s := &step{Change: a.change(setupfile.Invite, line, "")}
	if request.To != "" {
		s.Detail = "mail the link to " + request.To
	}
	s.run = func(ctx context.Context) error {
		invitation, err := control.Run(ctx, p.Control, ops.UserInvite, request)
		s.Link = invitation.URL
		if invitation.Warning != "" {
			p.skip(line, "invitation of %s: %s", a.addr, invitation.Warning)
		}
		return err
	}
	p.steps = append(p.steps, s)
}

// checkInvitation makes the checks of the operation that depend on the file's domains and settings.
func (p *plan) checkInvitation(ctx context.Context, a *account, r admin.InviteRequest) error {
	if err := feature.Invitations.Require(p.Directory.Level()); err != nil {
		return err
	}
	if r.To != "" {
		to := p.canonical(r.To)
		if p.isLocal(to.Domain) && !(directory.Hosting{Directory: p.Directory}).Pending(to.Domain) {
			return errors.New("the link can be mailed only to an external address")
		}
		if _, err := p.Delivery.Outside(a.current.ID, to, 0); err != nil {
			return err
		}
	}
	if *p.settings.WebmailURL != "" {
		return nil
	}
	if p.sites == nil {
		for _, e := range p.Control.Endpoints(ctx) {
			p.sites = append(p.sites, e.Settings)
		}
	}
	return invite.CheckSite(p.sites, r)
}
