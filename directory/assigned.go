package directory

import (
	"math"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
)

// A PlanUsage is what counts toward the limits of a Plan. Removed accounts do not.
type PlanUsage struct {
	Accounts, Aliases int64
	AssignedBytes     int64 // the sum of the quotas, or math.MaxInt64 if it is greater
	UnlimitedAccounts int64 // have no quota
}

// Usage returns what a domain has. If it has a plan, that includes its domain aliases, which the plan covers.
func (h Hosting) Usage(name string) (_ PlanUsage, err error) {
	d, _ := h.lookup(name)
	u := tally{d.accounts, d.aliases, d.assigned}
	if d.plan().IsSet() {
		name = h.Directory.DomainName(name)
		p := planChecker{s: h.Directory.state}
		err = p.locked(covey.Address{}, func(row) (_ any, err error) {
			u, err = p.usage(name)
			return nil, err
		})
	}
	return PlanUsage{u.accounts, u.aliases, u.assigned.bytes(), u.assigned.unlimited}, err
}

// A quotaSum adds up the quotas of accounts. The upper and lower 32 bits of the quotas are added
// separately, because two quotas can already overflow an int64.
type quotaSum struct {
	high, low int64
	unlimited int64 // the number of accounts without a quota
}

// add returns the sum with n more accounts that have the quota. A negative n removes accounts.
func (q quotaSum) add(quota, n int64) quotaSum {
	q.high += n * (quota >> 32)
	q.low += n * (quota & math.MaxUint32)
	if quota == 0 {
		q.unlimited += n
	}
	return q
}

// exceeds reports whether the sum is greater than limit.
func (q quotaSum) exceeds(limit int64) bool {
	high := q.high + q.low>>32
	if high != limit>>32 {
		return high > limit>>32
	}
	return q.low&math.MaxUint32 > limit&math.MaxUint32
}

// bytes returns the sum, or math.MaxInt64 if it is greater.
func (q quotaSum) bytes() int64 {
	if q.exceeds(math.MaxInt64) {
		return math.MaxInt64
	}
	return q.high<<32 + q.low
}

// quotaSums holds the sum of each domain by its ID. The sums are not stored, but derived from the accounts.
type quotaSums map[int64]quotaSum

func (m quotaSums) put(domain, quota int64) { m[domain] = m[domain].add(quota, 1) }

// load adds the quotas of all accounts.
func (m quotaSums) load(db *database) error {
	return db.query("SELECT domain, quota FROM account", nil, func(q *sqlite.Stmt) error {
		m.put(q.ColumnInt64(0), q.ColumnInt64(1))
		return nil
	})
}

// countAccount adds an account to the totals of its domain if n is 1, or removes it if n is -1.
func (st domainStore) countAccount(name string, quota, n int64) error {
	d := st.s.domains[name]
	d.assigned = d.assigned.add(quota, n)
	st.s.publishDomain(name, d)
	return st.s.count(name, n, 0)
}

// changeQuota records that the quota of an account has changed from old.
func (st domainStore) changeQuota(a Account, old int64) {
	if a.Quota == old {
		return
	}
	d := st.s.domains[a.Address.Domain]
	d.assigned = d.assigned.add(old, -1).add(a.Quota, 1)
	st.s.publishDomain(a.Address.Domain, d)
	st.s.quotaChanges = append(st.s.quotaChanges, a)
}

func (st domainStore) checkAssigned(report func(format string, args ...any)) error {
	sums := make(quotaSums)
	if err := sums.load(st.s.db); err != nil {
		return err
	}
	for name, d := range st.s.domains {
		if d.assigned != sums[d.id] {
			report("the sum of the quotas of domain %s differs between memory and disk", name)
		}
	}
	return nil
}
