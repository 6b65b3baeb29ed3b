package directory

import (
	"time"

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
		s: h.Directory.state, plans: make(map[string]Plan), primaries: make(map[string]string), added: make(map[string]tally),
	}}
}

// ChangeDomain assumes an Options.ChangeDomain, at most once for each domain.
func (f *PlanForecast) ChangeDomain(name string, texts map[string]string) {
	d, _ := f.checker.s.domain(name)
	f.checker.plans[name] = domain{options: d.options.With(option.NewSet(texts, time.Time{}))}.plan()
}

// DefaultQuota returns the quota that DefaultQuota stands for in a domain, given Settings.Quota.
func (f *PlanForecast) DefaultQuota(domain string, ofCluster int64) (quota int64, err error) {
	err = f.checker.locked(covey.Address{}, func(row) (any, error) {
		quota, err = f.checker.resolveQuota(domain, DefaultQuota, ofCluster)
		return nil, err
	})
	return quota, err
}

// PutAccount checks an account that is created or gets a new quota, which must not be DefaultQuota.
func (f *PlanForecast) PutAccount(addr covey.Address, quota int64) error {
	return f.checker.locked(addr, func(current row) (any, error) {
		return f.checker.checkAccount(NewAccount{Address: addr, Quota: quota}, current)
	})
}

// PutAlias checks an alias that is created or replaced.
func (f *PlanForecast) PutAlias(addr covey.Address, targets []covey.Address) error {
	return f.checker.locked(addr, func(current row) (any, error) {
		rejection, err := f.checker.checkAlias(Alias{Address: addr, Targets: targets}, current)
		if rejection == nil && addr.Local == "" {
			f.checker.primaries[addr.Domain] = aliasedDomain(targets)
		}
		return rejection, err
	})
}

// locked runs a check outside of a command, and returns its rejection as an error. The check gets the
// row at addr, which is empty for the zero address.
func (p planChecker) locked(addr covey.Address, check func(row) (any, error)) error {
	p.s.mu.Lock()
	defer p.s.mu.Unlock()
	if err := p.s.checkOpen(); err != nil {
		return err
	}
	current, err := p.s.read(addr)
	if err != nil {
		return err
	}
	rejection, err := check(current)
	if rejection != nil {
		return rejection.(error)
	}
	return err
}
