package directory

import (
	"maps"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/option"
)

// A PlanForecast checks a series of changes against the plans before the first one is made. Each method
// returns Limit if its change would be rejected, and otherwise assumes it to be made. Names must be in the
// form that the directory stores. A PlanForecast is not safe for concurrent use.
type PlanForecast struct{ checker planChecker }

// Forecast returns a PlanForecast that starts from the local replica.
func (h Hosting) Forecast() *PlanForecast {
	return &PlanForecast{planChecker{
		s: h.Directory.state, plans: make(map[string]Plan), primaries: make(map[string]string), added: make(map[string]planUsage),
	}}
}

// ChangeDomain assumes an Options.ChangeDomain, at most once for each domain.
func (f *PlanForecast) ChangeDomain(name string, texts map[string]string) {
	d, _ := f.checker.s.domain(name)
	options := make(option.Set)
	maps.Copy(options, d.options)
	for name, text := range texts {
		options[name] = option.Value{Text: text}
	}
	f.checker.plans[name] = domain{options: options}.plan()
}

// DefaultQuota returns the quota that DefaultQuota stands for in a domain, given Settings.Quota.
func (f *PlanForecast) DefaultQuota(domain string, ofCluster int64) (quota int64, err error) {
	err = f.locked(func() (any, error) {
		quota, err = f.checker.resolveQuota(domain, DefaultQuota, ofCluster)
		return nil, err
	})
	return quota, err
}

// AddAccount checks a new account, whose quota must not be DefaultQuota.
func (f *PlanForecast) AddAccount(domain string, quota int64) error {
	return f.locked(func() (any, error) { return f.checker.check(accountChange(domain, quota, 1)) })
}

// SetQuota checks a new quota for an account, which must not be DefaultQuota.
func (f *PlanForecast) SetQuota(a Account, quota int64) error {
	return f.locked(func() (any, error) { return f.checker.check(quotaChange(a.Address.Domain, a.Quota, quota)) })
}

// PutAlias checks an alias that is created or replaced.
func (f *PlanForecast) PutAlias(addr covey.Address, targets []covey.Address) error {
	return f.locked(func() (any, error) {
		current, err := f.checker.s.read(addr)
		if err != nil {
			return nil, err
		}
		rejection, err := f.checker.checkAlias(Alias{Address: addr, Targets: targets}, current)
		if rejection == nil && addr.Local == "" {
			f.checker.primaries[addr.Domain] = aliasedDomain(targets)
		}
		return rejection, err
	})
}

// locked runs a function of the checker, and returns its rejection as an error.
func (f *PlanForecast) locked(check func() (any, error)) error {
	s := f.checker.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return err
	}
	rejection, err := check()
	if rejection != nil {
		return rejection.(error)
	}
	return err
}
