package client

import (
	"context"
	"io"
	"slices"

	"github.com/covey-mail/covey"
)

// A Message is what one transaction carries.
type Message struct {
	From covey.Address // zero: <>
	To   []Recipient

	// Data is read once, to its end, if the server accepts a recipient. A bare CR or LF is sent
	// as CRLF and a missing last CRLF is added, so data must be normalized before it is signed.
	// It must not block for long: ctx does not end a Read.
	Data io.Reader
	Size int64 // of Data as far as it is known; 0: not told to the server

	EightBit bool // Data has octets above 127, for which 8BITMIME is asked where it is offered
	UTF8     bool // the header has them: the server must have SMTPUTF8. Addresses are looked at here

	// For servers with DSN (RFC 3461); others are not told.
	EnvelopeID string // ENVID, decoded; "": none
	Return     Return
}

// A Return says how much of a message its delivery reports bring back.
type Return uint8

// The values of RET; zero is none.
const (
	ReturnFull Return = iota + 1
	ReturnHeaders
)

// Notify says which reports a recipient's sender wants. Zero: the server decides.
type Notify uint8

// The values of NOTIFY, to be joined with |. Never stands alone.
const (
	NotifyNever Notify = 1 << iota
	NotifySuccess
	NotifyFailure
	NotifyDelay
)

// A Recipient is one RCPT.
type Recipient struct {
	Address  covey.Address
	Notify   Notify
	Original string // ORCPT, decoded, its type in front: "rfc822;user@example.org"; "": none
}

// A Result is what became of one recipient.
type Result struct {
	// Reply is the server's last word on this recipient: its reply to the end of the data
	// if it came to that, else the one that refused. See Error for Code 0.
	Reply Reply
	Err   error // an *Error; nil: the server has the message and answers for it

	// Full says that the recipient was refused only because the transaction had enough
	// others. It is to be sent at once in the next one, and has had no try.
	Full bool
}

// Send makes one transaction and returns a Result for each recipient, in their order.
// Several may be made on a connection, while it is Usable. It blocks within the limits of
// Config, and no longer than ctx, whose end closes the connection.
func (c *Conn) Send(ctx context.Context, m Message) []Result {
	results := make([]Result, len(m.To))
	end, err := c.transact(ctx, &m, results)
	for i := range results {
		switch r := &results[i]; {
		case r.Err != nil:
		case err != nil:
			r.Reply, r.Err = err.Reply, err
		default:
			r.Reply = end
		}
	}
	return results
}

// transact returns the reply to the end of the data, or what concerns all recipients that
// have no Err in results.
func (c *Conn) transact(ctx context.Context, m *Message, results []Result) (Reply, *Error) {
	if c.ended != nil { // of an earlier transaction: its error says nothing about this one
		return Reply{}, &Error{Reply: c.at(AtMail), Err: covey.Errorf(covey.Unavailable, "the connection has ended")}
	}
	commands, err := c.envelope(m, results)
	if err != nil || len(commands) == 0 {
		return Reply{}, err
	}
	defer c.watch(ctx)()
	if ctx.Err() != nil {
		return Reply{}, c.fail(c.at(AtMail), covey.Unavailable, ctx.Err())
	}
	if err := c.sayEnvelope(commands, results); err != nil {
		return Reply{}, err
	}
	if !slices.ContainsFunc(results, func(r Result) bool { return r.Err == nil }) {
		return Reply{}, nil
	}
	for i := range results {
		results[i].Full = results[i].Reply.fullEnvelope()
	}
	if _, err := c.ask(AtData, "DATA", 3); err != nil {
		return Reply{}, err
	}
	if err := c.data(m.Data); err != nil {
		return Reply{}, err
	}
	end, err := c.reply(AtEnd, c.cfg.EndTimeout, 2)
	c.unfinished = false // whatever the reply was
	return end, err
}

// A command is one line of the envelope.
type command struct {
	line string
	rcpt int // the recipient's index; -1: none
}

// maxGroup is how many commands go out before their replies are read. Their replies must
// find room on the way, or both sides wait for each other (RFC 2920 section 3.1).
const maxGroup = 100

// sayEnvelope says the envelope, in groups where the server has PIPELINING, and puts the
// replies to RCPT into results. DATA waits for them: a server that took no recipient and
// says 354 all the same would have to be sent an empty message.
func (c *Conn) sayEnvelope(commands []command, results []Result) *Error {
	size := 1
	if c.Offers("PIPELINING") {
		size = maxGroup
	}
	for group := range slices.Chunk(commands, size) {
		if err := c.unasked(AtMail); err != nil {
			return err
		}
		for _, cmd := range group {
			c.say(cmd.line)
		}
		var refused *Error // RSET or MAIL was; the replies to RCPT then mean nothing
		for _, cmd := range group {
			if cmd.rcpt < 0 {
				if _, err := c.reply(AtMail, c.cfg.CommandTimeout, 2); err != nil && refused == nil {
					refused = err
				}
				c.unfinished = true
				continue
			}
			r, err := c.reply(AtRcpt, c.cfg.CommandTimeout, 2)
			if refused != nil {
				continue
			}
			results[cmd.rcpt].Reply = r
			if err != nil {
				results[cmd.rcpt].Err = err
			}
		}
		if refused != nil {
			return refused
		}
	}
	return nil
}

// data sends the message and its last dot.
func (c *Conn) data(from io.Reader) *Error {
	w := &stuffer{w: c.out}
	_, err := io.Copy(w, from)
	if err == nil {
		err = w.endLine()
	}
	switch {
	case w.failed != nil: // the server may have said why
		return c.breakOff(AtData, w.failed)
	case err != nil: // without the last dot the server takes nothing
		kind := covey.KindOf(err)
		if kind == covey.Unknown {
			kind = covey.Unavailable
		}
		return c.fail(c.at(AtData), kind, err)
	}
	if err := c.unasked(AtData); err != nil {
		return err
	}
	_, _ = c.out.WriteString(".\r\n") // Flush has its error
	if err := c.out.Flush(); err != nil {
		return c.breakOff(AtData, err) // the last octet did not go out
	}
	return nil
}
