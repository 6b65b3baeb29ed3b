package secure

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/internal/sendlimit"
	"github.com/covey-mail/covey/storage"
)

// An IncompleteError accompanies a report in which a step has failed. It wraps the first failure.
type IncompleteError struct{ first error }

// Error implements error.
func (e IncompleteError) Error() string {
	return "the account is not completely secured: " + e.first.Error()
}

// Unwrap returns the first failure.
func (e IncompleteError) Unwrap() error { return e.first }

// A step changes the account, whose current credentials it is given, and describes the result.
type step func(context.Context, directory.Credentials) (result, error)

type result struct {
	outcome admin.StepOutcome
	detail  string
}

func done(detail string) result { return result{admin.StepDone, detail} }
func kept(detail string) result { return result{admin.StepKept, detail} }

// A run is one call of Secure.
type run struct {
	*Service
	account directory.Account
	req     admin.SecureRequest
	report  admin.Secured
	err     error               // the first failure
	skip    bool                // further steps are skipped
	off     []admin.SettingKind // the kinds that have been turned off
}

// Secure locks a thief out of an account. If a step fails, Secure returns the whole report and an
// IncompleteError. After any other error, nothing has been changed.
func (s *Service) Secure(ctx context.Context, req admin.SecureRequest) (admin.Secured, error) {
	c, err := s.lookup(ctx, req.Address)
	if err != nil {
		return admin.Secured{}, err
	}
	if err := s.checkMayUnblock(ctx, c); err != nil { // the last step would lift the block
		return admin.Secured{}, err
	}
	r, blockBefore := &run{Service: s, account: c.Account, req: req}, s.BlockOf(c.ID)
	r.do(ctx, "block logins", r.block)
	r.skip = r.err != nil // the thief could undo whatever follows
	r.do(ctx, "hold outbound mail", r.hold)
	r.do(ctx, "end sessions", r.endSessions)
	if r.report.Before, err = s.review(ctx, c.Account); err != nil {
		r.report.Before.Problem = s.cfg.Explain(ctx, err)
	}
	r.report.Before.Blocked = blockBefore
	r.do(ctx, "API tokens", r.removeTokens) // first, because a token can undo the other steps
	r.do(ctx, "app passwords", r.removeAppPasswords)
	r.do(ctx, "single sign-on links", r.removeLinks)
	r.do(ctx, "second factor", r.removeSecondFactor)
	r.do(ctx, "shares", r.removeShares)
	r.do(ctx, "forwarding", r.endForwarding)
	r.do(ctx, "filters and scripts", r.disableFilters)
	r.do(ctx, "password", r.resetPassword)
	r.skip = r.err != nil
	r.do(ctx, "check", r.check)
	r.skip = r.err != nil
	r.do(ctx, "allow logins", r.unblock)

	r.report.Blocked = s.BlockOf(c.ID)
	if r.report.Complete = r.err == nil; r.err != nil {
		return r.report, IncompleteError{r.err}
	}
	return r.report, nil
}

// do runs a step and adds it to the report.
func (r *run) do(ctx context.Context, name string, fn step) {
	res := result{admin.StepSkipped, "an earlier step failed"}
	if !r.skip {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		c, err := r.reload(r.account)
		if err == nil {
			res, err = fn(ctx, c)
		}
		if err != nil {
			res, r.err = result{admin.StepFailed, r.cfg.Explain(ctx, err)}, cmp.Or(r.err, err)
			r.cfg.Logger.Warn("a step in securing an account failed", "account", r.account.Address.String(), "step", name, "err", err)
		}
	}
	r.report.Steps = append(r.report.Steps, admin.SecureStep{Name: name, Outcome: res.outcome, Detail: res.detail})
}

// removed describes the removal of all n settings of a kind, and has check look for that kind.
func (r *run) removed(kind admin.SettingKind, n int) result {
	if r.off = append(r.off, kind); n == 0 {
		return done("none found")
	}
	return done("removed " + textclean.Plural(n, string(kind)))
}

// notRequested describes n settings of a kind that are removed only on request.
func notRequested(kind admin.SettingKind, n int) result {
	if n == 0 {
		return done("none found")
	}
	return kept(textclean.Plural(n, string(kind)) + "; removal was not requested")
}

func (r *run) block(ctx context.Context, c directory.Credentials) (result, error) {
	return done("the account still receives mail"), r.dir.SetLoginBlock(ctx, c, directory.BlockedSecuring)
}

func (r *run) hold(ctx context.Context, c directory.Credentials) (result, error) {
	_, err := sendlimit.Hold(ctx, r.dir, c.ID, "the account may have been stolen", r.cfg.HoldOrigin(ctx))
	return done("until an administrator releases or removes it"), err
}

// endSessions waits until the nodes have applied the block. A node that does not respond is no failure:
// it is down, or it cannot accept logins and learns of the block when it reconnects.
func (r *run) endSessions(ctx context.Context, c directory.Credentials) (result, error) {
	wait, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	_, silent := peers.QueryAll(r.cfg.Peers, func(n directory.Node) (response, error) { return r.call(wait, n.ID, request{}) })
	res := done("on all nodes")
	if len(silent) > 0 {
		res = done(textclean.Plural(len(silent), "node") + " did not respond; sessions there end when it reconnects")
	}
	// The stored sessions are already invalid. Deleting them also closes the pages that are open.
	return res, r.cfg.Mailboxes.Account(c.ID, c.Shard, 0).PutRecords(ctx, storage.RecordChange{Op: storage.DropRecords, Kind: storage.SessionRecord})
}

func (r *run) removeTokens(ctx context.Context, c directory.Credentials) (result, error) {
	tokens := r.CreatedTokens(ctx, c.Account)
	if !r.req.RemoveTokens {
		return notRequested(admin.SettingToken, len(tokens)), nil
	}
	for _, t := range tokens {
		if err := r.dir.RemoveToken(ctx, t.Name); err != nil {
			return result{}, err
		}
	}
	return r.removed(admin.SettingToken, len(tokens)), nil
}

func (r *run) removeAppPasswords(ctx context.Context, c directory.Credentials) (result, error) {
	n := 0
	for _, a := range c.Authenticators {
		if a.Kind != directory.AppPassword {
			continue
		}
		if err := r.cfg.Logon.RemoveAppPassword(ctx, c.Account, a.Name); err != nil {
			return result{}, err
		}
		n++
	}
	return r.removed(admin.SettingAppPassword, n), nil
}

func (r *run) removeLinks(ctx context.Context, c directory.Credentials) (result, error) {
	links := c.Identities()
	for _, link := range links {
		if err := r.dir.Unlink(ctx, c.ID, link); err != nil {
			return result{}, err
		}
	}
	return r.removed(admin.SettingLink, len(links)), nil
}

func (r *run) removeSecondFactor(ctx context.Context, c directory.Credentials) (result, error) {
	switch {
	case !hasSecondFactor(c) && c.Policy().TwoFactor:
		return kept("it is set in the SQL database, and can only be changed there"), nil
	case !hasSecondFactor(c):
		return r.removed(admin.SettingSecondFactor, 0), nil
	case !r.req.RemoveSecondFactor:
		return kept("removal was not requested"), nil
	}
	return r.removed(admin.SettingSecondFactor, 1), r.cfg.Logon.RemoveSecondFactor(ctx, c.Account)
}

func (r *run) removeShares(ctx context.Context, c directory.Credentials) (result, error) {
	shares := r.dir.SharesOf(c.ID)
	calendars := directory.CalendarsOf(r.dir).SharesOf(c.ID)
	if !r.req.RemoveShares {
		return notRequested(admin.SettingShare, len(shares)+len(calendars)), nil
	}
	for _, share := range shares {
		if err := r.dir.RemoveShare(ctx, c.ID, share.Delegate); err != nil {
			return result{}, err
		}
	}
	for _, share := range calendars {
		if err := directory.CalendarsOf(r.dir).RemoveShare(ctx, share); err != nil {
			return result{}, err
		}
	}
	return r.removed(admin.SettingShare, len(shares)+len(calendars)), nil
}

func (r *run) endForwarding(ctx context.Context, c directory.Credentials) (result, error) {
	f := c.Forwarding()
	if f.SetBy == directory.SetBySource {
		return kept("it is set in the SQL database or LDAP directory, and can only be changed there"), nil
	}
	if r.off = append(r.off, admin.SettingForwarding); len(f.To) == 0 {
		return done("none found"), nil
	}
	return done("turned off"), r.dir.SetForwarding(ctx, c.Address, directory.Forwarding{})
}

func (r *run) disableFilters(ctx context.Context, c directory.Credentials) (result, error) {
	r.off = append(r.off, admin.SettingFilter, admin.SettingScript)
	_, err := r.callLeader(ctx, c.Account, request{DisableFilters: true})
	return done("all are off; none was deleted"), err
}

func (r *run) resetPassword(ctx context.Context, c directory.Credentials) (res result, err error) {
	switch {
	case c.Origin != directory.FromCovey:
		if c.LastPassword() != "" { // it would be accepted while the LDAP server is down
			err = r.dir.SetLastPassword(ctx, c, "")
		}
		return kept("it must be changed in the SQL database or LDAP directory"), err
	case c.Hash == "":
		return kept("the account has none; link it to single sign-on again, or set one"), nil
	}
	password := r.dir.PasswordPolicy().Generate()
	if err := r.dir.SetPassword(ctx, c.Address, "{PLAIN}"+password); err != nil {
		return result{}, err
	}
	r.report.Password = password
	return done("replaced with a random one"), nil
}

// check finds what a request that was in flight when the block began, or another stolen credential, has
// set up again.
func (r *run) check(ctx context.Context, c directory.Credentials) (result, error) {
	settings, err := r.settings(ctx, c)
	for _, s := range settings {
		if !s.Off && slices.Contains(r.off, s.Kind) {
			return result{}, covey.Errorf(covey.Conflict, "%w", covey.Bound(fmt.Sprintf("%s: set up again while the account was being secured", s.Kind)))
		}
	}
	return done("nothing was set up again meanwhile"), err
}

func (r *run) unblock(ctx context.Context, c directory.Credentials) (result, error) {
	if c.Origin != directory.FromCovey {
		return kept("blocked until an administrator confirms that the password was changed"), r.dir.SetLoginBlock(ctx, c, directory.BlockedForPassword)
	}
	res := done("with the new password")
	if c.Disabled {
		res = kept("the account is disabled")
	} else if c.Hash == "" {
		res = done("once the account has a password or a link")
	}
	return res, r.liftBlock(ctx, c)
}
