package control

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
)

// The methods in this file check no caller. They serve every role of the console, and reveal nothing
// about other domains.

// KeepDeleted returns how long deleted mail and removed accounts can be recovered, or 0 if they cannot.
func (s *Server) KeepDeleted() time.Duration { return s.cfg.Directory.Settings().KeepDeleted }

// An OwnAction is something that admins of every role can do to their own account in the console.
// Its value is the operation in the audit log.
type OwnAction string

// The actions.
const (
	ConsoleLogin    OwnAction = "console.login"
	EnableTwoFactor OwnAction = "console.two-factor"
)

// AuditOwn calls run, and commits an audit entry together with the change that it makes to the directory.
func (s *Server) AuditOwn(ctx context.Context, c Caller, action OwnAction, run func(context.Context) error) error {
	call := s.newAuditCall(c, string(action), nil)
	call.entry.Target = call.entry.Who
	return s.audited(ctx, changesDirectory, call, run)
}

// EndOwnWebmailSessions logs the caller's own account out of webmail.
func (s *Server) EndOwnWebmailSessions(ctx context.Context) error {
	c := CallerOf(ctx)
	if c.Via != ViaConsole {
		return covey.Errorf(covey.Denied, "the caller is not an account")
	}
	a, err := s.cfg.Directory.ByID(ctx, c.Account)
	if err != nil {
		return err
	}
	return s.logins.EndBrowserSessions(ctx, a.Address)
}
