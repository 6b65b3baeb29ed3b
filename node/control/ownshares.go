package control

import (
	"context"
	"net/netip"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

// ShareOwnMailbox is Share for a user who has logged in to webmail from the given IP address. It
// records an audit entry. Show its errors only through Message.
func (s *Server) ShareOwnMailbox(ctx context.Context, owner directory.Account, remote netip.Addr, delegate string, r directory.Rights) error {
	req := admin.Share{Address: owner.Address.String(), Delegate: delegate, ReadOnly: r.ReadOnly, SendAs: r.SendAs}
	call := s.newAuditCall(ownerCaller(owner, remote), admin.UserShare, auditFields(s, req))
	return s.changeOwnShare(ctx, owner, delegate, call, func(ctx context.Context, id covey.AccountID) error {
		return s.cfg.Directory.SetShare(ctx, directory.Share{Owner: owner.ID, Delegate: id, Rights: r})
	})
}

// UnshareOwnMailbox is like ShareOwnMailbox, but removes the delegate's access.
func (s *Server) UnshareOwnMailbox(ctx context.Context, owner directory.Account, remote netip.Addr, delegate string) error {
	req := admin.UnshareRequest{Address: owner.Address.String(), Delegate: delegate}
	call := s.newAuditCall(ownerCaller(owner, remote), admin.UserUnshare, auditFields(s, req))
	return s.changeOwnShare(ctx, owner, delegate, call, func(ctx context.Context, id covey.AccountID) error {
		return s.cfg.Directory.RemoveShare(ctx, owner.ID, id)
	})
}

func ownerCaller(owner directory.Account, remote netip.Addr) Caller {
	return Caller{Name: owner.Address.String(), Role: admin.MailboxOwner, Via: viaWebmail, Remote: remote}
}

func (s *Server) changeOwnShare(ctx context.Context, owner directory.Account, address string, call *auditCall,
	change func(ctx context.Context, delegate covey.AccountID) error) error {
	if owner.Delegate != nil {
		return covey.Errorf(covey.Denied, "%w", covey.Bound("only the owner can share a mailbox"))
	}
	delegate, err := s.users.Account(ctx, address)
	if err != nil { // not recorded, so that typing errors do not fill the audit log
		return err
	}
	return s.audited(ctx, changesDirectory, call, func(ctx context.Context) error { return change(ctx, delegate.ID) })
}
