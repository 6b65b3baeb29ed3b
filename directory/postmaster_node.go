package directory

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
)

// nodePostmasterText names the text that holds the NodePostmaster: the three numbers of its Binding and
// its address, separated by spaces.
const nodePostmasterText = "node-postmaster"

// NodePostmaster is the cluster setting for who receives the mail for <postmaster> and postmaster@NODE.
// Unlike Settings.Postmaster, it gets none of the domains' mail. It is a reference, so it follows a
// rename and never passes to the next owner of an address. Removing its domain clears it.
type NodePostmaster struct{ Directory *Service }

// Get returns the current address, or "" if none is set or its account or alias is gone.
func (p NodePostmaster) Get() string {
	s := p.Directory.state
	to, exists, _ := s.destination(postmasterStore{s}.nodePostmaster()) // a failed directory has none
	if !exists || to.IsZero() {
		return ""
	}
	return to.String()
}

// Set sets the address of an account or alias, or a domain's postmaster. An empty address removes the setting.
func (p NodePostmaster) Set(ctx context.Context, address string) error {
	dir := p.Directory
	if address == "" {
		return dir.SetText(ctx, nodePostmasterText, "")
	}
	if err := feature.NodePostmaster.Require(dir.Level()); err != nil {
		return err
	}
	to, err := covey.ParseAddress(address)
	if err != nil {
		return err
	}
	if err := dir.CatchUp(ctx); err != nil {
		return err
	}
	if !Hosting(p).Delivers(to.Domain) {
		return covey.Errorf(covey.Invalid, "the postmaster must be in an active local domain; to use %s, name an alias that forwards to it", to)
	}
	x, err := dir.Members(ctx, to)
	mayWait := covey.KindOf(err) == covey.NotFound && to.Key().Local == postmaster // until its domain has an account
	if err != nil && !mayWait {
		return err
	}
	if len(x.Restricted) > 0 {
		return covey.Errorf(covey.Invalid, "%s cannot be the postmaster, because it accepts mail only from its members or named senders", to)
	}
	r, err := postmasterStore{dir.state}.bindNow(speller{dir.state}.storedTarget(to))
	if err != nil {
		return err
	}
	return dir.SetText(ctx, nodePostmasterText, r.text())
}

// Needed reports whether the cluster has customers, but neither this setting nor Settings.Postmaster says
// who gets the mail for <postmaster>. It reads all domains.
func (p NodePostmaster) Needed() bool {
	to, _ := covey.ParseAddress(p.Get())
	if Hosting(p).Delivers(to.Domain) || !p.Directory.Settings().Postmaster.IsZero() {
		return false
	}
	s := p.Directory.state
	return slices.ContainsFunc(s.domainNames(), func(name string) bool {
		d, _ := s.domain(name)
		return d.isCustomer()
	})
}

// FallbackDomain returns the domain whose postmaster gets the mail if the settings reach nobody, or "" if all
// domains are pending.
func (p NodePostmaster) FallbackDomain() string {
	return postmasterStore{p.Directory.state}.postmasterDomain()
}

func (d domain) isCustomer() bool { return d.pending() || d.suspended() || d.plan().IsSet() }

// A postmasterStore reads and updates the NodePostmaster.
type postmasterStore struct{ s *State }

// postmasterDomain returns the domain whose postmaster is the NodePostmaster, or else the alphabetically first,
// but none that is pending. It prefers those that have accounts, and then those of no customer.
func (st postmasterStore) postmasterDomain() string {
	s := st.s
	named := st.nodePostmaster()
	if d, ok := s.domain(named.to.Domain); ok && !d.pending() && named.to.Local == postmaster {
		return named.to.Domain
	}
	var customer, empty string
	for _, name := range s.domainNames() {
		d, ok := s.domain(name)
		switch {
		case !ok || d.pending():
		case d.accounts == 0:
			empty = cmp.Or(empty, name)
		case d.isCustomer():
			customer = cmp.Or(customer, name)
		default:
			if primary, _ := s.domain(pendingRule{s}.primary(name)); !primary.isCustomer() {
				return name
			}
			customer = cmp.Or(customer, name)
		}
	}
	return cmp.Or(customer, empty)
}

// nodePostmaster expands the NodePostmaster, and reports whether that reaches anyone.
func (r *resolver) nodePostmaster() (found bool, err error) {
	to, exists, err := r.state.destination(postmasterStore{r.state}.nodePostmaster())
	if d, local := r.state.domain(to.Domain); !exists || !local || d.pending() {
		return false, err
	}
	before := r.reached
	err = r.route(to, 0)
	return r.reached > before, err
}

// bindNow returns a reference to what an address stands for. It must not be called by a command.
func (st postmasterStore) bindNow(to covey.Address) (reference, error) {
	st.s.mu.Lock()
	defer st.s.mu.Unlock()
	if err := st.s.checkOpen(); err != nil {
		return reference{}, err
	}
	b, err := st.s.bind(to, inForwarding)
	return reference{to, b}, err
}

func (r reference) text() string {
	return fmt.Sprintf("%d %d %d %s", uint8(r.Kind), uint64(r.Account), r.Created, r.to)
}

// nodePostmaster returns the zero reference if the setting is missing or malformed.
func (st postmasterStore) nodePostmaster() (r reference) {
	st.s.viewMu.Lock()
	text := st.s.texts[nodePostmasterText]
	st.s.viewMu.Unlock()
	fields := strings.SplitN(text, " ", 4)
	if len(fields) < 4 {
		return reference{}
	}
	_, scanErr := fmt.Sscan(text, &r.Kind, (*uint64)(&r.Account), &r.Created)
	to, err := covey.ParseAddress(fields[3])
	if err != nil || scanErr != nil {
		return reference{}
	}
	r.to = to
	return r
}

func (st postmasterStore) rewrite(f rewrite) error {
	old := st.nodePostmaster()
	if old.to.IsZero() {
		return nil
	}
	r, err := f(old)
	if err != nil || r == old {
		return err
	}
	_, err = SetText{Name: nodePostmasterText, Value: r.text()}.apply(st.s)
	return err
}

// release clears the setting if it is in a domain that is being removed.
func (st postmasterStore) release(domain string) error {
	if st.nodePostmaster().to.Domain != domain {
		return nil
	}
	_, err := SetText{Name: nodePostmasterText}.apply(st.s)
	return err
}
