package undelete

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

// copyInto copies the mail of an undeletion to another account. For the admin of a domain with a plan, the
// mail must fit: a removed account has no share in the total quota, so repeated copies could store any amount.
func (s *Service) copyInto(ctx context.Context, u *undeletion) error {
	into := *u.report.Into
	byDomainAdmin := s.cfg.IsDomainAdmin != nil && s.cfg.IsDomainAdmin(ctx)
	if !byDomainAdmin || u.report.DryRun || !(directory.Hosting{Directory: s.cfg.Directory}).HasPlan(naming.DomainOf(into.Address)) {
		return u.copyAll(ctx)
	}
	return u.client.Exclusive(ctx, mailOf(into), func(ctx context.Context) error {
		forecast := *u
		forecast.report.DryRun = true
		forecast.folders = make(map[string]admin.UndeletedFolder)
		if err := forecast.copyAll(ctx); err != nil {
			return err
		}
		over, err := forecast.overQuota(ctx, into)
		if err != nil {
			return err
		}
		if over && forecast.report.Bytes > 0 {
			return covey.Errorf(covey.Limit, "the mail does not fit in the quota of %s; raise the quota, or recover less", into.Address)
		}
		return u.copyAll(ctx)
	})
}
