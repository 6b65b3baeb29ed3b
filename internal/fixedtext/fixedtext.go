// Package fixedtext holds the texts that Covey both writes and recognizes, where no typed value can
// take their place. They are stored on disk or sent by older nodes, so they must never be reworded.
package fixedtext

// Events in the mail log.
const (
	Outbound       = "outbound" // a delivery attempt
	Report         = "report"   // a delivery status notification
	Operator       = "operator" // a change to a queued message
	SpamDecision   = "spam decision"
	NotForwarded   = "not forwarded"
	Filed          = "filed"
	Discarded      = "discarded"
	Redirected     = "redirected"
	ScriptRejected = "script rejected"
	ScriptFailed   = "script failed"
)

// Replies in the outbound queue for a recipient that the hold of its author has stopped.
const (
	AccountHeld     = "the sender's account is on hold"
	AccountReleased = "released from the hold on the sender's account"
)

// Replies in the outbound queue for a recipient that the suspension of a domain has stopped.
const (
	DomainSuspended = "the sending domain is suspended: held until that is lifted"
	DomainResumed   = "released from the suspension of the sending domain"
)

// Replies in the outbound queue that record who has held a recipient in a domain with a plan.
const (
	HeldByOperator    = "held by an operator"
	HeldByDomainAdmin = "held by a domain admin"
)

// Parts of the text of errors about a shard. An error from another node has only a kind and a text.
const (
	NoLeader = "no leader"
	NoQuorum = "no quorum"
)

// UnknownMethod is part of the error with which a node rejects a call that it has no handler for.
const UnknownMethod = "does not know method"

const (
	// WrongProof is the reason that the login history stores for a wrong password in SCRAM.
	WrongProof = "wrong SCRAM proof"
	// LocalSender starts the Authentication-Results value in stored mail from an unauthenticated
	// sender with a local address. Older versions continued it differently.
	LocalSender       = "auth=none (sent without log"
	LocalSenderResult = LocalSender + "ging in, from a local address)"
	// PTRHint ends the advice about a missing PTR record. The console gives its own instead.
	PTRHint = "set it with the provider of the IP address, usually in their control panel"
)

// CopyLockKey is the key of the ImportRecord with which package transfer locks an account.
const CopyLockKey = "lock"

// InUseKey is the key of the ImportRecord with which package migrate marks an account that has been in use.
const InUseKey = "used"

// BrowserLanguageKey is the key of the PreferencesRecord with the language in which a user last changed an event.
const BrowserLanguageKey = "browser-language"

// QuotaWarningKey is the key of the PreferencesRecord that says which quota warning a user has had.
const QuotaWarningKey = "quota-warning"
