package admin

import "time"

// The operations on the rules for incoming and outgoing mail.
const (
	RuleAdd    = "rule.add"    // RuleRequest → RuleChange
	RuleList   = "rule.list"   // Empty → Rules
	RuleRemove = "rule.remove" // Name → Done
	RuleTest   = "rule.test"   // RuleQuery → RuleResult
)

// RuleConditions select mail. All that are set must match, and a list matches if one of its values does.
// Apart from Clients, the values are patterns in which * stands for any text.
type RuleConditions struct {
	Clients     []string `json:"clients,omitempty"` // IP addresses and networks
	HELO        []string `json:"helo,omitempty"`
	TLS         string   `json:"tls,omitempty"`      // yes or no
	Accounts    []string `json:"accounts,omitempty"` // the account that sends
	Senders     []string `json:"senders,omitempty"`  // the envelope sender, or <> for a bounce
	Recipients  []string `json:"recipients,omitempty"`
	Headers     []string `json:"headers,omitempty"`     // "Field: pattern"; each field name is a condition of its own
	Attachments []string `json:"attachments,omitempty"` // file names
	Larger      int64    `json:"larger,omitempty"`      // bytes
	Spam        []string `json:"spam,omitempty"`        // reasons for which a message is spam
}

// A Rule allows, rejects or files in Junk the mail that meets its conditions.
type Rule struct {
	Name      string `json:"name"`
	Direction string `json:"direction,omitempty"` // incoming (the default), outgoing or both
	RuleConditions
	Action  string `json:"action"`         // allow, reject or junk
	Text    string `json:"text,omitempty"` // the reply of a rejection
	LogOnly bool   `json:"log_only,omitempty"`
}

// A RuleRequest adds a rule.
type RuleRequest struct {
	Rule
	Before  string `json:"before,omitempty"`  // the rule that it precedes; by default it is last, or keeps its place
	Replace bool   `json:"replace,omitempty"` // an existing rule of that name is replaced as a whole
}

// A RuleChange is a rule that has been added, with advice.
type RuleChange struct {
	Rule
	Notes []string `json:"notes,omitempty"`
}

// Rules is the rule table, in order.
type Rules struct {
	Rules      []CountedRule `json:"rules"`
	Incomplete bool          `json:"incomplete"` // a node did not report its counts
}

// A CountedRule is a rule with the number of messages that it has matched since it was changed. Each node
// counts from its own start.
type CountedRule struct {
	Rule
	Changed time.Time `json:"changed"`
	Matches int64     `json:"matches"`
}

// A RuleQuery describes a message and its envelope.
type RuleQuery struct {
	Message []byte   `json:"message,omitempty"` // if empty, only the envelope is tested
	From    string   `json:"from,omitempty"`    // by default, the message's Return-Path or From
	To      []string `json:"to,omitempty"`      // by default, a local recipient that no rule names
	Account string   `json:"account,omitempty"` // that sends; it makes the message outgoing
	Client  string   `json:"client,omitempty"`  // IP address
	HELO    string   `json:"helo,omitempty"`
	TLS     bool     `json:"tls,omitempty"`
	Spam    string   `json:"spam,omitempty"` // the reason for which the message is taken to be spam
}

// A RuleResult says what the rules would do with a message.
type RuleResult struct {
	Outcome string      `json:"outcome"` // accept, reject or junk; accept if some recipient would get it normally
	Matches []RuleMatch `json:"matches"`
}

// A RuleMatch is a rule that matched in a test.
type RuleMatch struct {
	Rule      string `json:"rule"`
	Recipient string `json:"recipient,omitempty"` // empty if the rule decides for the whole message
	Action    string `json:"action"`
	Text      string `json:"text,omitempty"`
	LogOnly   bool   `json:"log_only,omitempty"`
}
