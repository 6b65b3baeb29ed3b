package directory

import (
	"context"
	"encoding/json"
	"errors"
	"maps"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/dryrun"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// sharedLimits reads and changes the sending limits of domains and of the cluster.
type sharedLimits struct{ s *Service }

// ofDomain returns a domain's own limits.
func (sl sharedLimits) ofDomain(name string) SendLimits {
	if d, active := (domainStore{sl.s.state}).lookup(name); active {
		return d.limits()
	}
	if d, ok := sl.inText()[name]; ok {
		return d.SendLimits
	}
	return inheritAll()
}

// byDomain returns the limits of the domains that have their own.
func (sl sharedLimits) byDomain() map[string]SendLimits {
	all := make(map[string]SendLimits)
	if !feature.DomainSettings.On(sl.s.Level()) {
		for name, d := range sl.inText() {
			all[name] = d.SendLimits
		}
		return all
	}
	sl.s.state.viewMu.Lock()
	defer sl.s.state.viewMu.Unlock()
	for name, d := range sl.s.state.domains {
		if d.settings.HasSendLimits {
			all[name] = d.settings.SendLimits
		}
	}
	return all
}

// inText returns the limits that textDomainSendLimits has for the current domains.
func (sl sharedLimits) inText() map[string]domainLimits {
	all := parseDomainLimits(sl.s.Text(textDomainSendLimits))
	maps.DeleteFunc(all, func(name string, d domainLimits) bool { return !d.Created.Equal(sl.s.DomainCreated(name)) })
	return all
}

// update applies fn to the limits of a domain, or with "" of the cluster, and repeats that after a
// concurrent change. The local replica must be up to date.
func (sl sharedLimits) update(ctx context.Context, domain string, fn func(*SendLimits)) error {
	if !feature.DomainSettings.On(sl.s.Level()) { // writeText detects no conflict, so this node's changes take turns
		select {
		case sl.s.limitsLock <- struct{}{}:
			defer func() { <-sl.s.limitsLock }()
		case <-ctx.Done():
			return covey.Errorf(covey.Unavailable, "update sending limits: %w", ctx.Err())
		}
	}
	for {
		err := sl.updateOnce(ctx, domain, fn)
		if !errors.Is(err, errLimitsChanged) {
			return err
		}
	}
}

func (sl sharedLimits) updateOnce(ctx context.Context, domain string, fn func(*SendLimits)) error {
	was, decided := sl.s.ClusterSendLimits()
	if domain != "" {
		was = sl.ofDomain(domain)
		decided = true
	}
	c := setSendLimits{Domain: domain, Was: was, Limits: was}
	fn(&c.Limits)
	staysOff := domain == "" && c.Limits == SendLimits{}
	if staysOff && !feature.SendLimits.On(sl.s.Level()) {
		return nil
	}
	if err := sl.s.checkSendLimits(c.Limits); err != nil {
		return err
	}
	if dryrun.Is(ctx) && decided && c.Limits == was {
		return dryrun.ErrUnchanged
	}
	if !feature.DomainSettings.On(sl.s.Level()) {
		return sl.writeText(ctx, c)
	}
	return sl.s.submit(ctx, c)
}

// writeText stores limits in the form that older nodes understand, which cannot detect a concurrent change.
func (sl sharedLimits) writeText(ctx context.Context, c setSendLimits) error {
	if c.Domain == "" {
		return sl.s.SetText(ctx, textSendLimits, string(c.Limits.encode()))
	}
	all := sl.inText()
	all[c.Domain] = domainLimits{c.Limits, sl.s.DomainCreated(c.Domain)}
	if c.Limits == inheritAll() {
		delete(all, c.Domain)
	}
	b, _ := json.Marshal(all) // cannot fail
	if len(b) > MaxText {
		return covey.Errorf(covey.Limit, "%w", covey.Bound("too many domains have their own sending limits; finish the upgrade first"))
	}
	return sl.s.SetText(ctx, textDomainSendLimits, string(b))
}

var errLimitsChanged = covey.Errorf(covey.Conflict, "the sending limits were changed concurrently")

// setSendLimits replaces the limits of a domain, or with "" of the cluster. It fails with
// errLimitsChanged unless they equal Was.
type setSendLimits struct {
	Domain      string
	Was, Limits SendLimits
}

func (setSendLimits) format() commandFormat { return commandFormat{version20, typeSetSendLimits} }

func (c setSendLimits) changes() dumpChange { return dumpChange{headOnly: c.Domain == ""} }

func (c setSendLimits) encode(b []byte) []byte {
	b = wire.AppendBytes(b, c.Domain)
	b = appendSendLimits(b, c.Was)
	return appendSendLimits(b, c.Limits)
}

func readSetSendLimits(r *wire.Reader) setSendLimits {
	return setSendLimits{readText(r, covey.MaxDomain), readSendLimits(r), readSendLimits(r)}
}

func (c setSendLimits) apply(s *State) (any, error) {
	if c.Domain == "" {
		if decodeSendLimits([]byte(s.texts[textSendLimits]), SendLimits{}) != c.Was {
			return errLimitsChanged, nil
		}
		return SetText{Name: textSendLimits, Value: string(c.Limits.encode())}.apply(s)
	}
	d, ok := s.domains[c.Domain]
	if !ok {
		return errNoSuchDomain(c.Domain), nil
	}
	if d.settings.limits() != c.Was {
		return errLimitsChanged, nil
	}
	return nil, domainStore{s}.update(c.Domain, func(d *DomainSettings) { d.setLimits(c.Limits) })
}

func appendSendLimits(b []byte, l SendLimits) []byte {
	b = wire.AppendInt(b, int64(l.Hourly))
	b = wire.AppendInt(b, int64(l.Daily))
	return wire.AppendInt(b, int64(l.Bounces))
}

func readSendLimits(r *wire.Reader) SendLimits {
	return SendLimits{Hourly: int(r.Int()), Daily: int(r.Int()), Bounces: int(r.Int())}
}
