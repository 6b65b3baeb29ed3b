package directory

import (
	"context"
	"encoding/json"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
)

// Where SendLimits are stored, as JSON.
const (
	textSendLimits       = "send-limits"        // not set in an upgraded cluster, which leaves all limits off
	textDomainSendLimits = "domain-send-limits" // a domainLimits for each domain; see domainTexts
	sendLimitsName       = "send-limits"        // an account's control
)

// SendLimits limits an account's outbound mail across the cluster. In each field, 0 means no limit and
// InheritLimit means that the next level decides: the account's domain, the cluster, and last a default
// that follows the node's own limit.
type SendLimits struct {
	Hourly  int `json:"hourly"`  // external recipients per hour
	Daily   int `json:"daily"`   // external recipients per day
	Bounces int `json:"bounces"` // percentage of recipients that bounce
}

// InheritLimit is a value in SendLimits that leaves the limit to the next level.
const InheritLimit = -1

func inheritAll() SendLimits { return SendLimits{InheritLimit, InheritLimit, InheritLimit} }

// Or returns l with its inherited limits taken from next.
func (l SendLimits) Or(next SendLimits) SendLimits {
	or := func(a, b int) int {
		if a == InheritLimit {
			return b
		}
		return a
	}
	return SendLimits{or(l.Hourly, next.Hourly), or(l.Daily, next.Daily), or(l.Bounces, next.Bounces)}
}

func (l SendLimits) encode() []byte {
	b, _ := json.Marshal(l) // cannot fail
	return b
}

// decodeSendLimits returns the limits in b, or fallback if it is empty or unreadable.
func decodeSendLimits(b []byte, fallback SendLimits) (l SendLimits) {
	if len(b) == 0 || json.Unmarshal(b, &l) != nil {
		return fallback
	}
	return l
}

func (s *Service) checkSendLimits(l SendLimits) error {
	const maxRecipients = 1_000_000_000
	switch {
	case min(l.Hourly, l.Daily) < InheritLimit || max(l.Hourly, l.Daily) > maxRecipients:
		return covey.Errorf(covey.Invalid, "%w", covey.Boundf("a sending limit must be between 1 and %d recipients", maxRecipients))
	case l.Bounces < InheritLimit || l.Bounces > 99:
		return covey.Errorf(covey.Invalid, "%w", covey.Bound("the bounce limit must be between 1 and 99 percent"))
	case !feature.SendLimits.On(s.Level()):
		return feature.SendLimits.Err()
	}
	return nil
}

// enableSendLimits turns the limits on in a new cluster.
func (s *State) enableSendLimits(first *AddNode) (any, error) {
	if !feature.SendLimits.On(first.Level) {
		return nil, nil
	}
	return SetText{Name: textSendLimits, Value: `{"hourly":-1,"daily":-1,"bounces":-1}`}.apply(s)
}

// ClusterSendLimits returns the cluster's limits. They are undecided, and off, in an upgraded cluster
// until the operator sets one.
func (s *Service) ClusterSendLimits() (l SendLimits, decided bool) {
	text := s.Text(textSendLimits)
	return decodeSendLimits([]byte(text), SendLimits{}), text != ""
}

// UpdateClusterSendLimits applies fn to the cluster's limits and stores them. After a concurrent
// change, it calls fn again.
func (s *Service) UpdateClusterSendLimits(ctx context.Context, fn func(*SendLimits)) error {
	if err := s.CatchUp(ctx); err != nil {
		return err
	}
	return sharedLimits{s}.update(ctx, "", fn)
}

// SendLimitsOf returns the limits that are set for an account, its domain or the cluster.
func (s *Service) SendLimitsOf(a Account) SendLimits {
	value, _ := s.state.control(a.ID, sendLimitsName) // after an error, the account is held anyway
	l := decodeSendLimits(value, inheritAll())
	l = l.Or(sharedLimits{s}.ofDomain(a.Address.Domain))
	cluster, _ := s.ClusterSendLimits()
	return l.Or(cluster)
}

// SendLimitOverrides returns the limits of the domains and accounts that have their own, by domain name
// or address.
func (s *Service) SendLimitOverrides() map[string]SendLimits {
	all := sharedLimits{s}.byDomain()
	for _, id := range s.state.controlled(sendLimitsName) {
		if c, err := s.state.cachedCredentials(id); err == nil && c.controlValue(sendLimitsName) != nil {
			all[c.Address.String()] = decodeSendLimits(c.controlValue(sendLimitsName), inheritAll())
		}
	}
	return all
}

// UpdateAccountSendLimits applies fn to an account's own limits and stores them. After a concurrent
// change, it calls fn again.
func (s *Service) UpdateAccountSendLimits(ctx context.Context, id covey.AccountID, fn func(*SendLimits)) error {
	probe := inheritAll()
	fn(&probe)
	if err := s.checkSendLimits(probe); err != nil {
		return err
	}
	return s.updateControl(ctx, id, sendLimitsName, func(old []byte) []byte {
		l := decodeSendLimits(old, inheritAll())
		fn(&l)
		if l == inheritAll() {
			return nil
		}
		return l.encode()
	})
}

// UpdateDomainSendLimits applies fn to the limits for each account in a domain and stores them. After a
// concurrent change, it calls fn again.
func (s *Service) UpdateDomainSendLimits(ctx context.Context, domain string, fn func(*SendLimits)) error {
	if err := s.CatchUp(ctx); err != nil {
		return err
	}
	domain = s.DomainName(domain)
	if !s.Local(domain) {
		return covey.Errorf(covey.NotFound, "unknown domain %.255s", domain)
	}
	return sharedLimits{s}.update(ctx, domain, fn)
}
