package undelete

import (
	"math"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
)

// MeansRemoved reports whether an address refers to a removed account although the directory finds a
// current one. Earlier versions allowed an account for each Unicode spelling of an address, and the
// removal of one must not redirect the next command to the other. retained is from RetainedAt.
func MeansRemoved(addr covey.Address, current directory.Account, retained []directory.Retained) bool {
	local := addr.Key().Local
	if len(retained) == 0 || current.Address.Local == local {
		return false
	}
	return retained[0].Address.Local == local && retained[0].Removed.After(current.Created)
}

// checkSpelling keeps a repeated command from permanently deleting the account with the other spelling.
// It accepts any spelling of an address that may have been normalized when it was added, unless an account
// with that address may have been removed while this one existed. ownRemovals is 1 if a itself is removed.
func (s *Service) checkSpelling(name string, a directory.Account, ownRemovals int) error {
	if strings.HasPrefix(name, "id:") {
		return nil
	}
	addr, err := covey.ParseAddress(name)
	if err != nil || addr.Key().Local == a.Address.Local {
		return err
	}
	normalized := feature.ComposedAddresses.On(s.cfg.Directory.Level()) && norm.NFC.IsNormalString(a.Address.Local)
	if normalized {
		hadTwin, err := s.otherWasRemoved(a, ownRemovals)
		if err != nil || !hadTwin {
			return err
		}
	}
	return covey.Errorf(covey.Invalid, "no account has exactly the Unicode spelling %+q; to permanently delete %+q, specify it as id:%d", name, a.Address.String(), a.ID)
}

// otherWasRemoved reports whether another account with a's address, which is in NFC, may have been removed
// after a was created. It reads the audit log, because a purged account leaves no other record. The log has no
// account IDs, so it also counts a removal of a that was undone, and any removal by ID.
func (s *Service) otherWasRemoved(a directory.Account, ownRemovals int) (bool, error) {
	const pageSize = 500
	removals := 0
	for before := uint64(math.MaxUint64); ; {
		page, err := s.cfg.Directory.AuditLog(before, pagesize.Of(pageSize))
		if err != nil || len(page) == 0 {
			return false, err
		}
		for _, e := range page {
			before = e.ID
			isRemoval := e.Operation == admin.UserRemove || e.Operation == admin.UserPurge
			if !isRemoval || !e.Time.After(a.Created) || !s.mayHaveRemoved(e, a.Address) {
				continue
			}
			removals++
			if e.Operation == admin.UserPurge || removals > ownRemovals {
				return true, nil
			}
		}
	}
}

// mayHaveRemoved reports whether a removal may have taken effect on any spelling of an address in NFC. A script
// repeats a command precisely when its outcome is not known.
func (s *Service) mayHaveRemoved(e directory.AuditEntry, composed covey.Address) bool {
	for _, rejection := range []error{covey.Invalid, covey.NotFound, covey.Denied, covey.Unavailable} {
		if e.Outcome == directory.AuditOutcome(rejection) {
			return false
		}
	}
	if strings.HasPrefix(e.Target, "id:") {
		return true
	}
	target, err := covey.ParseAddress(e.Target)
	if err != nil {
		return false
	}
	target = target.Key()
	return norm.NFC.String(target.Local) == composed.Local && s.cfg.Directory.DomainName(target.Domain) == composed.Domain
}
