// Package inbound decides whether incoming mail is spam.
//
// The node that receives a message runs a list of Checks on it while it is being stored. They add
// their findings to one Verdict, which is written to each recipient's copy as two header fields:
// Authentication-Results and X-Covey-Spam. The leader of the recipient's shard reads the second
// field as a Decision, applies what it knows about the recipient (Decision.For), and files the
// message. See DESIGN.md.
package inbound

import (
	"context"
	"net/netip"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
)

// A Check examines mail from untrusted senders. It must be safe for concurrent use.
type Check interface {
	// Begin is called at MAIL and must not block. It may start lookups in the background. The
	// context is canceled when the transaction ends, whether or not a message was sent. Begin
	// returns nil to skip the message.
	Begin(ctx context.Context, e *Envelope) Scan
}

// A Scan is one Check's examination of one message. Its methods are called from one goroutine, and
// none is called after the context passed to Begin has been canceled. A Scan that owns goroutines
// must end them when that context is done.
type Scan interface {
	// Write receives the next part of the message exactly as the sender transmitted it, after dot
	// unstuffing, with CRLF line endings. A message without a header is preceded by a blank line, as
	// it is when stored. Write must not retain p, and must not wait for DNS.
	Write(p []byte)

	// Finish is called after the last Write, and adds the findings to v. Scans finish in the order
	// of their Checks, so each sees the findings of the earlier ones. All share the deadline of
	// ctx. A Scan that runs out of time reports what it has. An error defers the message, so DNS
	// failures are reported as TempError results instead. Only a *virus.Error rejects it.
	Finish(ctx context.Context, v *Verdict) error
}

// An Envelope describes a mail transaction to a Check.
type Envelope struct {
	ID     string        // the transaction ID, as in the log
	Client netip.Addr    // the sender's address; behind a proxy, the address that it reported
	Helo   string        // the argument of EHLO or HELO; untrusted
	From   covey.Address // the envelope sender; the zero Address for <>
	TLS    bool

	// Relayed means that Client and Helo are what a gateway saw. They are zero if that is unknown. The
	// gateway would bounce a rejected message, so Config.RejectDMARC does not apply.
	Relayed bool

	// The following fields are set just before the first Write. Goroutines started by Begin must
	// not read them earlier.

	Recipients []covey.Address

	// Reserve charges n bytes to the node's memory budget until the transaction ends. A Scan calls
	// it from Write before it allocates more than a few kilobytes. If it fails, the message is
	// deferred, and the Scan should ignore further input. It is never nil.
	Reserve func(n int64) error

	// Summary describes the stored message. It is set just before Finish, and may be nil.
	Summary *message.Summary
}
