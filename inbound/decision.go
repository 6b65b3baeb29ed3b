package inbound

import (
	"strconv"
	"strings"
)

// A Reason names the rule that decided whether a message is spam. The values are stored in
// messages and used as metric labels.
type Reason string

// The reasons, in the order in which the rules apply. The first match decides.
const (
	ReasonRule           Reason = "rule"            // spam: a mail rule of the operator; nothing overrides it
	ReasonDeliveryReport Reason = "delivery-report" // a report about the user's own mail; but see Decision.For
	ReasonDMARC          Reason = "dmarc"           // spam: DMARC failed under quarantine or reject
	ReasonAmbiguousFrom  Reason = "ambiguous-from"  // spam: several From fields or domains
	ReasonBlocked        Reason = "blocked"         // spam: on the user's block list
	ReasonOperatorBlock  Reason = "operator-block"  // spam: on the operator's block list
	ReasonMarked         Reason = "marked"          // spam: the user marked earlier mail from the sender as spam
	ReasonAllowed        Reason = "allowed"         // on the user's allow list
	ReasonOperatorAllow  Reason = "operator-allow"  // on the operator's allow list
	ReasonCorrespondent  Reason = "correspondent"   // the user has written to the sender
	ReasonReply          Reason = "reply"           // a reply to the user's own mail
	ReasonDNSBL          Reason = "dnsbl"           // spam: the client is on a DNS blocklist
	ReasonSignals        Reason = "signals"         // spam: several signals agree
	ReasonFilter         Reason = "filter"          // the built-in filter's score
	ReasonRspamd         Reason = "rspamd"          // rspamd's action
	ReasonUpstream       Reason = "upstream"        // spam: a header from a trusted MTA
	ReasonGateway        Reason = "gateway"         // spam: a header from a relay whose mail is also checked
	ReasonExempt         Reason = "exempt"          // an exception to DMARC applies, and nothing else says spam
	ReasonAnySender      Reason = "any-sender"      // a local account submitted it for another author
	ReasonNone           Reason = "none"            // no rule matched
)

// A Decision says whether one copy of a message is spam, and why. It is stored in the copy's
// X-Covey-Spam field.
type Decision struct {
	Spam   bool
	Reason Reason
	Detail string // for example the list entry or the domain; untrusted text

	// Junk is true if the copy was filed in Junk because of this decision. Spam is not filed if
	// filing is off for the cluster or the account.
	Junk bool

	Scored bool    // a filter gave a score
	Score  float64 // see Content.Score

	Authenticated  bool // see Verdict.Authenticated
	SenderVerified bool // see Verdict.SenderVerified

	// For ReasonDMARC, these let the recipient's shard apply an exception for a mailing list.
	ListSigner string // see Verdict.ListSigner
	otherwise  Reason // why the message is spam despite an exception; "" if it is not
}

// Decision returns the decision for a recipient about whom nothing is known.
func (v *Verdict) Decision() Decision {
	c := v.Content
	d := Decision{Reason: ReasonNone, Authenticated: v.Authenticated, SenderVerified: v.SenderVerified}
	if v.Rule != "" {
		d.Spam, d.Reason, d.Detail = true, ReasonRule, v.Rule
		return d
	}
	if c.Source == ReasonFilter || c.Source == ReasonRspamd {
		d.Scored, d.Score = true, c.Score
	}
	switch {
	case len(v.Blocklists) > 0:
		d.Spam, d.Reason, d.Detail = true, ReasonDNSBL, strings.Join(v.Blocklists, " ")
	case v.SignalsAgree:
		d.Spam, d.Reason = true, ReasonSignals
		for _, s := range v.Signals {
			d.Detail = strings.TrimSpace(d.Detail + " " + s.Name)
		}
	case c.Source != "":
		d.Spam, d.Reason, d.Detail = c.Spam, c.Source, c.Detail
	}
	switch enforced := v.DMARC.Enforced(); {
	case enforced && v.Forwarder == "":
		if d.ListSigner = v.ListSigner; d.ListSigner != "" && d.Spam {
			d.otherwise = d.Reason
		}
		d.Spam, d.Reason, d.Detail = true, ReasonDMARC, v.DMARC.Domain
	case enforced && !d.Spam:
		d.Reason, d.Detail = ReasonExempt, v.Forwarder
	case v.DMARC.Ambiguous:
		d.Spam, d.Reason, d.Detail = true, ReasonAmbiguousFrom, ""
	}
	return d
}

// A Match is a list entry or relationship that applies to a message. The zero Match is no match.
type Match struct {
	Reason Reason
	Detail string // for example the list entry
}

// Personal is what one recipient's lists, history and settings say about a message.
type Personal struct {
	Block     Match // ReasonBlocked, ReasonOperatorBlock or ReasonMarked
	Allow     Match // ReasonAllowed, ReasonOperatorAllow, ReasonCorrespondent or ReasonReply
	Exception Match // to DMARC: ReasonExempt for a mailing list, or ReasonDeliveryReport
	FilingOff bool  // the account's spam stays in the Inbox
}

// For returns the decision for one recipient. A forged sender cannot be allowed, a block takes
// precedence over an allow, and an allow counts only if the sender is authenticated. An exempt
// list is spared only DMARC. A delivery report is spared all but the block lists and an ambiguous From.
// The decision of a mail rule is final, and is filed even if filing is off.
func (d Decision) For(p Personal) Decision {
	if d.Reason == ReasonRule {
		d.Junk = true
		return d
	}
	switch e := p.Exception; {
	case e.Reason == ReasonDeliveryReport && d.Reason != ReasonAmbiguousFrom,
		e.Reason == ReasonExempt && d.Reason == ReasonDMARC && d.otherwise == "":
		d.Spam, d.Reason, d.Detail = false, e.Reason, e.Detail
	case e.Reason == ReasonExempt && d.Reason == ReasonDMARC:
		d.Reason, d.Detail = d.otherwise, ""
	}
	if d.Reason != ReasonDMARC {
		d.ListSigner, d.otherwise = "", ""
	}
	blocked := p.Block.Reason != "" && (p.Block.Reason != ReasonMarked || d.Reason != ReasonDeliveryReport)
	switch {
	case d.Reason == ReasonDMARC, d.Reason == ReasonAmbiguousFrom && blocked:
	case blocked:
		d.Spam, d.Reason, d.Detail = true, p.Block.Reason, p.Block.Detail
	case p.Allow.Reason != "" && d.Authenticated:
		d.Spam, d.Reason, d.Detail = false, p.Allow.Reason, p.Allow.Detail
	}
	d.Junk = d.Spam && !p.FilingOff
	return d
}

// String describes the decision for the mail log, as in "spam (dmarc: example.org)".
func (d Decision) String() string {
	text := "not spam"
	if d.Spam {
		text = "spam"
	}
	if d.Reason == ReasonNone {
		return text
	}
	text += " (" + string(d.Reason)
	if d.Detail != "" {
		text += ": " + strings.Trim(string(appendValue(nil, d.Detail, maxDetail)), `"`)
	}
	if d.Scored {
		text += ", score " + strconv.FormatFloat(d.Score, 'f', 2, 64)
	}
	return text + ")"
}

// Action returns what is done with the copy: "junk", "mark" for spam that is not filed, or "pass".
func (d Decision) Action() string {
	switch {
	case d.Junk:
		return "junk"
	case d.Spam:
		return "mark"
	}
	return "pass"
}

func (d Decision) answer() string {
	if d.Spam {
		return "yes"
	}
	return "no"
}

// Forged reports whether the message is spam because its From address cannot be believed.
func (d Decision) Forged() bool { return d.Reason == ReasonDMARC || d.Reason == ReasonAmbiguousFrom }
