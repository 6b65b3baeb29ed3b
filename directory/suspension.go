package directory

import (
	"strconv"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/option"
)

// ErrSuspended and ErrNotActivated are the reasons for which a domain's state denies something. Neither
// revokes anything, so a background job that gets ErrSuspended must wait, and not discard its work.
var (
	ErrSuspended    = covey.Errorf(covey.Denied, "%w", covey.Bound("the account's domain is suspended"))
	ErrNotActivated = covey.Errorf(covey.Denied, "%w", covey.Bound("the sender's domain is not activated yet"))
)

// A Suspension is the combined state of the suspensions that apply to something.
type Suspension struct {
	Active bool
	Lifted time.Time // when one was last lifted; zero if there has been none
}

// Suspension returns the suspension of a domain and of the current domains of some accounts. A domain
// alias shares the suspension of the domain that it stands for. Unknown domains and accounts have none.
func (h Hosting) Suspension(domain string, accounts ...covey.AccountID) (s Suspension) {
	if !h.hasRestricted() {
		return s
	}
	h.addSuspension(&s, domain)
	for _, id := range accounts {
		if id == 0 {
			continue
		}
		a, err := h.Directory.state.byID(id)
		s.Active = s.Active || damage.Is(err) // sending cannot be undone
		if a != nil && a.Address.Domain != domain {
			h.addSuspension(&s, a.Address.Domain)
		}
	}
	return s
}

func (h Hosting) addSuspension(s *Suspension, domain string) {
	for _, name := range h.aliasChain(domain) {
		d, _ := h.lookup(name)
		s.Active = s.Active || d.suspended()
		if lifted := d.options[option.SuspensionLifted].Changed; lifted.After(s.Lifted) {
			s.Lifted = lifted
		}
	}
}

// CheckLogin returns ErrSuspended if the accounts and admins of a domain cannot log in.
func (h Hosting) CheckLogin(domain string) error {
	if h.Suspension(domain).Active {
		return ErrSuspended
	}
	return nil
}

// CheckSending returns ErrNotActivated or ErrSuspended if no new mail may be sent in a domain's name.
func (h Hosting) CheckSending(domain string) error {
	if h.Pending(domain) {
		return ErrNotActivated
	}
	return h.CheckLogin(domain)
}

// changeOptions applies changes to a domain's options. A suspension touches no account, so its cost does not
// depend on the size of the domain. The result is a rejection, or nil.
func (st domainStore) changeOptions(name string, changes option.Set) (any, error) {
	d := st.s.domains[name]
	updated := d.withOptions(changes)
	suspended := updated[option.Suspended].Text == option.On
	toggles := suspended != d.suspended() && feature.Suspension.On(st.s.meta.level)
	if toggles && !suspended {
		// The time must advance even within one second, because web sessions are compared with it.
		lifted := max(changes[option.Suspended].Changed.Unix(), d.number(option.SuspensionLifted, 0)+1)
		updated = updated.With(option.NewSet(map[string]string{option.SuspensionLifted: strconv.FormatInt(lifted, 10)}, time.Unix(lifted, 0)))
	}
	if rejection := updated.Check(); rejection != nil {
		return rejection, nil
	}
	if err := st.putOptions(name, updated); err != nil || !toggles {
		return nil, err
	}
	st.s.changed |= SharesChanged // makes every node check its connections
	return nil, st.s.db.exec("DELETE FROM console_session WHERE (SELECT domain FROM account WHERE id = console_session.account) = ?+0", d.id)
}
