package mailrule

import (
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/net/idna"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/charset"
)

// An Origin describes where a message comes from. A condition on something that it lacks does not match.
type Origin struct {
	Client netip.Addr
	HELO   string
	SMTP   bool // the message arrives by SMTP or LMTP, so TLS has a meaning
	TLS    bool

	// Accounts holds the address of the account that sends, and for a shared mailbox also that of the
	// delegate. It makes the message outgoing.
	Accounts []covey.Address
	Sender   covey.Address // of the envelope; zero for <>

	// Forward is true for a forward, a redirect or an automatic reply. It is outgoing, and obeys only
	// the rules on recipients.
	Forward bool
}

// A Check applies a table to one transaction. It is not safe for concurrent use. A nil Check has no rules.
type Check struct {
	rules   []Rule
	program *program
	origin  Origin
	counts  *Counts
	matched []bool  // by condition, for the origin
	hits    []*Rule // see Matched
}

// Begin starts the check of a transaction. It returns nil if the table is empty. Each rule that matches
// is added once to counts, unless that is nil.
func (t *Table) Begin(o Origin, counts *Counts) *Check {
	if t == nil {
		return nil
	}
	p := t.program()
	c := &Check{rules: t.rules, program: p, origin: o, counts: counts, matched: make([]bool, len(p.inputs))}
	if o.Client.IsValid() {
		p.matchClient(o.Client, c.matched)
	}
	if o.HELO != "" {
		p.indexes[inputHELO].match(o.HELO, c.matched)
	}
	for _, a := range o.Accounts {
		p.indexes[inputAccount].matchAddress(a, c.matched)
	}
	if o.Sender.IsZero() {
		p.indexes[inputSender].match(NullSender, c.matched)
	} else {
		p.indexes[inputSender].matchAddress(o.Sender, c.matched)
	}
	return c
}

// matchAddress tries an address with and without its +detail, and its domain in ASCII and in Unicode.
func (x *index) matchAddress(a covey.Address, matched []bool) {
	if x == nil {
		return
	}
	base, _ := a.Base()
	asciiDomain := dnsName(a.Domain)
	unicodeDomain, _ := idna.ToUnicode(asciiDomain) // an invalid label stays as it is
	for _, local := range slices.Compact([]string{a.Local, base.Local}) {
		for _, domain := range slices.Compact([]string{asciiDomain, unicodeDomain}) {
			x.match(covey.Address{Local: local, Domain: domain}.String(), matched)
		}
	}
}

// dnsName maps each label as outbound delivery does, for which rival。example is rival.example.
func dnsName(domain string) string {
	if charset.IsASCII(domain) {
		return strings.ToLower(domain)
	}
	labels := strings.Split(strings.ToLower(domain), ".")
	for i, label := range labels {
		if ascii, err := idna.Lookup.ToASCII(label); err == nil {
			labels[i] = ascii
		}
	}
	return strings.Join(labels, ".")
}

// A Recipient is one envelope recipient.
type Recipient struct {
	Addresses []covey.Address // the address as given, and any that mean the same
	Local     bool            // it is in a hosted domain, so the message is incoming
}

// Recipient returns the rule that decides about a recipient, or nil if none does.
func (c *Check) Recipient(r Recipient) *Rule {
	if c == nil {
		return nil
	}
	f := facts{matched: slices.Clone(c.matched), incoming: r.Local && !c.origin.Forward}
	for _, a := range r.Addresses {
		c.program.indexes[inputRecipient].matchAddress(a, f.matched)
	}
	return c.decide(&f, func(r *Rule) bool { return !r.AtMessage() && (!c.origin.Forward || len(r.Recipients) > 0) })
}

// Matched returns the rules that have matched so far, including those that only log.
func (c *Check) Matched() []*Rule {
	if c == nil {
		return nil
	}
	return c.hits
}

// facts are what one stage has found.
type facts struct {
	matched  []bool // by condition
	incoming bool
	size     int64

	// These are true if a limit hid part of the message.
	lostFields, lostAttachments bool
}

func (c *Check) decide(f *facts, inStage func(*Rule) bool) *Rule {
	for i := range c.rules {
		r := &c.rules[i]
		if !inStage(r) || !c.matches(i, f) {
			continue
		}
		if !slices.Contains(c.hits, r) {
			c.hits = append(c.hits, r)
			c.counts.add(r)
		}
		if !r.LogOnly {
			return r
		}
	}
	return nil
}

func (c *Check) matches(rule int, f *facts) bool {
	r := &c.rules[rule]
	for _, n := range c.program.conditions[rule] {
		// A sender must not get past a rule, or into an exception, by padding the message.
		in := c.program.inputs[n]
		unknown := f.lostFields && in.isField() || f.lostAttachments && in == inputAttachment
		if !f.matched[n] && (!unknown || r.Action == Allow) {
			return false
		}
	}
	outgoing := len(c.origin.Accounts) > 0 || c.origin.Forward
	direction := f.incoming && r.Direction != Outgoing || outgoing && r.Direction != Incoming
	tls := r.TLS == "" || c.origin.SMTP && c.origin.TLS == (r.TLS == "yes")
	return direction && tls && (r.Larger == 0 || f.size > r.Larger)
}
