package holds

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/sendlimit"
)

// IsDomain reports whether a name is neither an address nor id:N.
func IsDomain(name string) bool { return !strings.ContainsAny(name, "@:") }

// domainSending returns the limits of a domain's accounts that have none of their own.
func (s *Service) domainSending(ctx context.Context, name string) (admin.Sending, error) {
	d := s.cfg.Directory
	if err := d.CatchUp(ctx); err != nil {
		return admin.Sending{}, err
	}
	name = d.DomainName(name)
	if !d.Local(name) {
		return admin.Sending{}, covey.Errorf(covey.NotFound, "unknown domain %.255s", name)
	}
	limits := sendlimit.Limits(d, directory.Account{Address: covey.Address{Domain: name}}, s.cfg.OutboundRecipients)
	return admin.Sending{Address: name, Limits: admin.SendLimits(limits)}, nil
}

// Sending returns a domain's limits, or an account's limits, usage and hold, with the amount of held mail
// in the available shards.
func (s *Service) Sending(ctx context.Context, name string) (admin.Sending, error) {
	if IsDomain(name) {
		return s.domainSending(ctx, name)
	}
	by, err := s.heldAuthor(ctx, name)
	if err != nil {
		return admin.Sending{}, err
	}
	if by.Former.Account != 0 {
		held, err := s.countHeld(ctx, by)
		return admin.Sending{Address: by.Former.Address, Hold: new(s.describeFormerHold(by.Former)), HeldMail: held}, err
	}
	a := by.Current
	res := admin.Sending{
		Address: a.Address.String(),
		Hold:    s.describeHold(a),
		Limits:  admin.SendLimits(sendlimit.Limits(s.cfg.Directory, a, s.cfg.OutboundRecipients)),
	}
	if res.Limits != (admin.SendLimits{}) { // otherwise nothing is counted
		if used, err := s.cfg.SendUsage(ctx, a); err == nil {
			res.Used = &used
		}
	}
	if res.Hold == nil {
		return res, nil
	}
	res.HeldMail, err = s.countHeld(ctx, by)
	return res, err
}

// SendLimitOverrides returns the domains and accounts that have their own limits, sorted by name.
func (s *Service) SendLimitOverrides(context.Context, admin.Empty) ([]admin.SendLimitOverride, error) {
	all := s.cfg.Directory.SendLimitOverrides()
	list := []admin.SendLimitOverride{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		list = append(list, admin.SendLimitOverride{Name: name, SendLimits: admin.SendLimits(all[name])})
	}
	return list, nil
}

// SetSendLimits changes the limits of an account or a domain.
func (s *Service) SetSendLimits(ctx context.Context, r admin.SendLimitsRequest) error {
	update := func(l *directory.SendLimits) {
		l.Hourly = *cmp.Or(r.Hourly, &l.Hourly)
		l.Daily = *cmp.Or(r.Daily, &l.Daily)
		l.Bounces = *cmp.Or(r.Bounces, &l.Bounces)
	}
	if IsDomain(r.Name) {
		return s.cfg.Directory.UpdateDomainSendLimits(ctx, r.Name, update)
	}
	a, err := s.sender(ctx, r.Name)
	if err != nil {
		return err
	}
	return s.cfg.Directory.UpdateAccountSendLimits(ctx, a.ID, update)
}
