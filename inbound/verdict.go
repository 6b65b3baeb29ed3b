package inbound

// A Result is the outcome of an authentication method (RFC 8601 section 2.7). The empty Result
// means that the method was not evaluated.
type Result string

// The results of SPF, DKIM, DMARC and reverse DNS.
const (
	None      Result = "none"
	Pass      Result = "pass"
	Fail      Result = "fail"
	SoftFail  Result = "softfail"
	Neutral   Result = "neutral"
	TempError Result = "temperror"
	PermError Result = "permerror"
)

// A Policy is what a domain asks receivers to do with mail that fails DMARC.
type Policy string

// The DMARC policies. The empty Policy means that the domain has none.
const (
	PolicyNone       Policy = "none"
	PolicyQuarantine Policy = "quarantine"
	PolicyReject     Policy = "reject"
)

// A Verdict holds the findings of all Checks for one message. Its strings may come from the
// sender; they are escaped and shortened when they are written to a header.
type Verdict struct {
	// AuthservID names the cluster in Authentication-Results. It is empty for mail from a trusted
	// MTA, which gets no such field.
	AuthservID string

	SPF   SPF
	DKIM  []DKIM // one per signature; a single None if the message is unsigned
	DMARC DMARC
	IPRev IPRev

	// Authenticated is true if the message has one From domain, and SPF or DKIM passed for a domain
	// that is aligned with it. The domain need not publish a DMARC record. If DMARC is Ambiguous only
	// because of the display name, this refers to the address in angle brackets.
	Authenticated bool

	// SenderVerified is true if the envelope sender passed SPF, or a valid DKIM signature is
	// aligned with its domain. Only such a sender may be sent a bounce.
	SenderVerified bool

	// LocalSender is true if the envelope sender or From address is in a hosted domain and the
	// operator wants such mail marked (local_senders).
	LocalSender bool

	// Forwarder and ListSigner are set only if DMARC is Enforced. Forwarder is a domain that passed
	// SPF or DKIM and that the operator has exempted. ListSigner signed the only List-Id field.
	Forwarder, ListSigner string

	Signals      []Signal
	SignalsAgree bool // the Signals are enough to call the message spam

	Blocklists []string // the DNS blocklists that list the client
	Content    Content

	Rule string // the mail rule that files the message in Junk, if any; no Check sets it
}

// String describes the verdict for the mail log, as in "not spam; spf=pass dkim=none dmarc=pass".
func (v *Verdict) String() string {
	text := v.Decision().String()
	if v.DMARC.Result == "" || len(v.DKIM) == 0 {
		return text
	}
	text += "; spf=" + string(v.SPF.Result) + " dkim=" + string(v.signatures(1)[0].Result) + " dmarc=" + string(v.DMARC.Result)
	separator := "; signals: "
	for _, s := range v.Signals {
		text, separator = text+separator+s.Text, ", "
	}
	return text
}

// A Signal is evidence of spam that needs no training. Its strings are constants.
type Signal struct {
	Name string // for header fields and metrics, such as "no-rdns"
	Text string // for the mail log, such as "no reverse DNS"
}

// SPF is the result of RFC 7208.
type SPF struct {
	Result Result
	Domain string // the domain that was checked
	Helo   bool   // Domain is the HELO name, because the envelope sender is <>
}

// DKIM is the result of verifying one signature (RFC 6376).
type DKIM struct {
	Result   Result
	Domain   string // d=
	Selector string // s=; may be empty
	Reason   string // why it did not pass; may be empty
}

// DMARC is the result of RFC 9989. If a DNS failure may have hidden an aligned pass, Result is
// TempError and not Fail.
type DMARC struct {
	Result Result
	Domain string // the From domain, as lower-case A-labels
	Policy Policy // the policy that applies to Domain, after sp, np and t

	// Ambiguous is true if the message has several From fields or From domains, so that DMARC has
	// no result. Such a message is treated like a failure under quarantine.
	Ambiguous bool
}

// Enforced reports whether the message failed DMARC under a policy of quarantine or reject.
func (d DMARC) Enforced() bool {
	return d.Result == Fail && (d.Policy == PolicyQuarantine || d.Policy == PolicyReject)
}

// IPRev is the result of the reverse DNS check (RFC 8601 section 3).
type IPRev struct {
	Result  Result
	Address string // the client's IP address
	Name    string // the confirmed host name, if Result is Pass
}

// Content is the opinion of a spam filter.
type Content struct {
	// Source is ReasonFilter, ReasonRspamd, ReasonUpstream or ReasonGateway. It is empty if no filter
	// has an opinion, for example because the built-in filter has not learned enough yet.
	Source Reason
	Spam   bool
	Score  float64 // 0 to 1 for the built-in filter; otherwise on the scanner's own scale
	Detail string  // a short explanation; may be empty
}
