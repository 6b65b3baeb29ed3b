package admin

import (
	"time"

	"github.com/covey-mail/covey"
)

// An OutgoingRequest lists or changes one page of a shard's outbound queue. Without filters it
// selects all messages.
type OutgoingRequest struct {
	Shard covey.ShardID `json:"shard"`
	After uint64        `json:"after,omitempty"` // the previous page's Next value
	Limit int           `json:"limit,omitempty"` // messages; default 200, at most 1,000

	Deliveries []string       `json:"deliveries,omitempty"` // delivery IDs; at most 1,000
	To         string         `json:"to,omitempty"`         // recipient address or domain; selects only those recipients
	From       string         `json:"from,omitempty"`       // sender address or domain, or <>
	Since      time.Time      `json:"since,omitzero"`       // queued at or after this time
	Until      time.Time      `json:"until,omitzero"`       // queued before this time
	Change     OutgoingChange `json:"change,omitempty"`     // if empty, only list
	All        bool           `json:"all,omitempty"`        // include finished recipients; not allowed with Change

	Domains []string `json:"domains,omitempty"` // only mail that these local domains send or forward

	// OnlyRestored limits a release to the messages that a restore has held, and leaves those that an
	// operator has.
	OnlyRestored bool `json:"only_restored,omitempty"`

	// Account, an address or id:N, is like Author, but holds and releases as an operator's request does.
	Account string `json:"sent_by,omitempty"`

	// Author selects only the recipients that a hold on this account covers. OnlyAuthorHeld further limits
	// them to those that such a hold has stopped.
	Author         covey.AccountID `json:"author,omitempty"`
	OnlyAuthorHeld bool            `json:"only_author_held,omitempty"`

	// KeepOperatorHolds makes a change skip what an operator holds in a domain with a plan, as Domains does.
	KeepOperatorHolds bool `json:"keep_operator_holds,omitempty"`
}

// An OutgoingChange is an action on queued outbound messages.
type OutgoingChange string

// The actions.
const (
	RetryOutgoing   OutgoingChange = "retry"   // attempt delivery now
	HoldOutgoing    OutgoingChange = "hold"    // do not send until released
	ReleaseOutgoing OutgoingChange = "release" // undo a hold
	BounceOutgoing  OutgoingChange = "bounce"  // remove and bounce to the sender
	DropOutgoing    OutgoingChange = "drop"    // remove without a bounce

	// WithdrawOutgoing moves whole messages back to their senders' Drafts. Messages for which any
	// delivery has been attempted stay queued.
	WithdrawOutgoing OutgoingChange = "withdraw"
)

// An OutgoingPage holds the selected messages, oldest first. After a change, it holds the changed
// messages in their previous state.
type OutgoingPage struct {
	Messages []Outgoing `json:"messages"` // may be empty even if more pages follow
	Next     uint64     `json:"next"`     // the After value for the next page; 0 on the last page

	// Skipped counts the messages that a domain admin's change left alone because an operator holds them.
	Skipped int `json:"skipped,omitempty"`
}

// Outgoing is a message in the outbound queue.
type Outgoing struct {
	Shard      covey.ShardID       `json:"shard"`
	Delivery   string              `json:"delivery"`
	Sender     string              `json:"sender"` // empty for <>
	Since      time.Time           `json:"since"`
	Expires    time.Time           `json:"expires"` // when it will bounce
	Left       int                 `json:"left"`    // number of selected recipients
	Recipients []OutgoingRecipient `json:"recipients"`
}

// An OutgoingRecipient is a recipient of an outbound message. Long recipient lists are truncated
// unless the request sets All.
type OutgoingRecipient struct {
	Address string     `json:"address"`
	Domain  string     `json:"domain"` // in ASCII
	State   string     `json:"state"`  // waiting, held, sending, sent or failed
	Tries   int        `json:"tries"`
	Next    *time.Time `json:"next,omitempty"`  // time of the next attempt, if waiting
	Node    string     `json:"node,omitempty"`  // node that is sending
	Reply   string     `json:"reply,omitempty"` // last reply from the remote server, or the local error
}

// Replies holds the rules that classify error replies from remote servers, one rule per line. See
// package outbound/replies.
type Replies struct {
	Own   *string `json:"own"`             // custom rules; in a request, nil means unchanged and "" removes them all
	Known string  `json:"known,omitempty"` // built-in rules, applied after the custom ones
}
