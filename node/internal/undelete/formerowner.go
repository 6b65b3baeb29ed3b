package undelete

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/notice"
)

// A Return is an account that is about to be revived or restored.
type Return struct {
	From      covey.Address // the address that it had
	To        covey.Address // zero for From
	LastSeen  time.Time     // when it was removed or backed up
	Confirmed bool
}

// CheckReturn guards against giving a domain's new owner the account of a former one. In a domain with a
// plan, it returns an ops.FormerOwnerError unless the operator has confirmed or chosen another address.
// Otherwise it only adds a notice.
func (s *Service) CheckReturn(ctx context.Context, r Return) error {
	dir := s.cfg.Directory
	if !r.LastSeen.Before(dir.DomainCreated(r.From.Domain)) {
		return nil
	}
	sameDomain := dir.DomainName(r.To.Domain) == dir.DomainName(r.From.Domain)
	sameAddress := r.To.IsZero() || sameDomain && r.To.Key().Local == r.From.Key().Local
	if sameAddress && !r.Confirmed && (directory.Hosting{Directory: dir}).HasPlan(r.From.Domain) {
		return covey.Errorf(covey.Conflict, "%w. Confirm that you want it back, or copy its mail into another account; use --yes or --into ADDRESS",
			ops.FormerOwnerError{Address: r.From.String()})
	}
	notice.Add(ctx, r.From.String()+" is from before its domain was added, so it may be a former customer's account, and it keeps its old password")
	return nil
}

// isHidden reports whether a removed account does not exist for the caller, because it is a former owner's.
func (s *Service) isHidden(ctx context.Context, r directory.Retained) bool {
	if s.cfg.IsDomainAdmin == nil || !s.cfg.IsDomainAdmin(ctx) {
		return false
	}
	return r.Removed.Before(s.cfg.Directory.DomainCreated(r.Address.Domain))
}
