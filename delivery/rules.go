package delivery

import (
	"log/slog"
	"net/netip"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/mailrule"
)

// A RuleOrigin describes where a transaction comes from.
type RuleOrigin struct {
	Client  netip.Addr
	HELO    string
	SMTP    bool // the message arrives by SMTP or LMTP
	TLS     bool
	Account *directory.Account // nil if the sender is not authenticated
	Sender  covey.Address      // the zero Address for <>

	// Relayed is true if another server has already accepted the message, and would bounce it to a sender
	// who may be forged. What the rules reject is then filed in Junk.
	Relayed bool
}

// A RuleCheck applies the operator's mail rules to one transaction. It is not safe for concurrent use.
// A nil RuleCheck has no rules.
type RuleCheck struct {
	dir     *directory.Service
	origin  mailrule.Origin
	check   *mailrule.Check
	relayed bool
}

// BeginRules starts the check of a transaction. It returns nil if there are no rules, or if dir is nil.
func BeginRules(dir *directory.Service, from RuleOrigin) *RuleCheck {
	if dir == nil {
		return nil
	}
	rules := directory.MailRules{Directory: dir}
	table := rules.Table()
	if table == nil {
		return nil
	}
	o := mailrule.Origin{Client: from.Client, HELO: from.HELO, SMTP: from.SMTP, TLS: from.TLS, Sender: from.Sender}
	if a := from.Account; a != nil {
		o.Accounts = append(o.Accounts, a.Address)
		if a.Delegate != nil {
			o.Accounts = append(o.Accounts, a.Delegate.Address)
		}
	}
	return &RuleCheck{dir: dir, origin: o, check: table.Begin(o, rules.Counts()), relayed: from.Relayed}
}

// Recipient returns a Denied error if a rule rejects a recipient, which is nil unless the address has been
// resolved as a local one. The recipients of relayed mail are checked by Deliver instead.
func (c *RuleCheck) Recipient(to covey.Address, local *Recipient) error {
	if c == nil || c.relayed {
		return nil
	}
	r, err := RuleRecipient(c.dir, c.origin, to)
	if local != nil && !r.Local { // postmaster@hostname
		r, err = RuleRecipient(c.dir, c.origin, local.Address)
		r.Addresses = append(r.Addresses, to)
	}
	if err != nil {
		return err
	}
	return rejection(c.check.Recipient(r))
}

// rejection returns the error for a rule that rejects, and otherwise nil. The rule may be nil.
func rejection(r *mailrule.Rule) error {
	if r == nil || r.Action != mailrule.Reject {
		return nil
	}
	return &mailrule.Rejection{Rule: r.Name, Text: r.Text}
}

// LogAttr names the rules that have matched, for the mail log. It leaves out those that caused an error,
// which names them. If there are none, it returns the empty attribute, which is not logged.
func (c *RuleCheck) LogAttr() slog.Attr {
	if c == nil {
		return slog.Attr{}
	}
	var names []string
	for _, r := range c.check.Matched() {
		switch {
		case r.LogOnly:
			names = append(names, "rule "+r.Name+" (log only: "+string(r.Action)+")")
		case r.Action != mailrule.Reject:
			names = append(names, "rule "+r.Name+" ("+string(r.Action)+")")
		case c.relayed:
			names = append(names, "rule "+r.Name+" (junk instead of reject)")
		}
	}
	if len(names) == 0 {
		return slog.Attr{}
	}
	return slog.String("rules", strings.Join(names, ", "))
}

// A forwardCheck applies the outgoing rules on recipients to a forward, a redirect or an automatic message.
type forwardCheck struct {
	dir      *directory.Service
	log      *slog.Logger     // optional
	delivery covey.DeliveryID // zero if unknown
}

// check returns a Denied error if a rule rejects to.To. The forwarding address counts as the sender, because
// it decides where the message goes.
func (f forwardCheck) check(to directory.Forward) error {
	rules := directory.MailRules{Directory: f.dir}
	table := rules.Table()
	if table == nil {
		return nil
	}
	o := mailrule.Origin{Sender: to.Via, Forward: true}
	if to.Account != 0 {
		o.Accounts = []covey.Address{to.Via}
	}
	c := RuleCheck{dir: f.dir, origin: o, check: table.Begin(o, rules.Counts())}
	err := c.Recipient(to.To, nil)
	if matched := c.LogAttr(); matched.Key != "" {
		f.logMatch(to, matched)
	}
	return err
}

func (f forwardCheck) logMatch(to directory.Forward, detail slog.Attr) {
	if f.log == nil {
		return
	}
	id := ""
	if f.delivery != (covey.DeliveryID{}) {
		id = f.delivery.String()
	}
	f.log.Info("rule matched", "delivery", id, "from", to.Via.String(), "to", to.To.String(), "via", to.Via.String(), detail)
}

// checkAutomatic applies the rules to a message that Covey writes for an account. It logs a rejection,
// because no transaction does. c may be nil.
func (c *ForwardConfig) checkAutomatic(from directory.Account, to covey.Address) error {
	if c == nil {
		return nil
	}
	rules := forwardCheck{dir: c.Directory, log: c.Logger}
	forward := directory.Forward{To: to, Via: from.Address, Account: from.ID}
	err := rules.check(forward)
	if err != nil {
		rules.logMatch(forward, slog.String("rules", "automatic message "+err.Error()))
	}
	return err
}
