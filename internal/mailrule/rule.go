// Package mailrule defines the operator's rules for incoming and outgoing mail, and matches messages
// against them.
//
// A rule has conditions that must all match, and an action. Rules are tried in order, in two stages: for
// each recipient, and once the message has been read. DATA has one reply for all recipients, so a rule of
// the second stage cannot name recipients.
//
// The package only decides. Package directory stores the rules, and package delivery enforces them.
package mailrule

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey"
)

// Limits on rules. They are part of the directory's format, so they cannot be lowered.
const (
	MaxRules       = 500
	MaxRuleValues  = 1000   // in all conditions of one rule
	MaxTableValues = 50_000 // in all rules
	MaxValue       = 320    // bytes, which is enough for any address
	MaxName        = 64     // bytes
	MaxText        = 200    // bytes in a rejection
)

// A Direction selects the mail that a rule applies to. Mail between local accounts has both directions.
type Direction string

// The directions.
const (
	Incoming Direction = "incoming" // to a local address
	Outgoing Direction = "outgoing" // from an account
	Both     Direction = "both"
)

// An Action is what a rule does with the mail that it matches.
type Action string

// The actions.
const (
	Allow  Action = "allow" // skips the later rules, and no other check
	Reject Action = "reject"
	Junk   Action = "junk"
)

// Conditions select mail. All that are set must match, and a list matches if one of its values does.
// Apart from Clients, the values are patterns in which * stands for any text, and \* for an asterisk.
type Conditions struct {
	Clients    []string `json:"clients,omitempty"` // IP addresses and networks
	HELO       []string `json:"helo,omitempty"`
	TLS        string   `json:"tls,omitempty"`      // yes or no
	Accounts   []string `json:"accounts,omitempty"` // the address of the account that sends
	Senders    []string `json:"senders,omitempty"`  // the envelope sender, or <> for a bounce
	Recipients []string `json:"recipients,omitempty"`

	// Headers have the form "Field: pattern". Each field name is a condition of its own.
	Headers     []string `json:"headers,omitempty"`
	Attachments []string `json:"attachments,omitempty"` // file names
	Larger      int64    `json:"larger,omitempty"`      // bytes
	Spam        []string `json:"spam,omitempty"`        // the reason for which the message is spam
}

// A Rule is one entry of the table. Its JSON form is stored in backups.
type Rule struct {
	Name      string    `json:"name"`
	Direction Direction `json:"direction"`
	Conditions
	Action  Action    `json:"action"`
	Text    string    `json:"text,omitempty"`     // the reply of a rejection
	LogOnly bool      `json:"log_only,omitempty"` // a match is logged and counted, and has no effect
	Changed time.Time `json:"changed,omitzero"`   // when the rule was added or replaced
}

// AtMessage reports whether the rule has to wait for the message, rather than decide for each recipient.
func (r *Rule) AtMessage() bool {
	return r.Action == Junk || len(r.Headers)+len(r.Attachments)+len(r.Spam) > 0 || r.Larger > 0
}

// Lists returns the lists of values. The directory encodes them in this order.
func (c *Conditions) Lists() []*[]string {
	return []*[]string{&c.Clients, &c.HELO, &c.Accounts, &c.Senders, &c.Recipients, &c.Headers, &c.Attachments, &c.Spam}
}

func (c *Conditions) values() (all []string) {
	for _, list := range c.Lists() {
		all = append(all, *list...)
	}
	return all
}

// Validate returns a covey.Invalid error that says what is wrong with the rule, or nil.
func (r *Rule) Validate() error {
	if problem := r.problem(); problem != "" {
		return covey.Errorf(covey.Invalid, "%s", problem)
	}
	if err := r.Conditions.validate(); err != nil {
		return err
	}
	if len(r.Accounts) > 0 && r.Direction == Incoming {
		return covey.Errorf(covey.Invalid, "an account condition selects the account that sends, so the direction must be outgoing or both; to select the account that receives, use a recipient condition")
	}
	return nil
}

var (
	namePattern  = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]*$`)
	fieldPattern = regexp.MustCompile(`^[!-)+-9;-~]+$`) // RFC 5322 section 3.6.8, without the asterisk
)

func (r *Rule) problem() string {
	switch {
	case len(r.Name) > MaxName || !namePattern.MatchString(r.Name):
		return "a rule's name has 1 to 64 lowercase letters, digits, dots, hyphens and underscores, and starts with a letter or digit"
	case !slices.Contains([]Direction{Incoming, Outgoing, Both}, r.Direction):
		return "the direction must be incoming, outgoing or both"
	case !slices.Contains([]Action{Allow, Reject, Junk}, r.Action):
		return "a rule needs one action: allow, reject or junk"
	case r.Action == Junk && r.Direction != Incoming:
		return "only incoming mail can be filed in Junk"
	case (r.Action == Reject) != (strings.TrimSpace(r.Text) != ""):
		return "a rule that rejects needs the text of its reply, and other rules have no text"
	case len(r.Text) > MaxText || strings.ContainsFunc(r.Text, func(c rune) bool { return c < ' ' || c > '~' }):
		return "the text of a rejection is an SMTP reply, so it must be one line of at most 200 ASCII characters"
	case len(r.Recipients) > 0 && r.AtMessage():
		return "a recipient condition cannot be combined with junk, or with a condition on headers, attachments, size or spam, because those decide for all recipients of a message"
	}
	return ""
}

func (c *Conditions) validate() error {
	values := c.values()
	switch {
	case len(values) == 0 && c.TLS == "" && c.Larger == 0:
		return covey.Errorf(covey.Invalid, "a rule needs at least one condition, because it would otherwise match all mail")
	case len(values) > MaxRuleValues:
		return covey.Errorf(covey.Invalid, "the rule has %d values, and the limit is %d; split it into several rules", len(values), MaxRuleValues)
	case c.TLS != "" && c.TLS != "yes" && c.TLS != "no":
		return covey.Errorf(covey.Invalid, "the TLS condition must be yes or no")
	case c.Larger < 0:
		return covey.Errorf(covey.Invalid, "the size cannot be negative")
	}
	for _, v := range values {
		if err := validateValue(v); err != nil {
			return err
		}
	}
	for _, v := range c.Clients {
		if _, ok := parseNetwork(v); !ok {
			return covey.Errorf(covey.Invalid, "client %q is not an IP address or a network such as 192.0.2.0/24", v)
		}
	}
	for _, v := range c.Headers {
		if field, pattern := splitHeader(v); !fieldPattern.MatchString(field) || fold(pattern) == "" {
			return covey.Errorf(covey.Invalid, "header condition %q must have a field name and a pattern, as in \"Subject: *you have won*\"", v)
		}
	}
	for _, v := range slices.Concat(c.Accounts, c.Recipients, slices.DeleteFunc(slices.Clone(c.Senders), isNullSender)) {
		if !mayMatchAddress(strings.TrimSpace(v)) {
			return covey.Errorf(covey.Invalid, "%q can match no address; write user@example.org, or *@example.org for a domain", v)
		}
	}
	return nil
}

func validateValue(v string) error {
	switch {
	case len(v) > MaxValue:
		return covey.Errorf(covey.Invalid, "a value has %d bytes, and the limit is %d", len(v), MaxValue)
	case !utf8.ValidString(v) || strings.ContainsFunc(v, unicode.IsControl):
		return covey.Errorf(covey.Invalid, "value %q must be one line of UTF-8 text", v)
	case fold(v) == "":
		return covey.Errorf(covey.Invalid, "a condition has an empty value")
	}
	return nil
}

// NullSender is the value that matches the empty envelope sender of a bounce.
const NullSender = "<>"

func isNullSender(v string) bool { return strings.TrimSpace(v) == NullSender }

// mayMatchAddress is false for common slips, such as example.org, @example.org and <a@example.org>.
func mayMatchAddress(v string) bool {
	return strings.ContainsAny(v, "@*") && !strings.HasPrefix(v, "@") && !strings.HasSuffix(v, "@") && !strings.HasSuffix(v, ">")
}

// splitHeader returns the field name, in lower case, and the pattern of a header condition.
func splitHeader(value string) (field, pattern string) {
	field, pattern, _ = strings.Cut(value, ":")
	return strings.ToLower(strings.TrimSpace(field)), pattern
}

func parseNetwork(value string) (netip.Prefix, bool) {
	value = strings.TrimSpace(value)
	if ip, err := netip.ParseAddr(value); err == nil {
		return netip.PrefixFrom(ip.Unmap(), ip.Unmap().BitLen()), true
	}
	p, err := netip.ParsePrefix(value)
	return p.Masked(), err == nil && !p.Addr().Is4In6()
}

// A Rejection is the error for mail that a rule has rejected. Its kind is covey.Denied.
type Rejection struct {
	Rule string // for the mail log; the sender sees only Text
	Text string
}

// Error implements error.
func (e *Rejection) Error() string { return "rejected by rule " + e.Rule + ": " + e.Text }

// Unwrap returns the error kind and a covey.Bound that can be shown to the sender.
func (e *Rejection) Unwrap() error {
	return covey.Errorf(covey.Denied, "%w", covey.Boundf("%s", e.Text))
}
