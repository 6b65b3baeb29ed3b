package control

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

// acceptOperation is the use of an invitation in the audit log.
const acceptOperation = "user.invite.accept"

// withIssuer adapts a method that needs to know the caller.
func withIssuer[Req, Resp any](s *Server, method func(context.Context, directory.Issuer, Req) (Resp, error)) Operation[Req, Resp] {
	return func(ctx context.Context, r Req) (resp Resp, err error) {
		c := CallerOf(ctx)
		stamp, err := s.issuerStamp(ctx, c)
		if err != nil {
			return resp, err
		}
		return method(ctx, directory.Issuer{
			Via:     string(c.Via),
			Name:    clip(c.Name, directory.MaxAuditField),
			Account: c.Account,
			Stamp:   stamp,
		}, r)
	}
}

// issuerStamp returns a value that changes when a token is replaced by one with the same name, or when an
// admin's account is secured. Either must end the links that a thief has created.
func (s *Server) issuerStamp(ctx context.Context, c Caller) (string, error) {
	if c.Via != ViaConsole {
		return c.tokenHash, nil
	}
	a, err := s.cfg.Directory.ByID(ctx, c.Account)
	if err != nil {
		return "", err
	}
	credentials, err := s.cfg.Directory.Credentials(ctx, a.Address)
	_, secured := credentials.LoginBlock()
	return secured.String(), err
}

// issuerCaller returns an issuer with its current role, or Denied if it may no longer call the operation.
func (s *Server) issuerCaller(ctx context.Context, by directory.Issuer, operation string) (Caller, error) {
	c := Caller{Name: by.Name, Role: admin.Operator, Via: Via(by.Via), Account: by.Account}
	if c.Via == ViaAPI {
		t, _ := s.cfg.Directory.Token(by.Name) // currentRole rejects a missing one
		c.Role = naming.Role(t.Role)
		c.tokenHash = by.Stamp
	}
	c, err := s.currentRole(ctx, c)
	if err != nil {
		return c, err
	}
	stamp, err := s.issuerStamp(ctx, c)
	if err == nil && (stamp != by.Stamp || !s.May(c, operation)) {
		err = errNotAllowed
	}
	return c, err
}

// checkIssuer returns Denied unless the issuer of an invitation may still set the account's password.
func (s *Server) checkIssuer(ctx context.Context, by directory.Issuer, a directory.Account) error {
	c, err := s.issuerCaller(ctx, by, admin.UserInvite)
	if err != nil || c.Role != admin.DomainAdmin {
		return err
	}
	return (&scope{s, c.Domains}).changeLogin(WithCaller(ctx, c), a.Address.String())
}

// OpenInvitation verifies the secret of an invitation and the authority of its issuer, and changes
// nothing. It returns Denied if the link does not work, and Limit after too many such links.
//
// The function that it returns uses up the invitation and sets a password, which the caller must have
// checked against the policy. It returns Denied if the invitation has been used or canceled meanwhile.
func (s *Server) OpenInvitation(ctx context.Context, c logon.Conn, secret string) (directory.Account, func(context.Context, string) error, error) {
	i, err := s.cfg.Logon.Invitation(ctx, c, secret)
	if err != nil {
		return directory.Account{}, nil, err
	}
	roles := s.cfg.Directory.RolesVersion() // read before anything that it guards
	a, err := s.cfg.Directory.ByID(ctx, i.Account)
	if err == nil {
		err = s.checkIssuer(ctx, i.Issuer, a)
	}
	if errors.Is(err, covey.Denied) || errors.Is(err, covey.NotFound) {
		s.log.Info("invitation rejected because its issuer may no longer set the password",
			"account", a.Address.String(), "issuer", i.Issuer.Name, "via", i.Issuer.Via)
		err = directory.ErrNoInvitation
	}
	if err == nil {
		err = directory.Hosting{Directory: s.cfg.Directory}.CheckLogin(a.Address.Domain)
	}
	if err != nil {
		return directory.Account{}, nil, err
	}
	return a, func(ctx context.Context, password string) error {
		call := s.newAuditCall(ownerCaller(a, c.Remote), acceptOperation, map[string]string{
			"address": a.Address.String(),
			"by":      i.Issuer.Name,
		})
		call.guard = roles
		err := s.audited(ctx, changesDirectory, call, func(ctx context.Context) error {
			return s.cfg.Directory.AcceptInvitation(ctx, i, password)
		})
		if err == nil {
			s.logins.DropEndedSessions(ctx, a.Address)
		}
		return err
	}, nil
}
