package smtpd

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/emersion/go-smtp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/virus"
)

// A stage identifies the command that caused an error.
type stage uint8

const (
	atMail stage = iota
	atRcpt
	atData
	atAuth
)

func newReply(code int, class, subject, detail int, text string) *smtp.SMTPError {
	return &smtp.SMTPError{Code: code, EnhancedCode: smtp.EnhancedCode{class, subject, detail}, Message: text}
}

// Fixed replies. They are shared and must not be modified.
var (
	replyMail           = newReply(250, 2, 1, 0, "Sender OK")
	replyRcpt           = newReply(250, 2, 1, 5, "Recipient OK")
	replyHelp           = newReply(214, 2, 0, 0, "EHLO HELO LHLO STARTTLS AUTH MAIL RCPT DATA BDAT RSET NOOP VRFY QUIT: see RFC 5321")
	replyBadLine        = newReply(500, 5, 5, 2, "Syntax error: commands must end with CRLF and contain no control characters")
	replyLongLine       = newReply(500, 5, 5, 2, fmt.Sprintf("Command too long (limit %d bytes)", maxCommand))
	replyLongSASL       = newReply(500, 5, 5, 6, fmt.Sprintf("Authentication exchange line is too long (limit %d bytes)", maxSASL))
	replyUnknown        = newReply(500, 5, 5, 1, "Command unrecognized")
	replyWrongListener  = newReply(500, 5, 5, 1, "Command not supported on this port")
	replyNotImplemented = newReply(502, 5, 5, 1, "Command not implemented")
	replyForbidden      = newReply(550, 5, 7, 0, "Insufficient authorization")
	replyBadHello       = newReply(501, 5, 5, 4, "Domain name or address literal required")
	replyNoArgs         = newReply(501, 5, 5, 4, "No arguments allowed")
	replyBadArgs        = newReply(501, 5, 5, 4, "Invalid arguments")
	replyBadParam       = newReply(501, 5, 5, 4, "Invalid parameter")
	replyUnknownParam   = newReply(555, 5, 5, 4, "Unsupported parameter")
	replyBadSender      = newReply(501, 5, 1, 7, "Bad sender address syntax, expected FROM:<user@domain>")
	replyBadRecipient   = newReply(501, 5, 1, 3, "Bad recipient address syntax, expected TO:<user@domain>")
	replyNeedUTF8       = newReply(553, 5, 6, 7, "Non-ASCII address requires SMTPUTF8")
	replyHelloFirst     = newReply(503, 5, 5, 1, "Send EHLO, HELO or LHLO first")
	replyMailFirst      = newReply(503, 5, 5, 1, "Send MAIL first")
	replyNested         = newReply(503, 5, 5, 1, "Mail transaction already in progress")
	replyNoRecipient    = newReply(503, 5, 5, 1, "No valid recipients")
	replyInChunks       = newReply(503, 5, 5, 1, "BDAT or RSET expected")
	replyAuthFirst      = newReply(530, 5, 7, 0, "Authentication required")
	replyNoAuthHere     = newReply(502, 5, 5, 1, "Authentication not available on this port")
	replyClearAuth      = newReply(538, 5, 7, 11, "Encryption required: send STARTTLS first")
	replyAuthTwice      = newReply(503, 5, 5, 1, "Already authenticated")
	replyNoMechanism    = newReply(504, 5, 5, 4, "Unsupported authentication mechanism")
	replyBadBase64      = newReply(501, 5, 5, 2, "Invalid base64 data")
	replyNoCert         = newReply(450, 4, 7, 1, "Client certificate required: send STARTTLS first")
	replyNoTLS          = newReply(502, 5, 5, 1, "TLS not available")
	replyTLSTwice       = newReply(503, 5, 5, 1, "TLS already active")
	replyTLSReady       = newReply(220, 2, 0, 0, "Ready to start TLS")
	replyTLSNotNow      = newReply(503, 5, 5, 1, "STARTTLS not allowed now")
	replyChunk          = newReply(250, 2, 0, 0, "Chunk OK")
	replyNoop           = newReply(250, 2, 0, 0, "OK")
	replyTooBig         = newReply(552, 5, 3, 4, "Message too big")
	replyBareNewline    = newReply(550, 5, 5, 2, "Bare CR or LF received: lines must end with CRLF")
	replyNUL            = newReply(554, 5, 6, 0, "Message contains a NUL byte")
	replyHoldShared     = newReply(550, 5, 7, 1, "Delegates cannot use future release; schedule the message in webmail")
	replyNotOwned       = newReply(553, 5, 7, 1, "Not allowed to send as this address")
	replyFromNotOwned   = newReply(550, 5, 7, 1, "Not allowed to send as the address in From")
	replySpoofed        = newReply(550, 5, 7, 1, "Authentication required to send from a local address")
	replyDMARC          = newReply(550, 5, 7, 1, "Message rejected by the DMARC policy of the From domain")
	replyScannerDown    = newReply(451, 4, 7, 1, "Spam scanner unavailable; try again later")
	replyBadFrom        = newReply(550, 5, 6, 0, "Invalid From header: exactly one, with valid addresses, is required")
	replyBigHeader      = newReply(552, 5, 3, 4, "Message header too big")

	// These replies end the session.
	replySync       = newReply(554, 5, 5, 0, "SMTP protocol synchronization error: command sent too early")
	replyNotSMTP    = newReply(554, 5, 5, 0, "Wrong protocol: this is a mail server")
	replyLMTPDenied = newReply(554, 5, 7, 1, "LMTP access denied")
	replyTimeout    = newReply(421, 4, 4, 2, "Timeout")
	replyShutdown   = newReply(421, 4, 3, 2, "Shutting down")
	replyRevoked    = newReply(421, 4, 7, 0, "Session ended: account disabled, password changed or logged out")
	replyDesynced   = newReply(421, 4, 7, 0, "Previous message was not terminated correctly; reconnect and try again")
	replyInternal   = newReply(421, 4, 3, 0, "Internal error")
)

// The following replies state the limit that was exceeded.

func tooBig(limit int64) *smtp.SMTPError {
	return newReply(552, 5, 3, 4, fmt.Sprintf("Message too big (limit %d bytes)", limit))
}

func tooManyRecipients(limit int) *smtp.SMTPError {
	return newReply(452, 4, 5, 3, fmt.Sprintf("Too many recipients (limit %d); send the rest in another transaction", limit))
}

// rateLimited returns 450 rather than 452 (too many recipients), because after 452 a client would
// immediately send the remaining recipients in another transaction.
func rateLimited(over *delivery.AllowanceError) *smtp.SMTPError {
	if over.Domain != "" {
		return newReply(450, 4, 7, 1, fmt.Sprintf("Sending rate limit of your domain exceeded (%d recipients in other domains per hour); try again later", over.Most))
	}
	return newReply(450, 4, 7, 1, fmt.Sprintf("Sending rate limit exceeded (%d external recipients per hour); try again later", over.Most))
}

func tooManyErrors(limit int) *smtp.SMTPError {
	return newReply(421, 4, 7, 0, fmt.Sprintf("Too many errors (limit %d)", limit))
}

func tooManyCommands(limit int) *smtp.SMTPError {
	return newReply(421, 4, 7, 0, fmt.Sprintf("Too many commands without a message (limit %d)", limit))
}

// replyTo maps a service error to an SMTP reply, based on its Kind and never on its text. All such
// mapping happens here.
func replyTo(st stage, k Kind, err error) *smtp.SMTPError {
	if reply, ok := errors.AsType[*smtp.SMTPError](err); ok {
		return reply
	}
	if reply := checkReply(err); reply != nil {
		return reply
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return newReply(451, 4, 3, 0, "Service temporarily unavailable; try again later")
	}
	if errors.Is(err, memory.ErrExhausted) && st != atAuth {
		return newReply(452, 4, 3, 1, "Insufficient system resources; try again later")
	}
	if over := (*delivery.AllowanceError)(nil); errors.As(err, &over) {
		return rateLimited(over)
	}
	if errors.Is(err, directory.ErrSendOnly) {
		return newReply(550, 5, 2, 1, "This address does not accept mail")
	}
	if errors.Is(err, delivery.ErrMembersOnly) {
		return newReply(550, 5, 7, 2, "Only members may send to this address")
	}
	if errors.Is(err, directory.ErrNamedSenders) {
		return newReply(550, 5, 7, 2, "Only certain people may send to this address")
	}
	if errors.Is(err, delivery.ErrOvertaken) {
		return newReply(451, 4, 3, 0, "An identical message was just delivered; try again later for a second copy")
	}
	if errors.Is(err, directory.ErrNoDomain) {
		return newReply(451, 4, 3, 5, "Server not yet configured to accept mail")
	}
	if errors.Is(err, directory.ErrMigrating) && st != atAuth {
		return newReply(451, 4, 2, 1, "Mailbox is being migrated; try again later")
	}
	switch covey.KindOf(err) {
	case covey.NotFound:
		return newReply(550, 5, 1, 1, "No such user here")
	case covey.Denied:
		return cmp.Or(domainStateReply(st, err), denied(st, k))
	case covey.Invalid:
		return invalid(st)
	case covey.OverQuota:
		return newReply(452, 4, 2, 2, "Mailbox is full")
	case covey.DiskFull:
		return newReply(452, 4, 3, 1, "Insufficient storage; try again later")
	case covey.TooBig:
		return replyTooBig
	case covey.Limit:
		if st == atAuth {
			return newReply(421, 4, 7, 0, "Too many failed login attempts")
		}
		return newReply(452, 4, 5, 3, covey.BoundOf(err, "Server busy")+"; try again later")
	case covey.Loop:
		return newReply(554, 5, 4, 6, "Mail loop detected")
	case covey.Unavailable, covey.Unknown, covey.InUse:
		if st == atAuth {
			return newReply(454, 4, 7, 0, "Temporary authentication failure; try again later")
		}
		return newReply(451, 4, 3, 0, "Service temporarily unavailable; try again later")
	}
	if st == atAuth {
		return newReply(454, 4, 7, 0, "Internal error; try again later")
	}
	return newReply(451, 4, 3, 0, "Internal error; try again later")
}

// checkReply returns the reply if err comes from a mail rule or a spam or virus check, and otherwise nil.
func checkReply(err error) *smtp.SMTPError {
	if rejection, ok := errors.AsType[*mailrule.Rejection](err); ok {
		return newReply(550, 5, 7, 1, rejection.Text)
	}
	switch found, infected := errors.AsType[*virus.Error](err); {
	case infected:
		return newReply(554, 5, 7, 1, "Message contains a virus ("+found.Name+")")
	case errors.Is(err, virus.ErrScannerDown):
		return newReply(451, 4, 7, 1, "Virus scanner unavailable; try again later")
	case errors.Is(err, virus.ErrOverLimit):
		return newReply(451, 4, 7, 1, "Message exceeds a limit of the virus scanner")
	case errors.Is(err, inbound.ErrRejected):
		return replyDMARC
	case errors.Is(err, inbound.ErrScannerDown):
		return replyScannerDown
	}
	return nil
}

// domainStateReply returns the reply if err is due to the state of the sender's domain, and otherwise nil.
func domainStateReply(st stage, err error) *smtp.SMTPError {
	switch {
	case errors.Is(err, directory.ErrNotActivated):
		return newReply(550, 5, 7, 1, "The sender's domain is not activated yet")
	case !errors.Is(err, directory.ErrSuspended):
		return nil
	case st == atAuth:
		return newReply(535, 5, 7, 13, "The account's domain is suspended") // RFC 5248 section 2.4
	}
	return newReply(550, 5, 7, 13, "The account's domain is suspended")
}

func denied(st stage, k Kind) *smtp.SMTPError {
	switch {
	case st == atAuth:
		return newReply(535, 5, 7, 8, "Invalid username or password")
	case st == atRcpt && (k.isSubmission() || k == Devices):
		return newReply(550, 5, 7, 1, "This server does not send mail to other domains")
	case st == atRcpt:
		return newReply(550, 5, 7, 1, "Relaying denied")
	}
	return newReply(550, 5, 7, 1, "Not allowed")
}

func invalid(st stage) *smtp.SMTPError {
	switch st {
	case atMail:
		return replyBadSender
	case atRcpt:
		return replyBadRecipient
	case atAuth:
		return replyBadBase64
	}
	return newReply(554, 5, 6, 0, "Message not acceptable")
}
