package accountstate

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/node/admin"
)

// NoteEffects adds a notice for each part of a successful request that does not take effect yet, or
// that stops something else from working.
func (s *Service) NoteEffects(ctx context.Context, operation string, request any) {
	s.noteSuspendedOperators(ctx, request)
	if alias, ok := request.(admin.Alias); ok {
		s.noteActiveDomainAlias(ctx, alias)
	}
	for _, sub := range subjectsOf(operation, request) {
		if sub.effect == onlyNames {
			continue
		}
		a, err := s.current(ctx, sub.name)
		if err != nil {
			continue // the name can also be empty, a domain or a remote address
		}
		noteDelay(ctx, a, sub.effect)
		s.noteDomainState(ctx, a, sub.effect)
		s.noteProtection(ctx, a, request)
		for _, use := range s.Uses(a) {
			noteUse(ctx, a, use, s.consequence(a, use, sub.effect))
		}
	}
}

// current does not query SQL or LDAP, which could create an account.
func (s *Service) current(ctx context.Context, name string) (directory.Account, error) {
	if digits, ok := strings.CutPrefix(name, "id:"); ok {
		id, err := strconv.ParseUint(digits, 10, 63)
		if err != nil {
			return directory.Account{}, err
		}
		return s.cfg.Directory.ByID(ctx, covey.AccountID(id))
	}
	addr, err := covey.ParseAddress(name)
	if err != nil {
		return directory.Account{}, err
	}
	return s.cfg.Directory.Lookup(ctx, addr)
}

func note(ctx context.Context, a directory.Account, text string) {
	notice.Add(ctx, a.Address.String()+" "+text)
}

func noteDelay(ctx context.Context, a directory.Account, e effect) {
	const needsOpenAccount = grantsAccess | opensMailbox | handlesMail
	switch {
	case a.OnOldServer && e.hasAny(needsOpenAccount|setsPolicy|stopsSending):
		note(ctx, a, "is still on the old server, where this change has no effect; it applies once the account has moved")
	case a.Migrating && e.hasAny(needsOpenAccount):
		note(ctx, a, "is being migrated, so its mail and logins are deferred; this change applies once the import is finished")
	}
	switch {
	case a.Origin == directory.Withdrawn && e.hasAny(needsOpenAccount):
		note(ctx, a, "is deleted or inactive in SQL or LDAP, so its mail and logins are rejected, and this change has no effect")
	case a.Disabled && e.hasAny(grantsAccess):
		note(ctx, a, "is disabled, and cannot log in until it is enabled")
	case a.Disabled && e.hasAny(opensMailbox):
		note(ctx, a, "is disabled, so its delegates cannot open its mailbox until it is enabled")
	}
}

func noteUse(ctx context.Context, a directory.Account, use Use, consequence string) {
	if consequence != "" {
		note(ctx, a, "is "+string(use)+": "+consequence)
	}
}

// consequence returns what a request means for one use of an account, or "" if that keeps working.
func (s *Service) consequence(a directory.Account, use Use, e effect) string {
	switch {
	case e.hasAny(removesLater):
		return use.afterRemoval()
	case use == Archive && e.hasAny(needsReports) && s.hosting().Pending(a.Address.Domain):
		return "reports on other domains follow the MX record until its domain is activated"
	case use == Archive:
		return archiveConsequence(a, e)
	case !e.hasAny(stopsSending | startsSending):
		return ""
	case a.Disabled:
		return "that mail is not sent until it is enabled"
	case s.hosting().Pending(a.Address.Domain):
		return "that mail is not sent until its domain is activated"
	case s.hosting().Suspension(a.Address.Domain).Active:
		return "that mail is not sent until the suspension is lifted"
	case s.cfg.Directory.SendHold(a.ID).Active():
		return "that mail does not go to other servers until the hold is released"
	}
	return ""
}

func archiveConsequence(a directory.Account, e effect) string {
	switch {
	case e.hasAny(needsReports) && a.OnOldServer:
		return "reports stay queued while it is on the old server, and are delivered once the account has moved"
	case e.hasAny(needsReports) && a.Migrating:
		return "reports stay queued, and are delivered once the import is finished"
	case e.hasAny(handlesMail):
		return "reports are still stored in it, and are never forwarded"
	case e.hasAny(opensMailbox):
		return "its delegates can read the reports"
	}
	return ""
}

// RemovalWarning returns in advance the notice that removing the account at address gives for this use.
func (u Use) RemovalWarning(address string) string {
	return address + " is " + string(u) + ": " + u.afterRemoval()
}

func (u Use) afterRemoval() string {
	if u == Archive {
		return "after its removal, reports stay queued until an operator chooses another archive"
	}
	return "after its removal, that mail is not sent until an operator chooses another account"
}

// NoteRemoval is the lifecycle step that reports what stops working when an account is removed.
func (s *Service) NoteRemoval(ctx context.Context, a directory.Account) (func(*admin.Removed), error) {
	return func(*admin.Removed) {
		for _, use := range s.Uses(a) {
			noteUse(ctx, a, use, use.afterRemoval())
		}
		if a.OnOldServer {
			note(ctx, a, "is still on the old server: remove it there too")
		}
		if a.Migrating {
			note(ctx, a, "was being migrated: any mail that is queued for it bounces when the account is purged")
		}
	}, nil
}

// NoteRecovered is the lifecycle step that reports that a recovered account is not open yet.
func NoteRecovered(ctx context.Context, a directory.Account) {
	switch {
	case a.OnOldServer:
		note(ctx, a, "is still on the old server, which gets its mail again; logins work here once the account has moved")
	case a.Migrating:
		note(ctx, a, "is still being migrated; its mail and logins resume once the import is finished")
	}
}

// NoteArchiveChange reports who else can read reports now that a journal has changed its archive. An
// ID is 0 if there is no local archive.
func (s *Service) NoteArchiveChange(ctx context.Context, before, after covey.AccountID) {
	if before == after {
		return
	}
	dir := s.cfg.Directory
	if a, err := dir.ByID(ctx, before); err == nil && !slices.Contains(s.Uses(a), Archive) {
		note(ctx, a, "is no longer an archive, so the admins of its domain can get access to the reports that it still has")
	}
	if a, err := dir.ByID(ctx, after); err == nil && len(dir.SharesOf(after)) > 0 {
		noteUse(ctx, a, Archive, archiveConsequence(a, opensMailbox))
	}
}
