package filter

import (
	"bytes"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery/internal/origto"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// repeatTimeout is the part of commandTimeout after which filters run for only one address of each
// account, so that the remaining accounts still get their turn.
const repeatTimeout = commandTimeout / 2

// seesRecipient reports whether a script's result may depend on the envelope recipient.
func seesRecipient(source []byte) bool {
	source = bytes.ToLower(source)
	return bytes.Contains(source, []byte("envelope")) || bytes.Contains(source, []byte("original-to"))
}

// forEachAddress calls evaluate with x.in set to each address that the message was sent to, and merges the
// results. The stored copy, or the notice of a rejection, names the first address with the highest outcome.
func (x *run) forEachAddress(evaluate func() (rules.Actions, error)) (rules.Actions, error) {
	if !origto.HasSeveral(x.received) {
		return evaluate()
	}
	_, list, _ := origto.Cut(x.received)
	if len(list.Addresses) == 0 {
		return evaluate()
	}
	var m merger
	base, chosen := x.in, x.in
	for i, address := range list.Addresses {
		if i > 0 && x.m.spent > repeatTimeout {
			list.Truncated = true
			break
		}
		x.in = base
		x.in.Prefix = x.prefixFor(address)
		x.in.Recipient = envelopeRecipient(x.in.Prefix)
		a, err := evaluate()
		if err != nil {
			return a, err
		}
		o, err := x.outcomeOf(&a)
		if err != nil {
			return a, &serverError{err}
		}
		if o > m.best {
			chosen = x.in
		}
		m.add(&a, o)
		x.wanted = x.wanted || o == kept || o != junked && len(a.Redirects) > 0
	}
	x.in = chosen
	if len(chosen.Prefix) <= storage.MaxPrefix { // the spam decision may have taken the space
		x.rcpt.Prefix = chosen.Prefix
	}
	m.incomplete = m.incomplete || list.Truncated
	return m.result(), nil
}

// prefixFor returns the recipient's prefix, with its final spam decision, for one of its addresses.
func (x *run) prefixFor(address string) []byte {
	before, _, _ := origto.Cut(x.received)
	_, _, after := origto.Cut(x.rcpt.Prefix)
	if after == nil { // the first address is the account's own, which has no field
		after = x.rcpt.Prefix[len(before):]
	}
	return append(origto.Only(before, address), after...)
}

// An outcome ranks what filters do for one address.
type outcome int

const (
	discarded outcome = iota
	rejected
	redirected
	junked
	trashed
	kept
)

func (x *run) outcomeOf(a *rules.Actions) (outcome, error) {
	o := discarded
	if a.Reject != nil {
		o = rejected
	} else if len(a.Redirects) > 0 {
		o = redirected
	}
	for _, d := range a.Deliveries {
		switch f, err := findFolder(x.r, x.rcpt.Account, d.Folder); {
		case err != nil:
			return o, err
		case f.use == storage.Junk:
			return junked, nil
		case f.use == storage.Trash:
			o = max(o, trashed)
		default:
			o = kept
		}
	}
	return o, nil
}

// A merger combines the actions for several addresses: one copy per folder, one redirect per target and
// one reply.
type merger struct {
	rules.Actions
	best       outcome
	incomplete bool // an address or a redirect was left out
}

func (m *merger) add(a *rules.Actions, o outcome) {
	m.best = max(m.best, o)
	for _, d := range a.Deliveries {
		m.addDelivery(d)
	}
	if o == discarded && !a.Discard { // the redirect of spam, which is kept instead
		m.incomplete = true
	}
	if o == junked { // what a user files in Junk is neither redirected nor answered
		return
	}
	for _, to := range a.Redirects {
		switch {
		case slices.ContainsFunc(m.Redirects, func(b covey.Address) bool { return b.Key() == to.Key() }):
		case len(m.Redirects) < origto.Max:
			m.Redirects = append(m.Redirects, to)
		default:
			m.incomplete = true
		}
	}
	if m.Vacation == nil {
		m.Vacation = a.Vacation
	}
	if m.Reject == nil {
		m.Reject = a.Reject
	}
}

func (m *merger) addDelivery(d rules.Delivery) {
	i := slices.IndexFunc(m.Deliveries, func(e rules.Delivery) bool { return e.Folder == d.Folder })
	if i >= 0 {
		e := &m.Deliveries[i]
		e.Create = e.Create || d.Create
		e.Flags = covey.NewFlags(e.Flags.System|d.Flags.System, slices.Concat(e.Flags.Keywords, d.Flags.Keywords)...)
	} else if len(m.Deliveries) < storage.MaxCopies {
		m.Deliveries = append(m.Deliveries, d)
	}
}

func (m *merger) result() rules.Actions {
	a := m.Actions
	if m.incomplete && len(a.Deliveries) == 0 {
		a.Deliveries = []rules.Delivery{{Folder: rules.Inbox}}
	}
	a.Discard = len(a.Deliveries)+len(a.Redirects) == 0
	if !a.Discard { // a message that is delivered is not also rejected (RFC 5429 section 2.4)
		a.Reject = nil
	}
	return a
}
