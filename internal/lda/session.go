package lda

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"strings"

	"github.com/covey-mail/covey"
)

// Limits for an LMTP session on standard input.
const (
	maxCommand = 4096 // bytes per line, the same as on a node
	maxRcpts   = 10000
)

// An lmtpSession speaks LMTP (RFC 2033) with an MTA on standard input and output. It relays each message
// to its recipients' nodes and passes their replies back.
type lmtpSession struct {
	*agent
	in      *bufio.Reader
	out     *bufio.Writer
	greeted bool
	relay   *relay // the current transaction, or nil
	bareLF  bool   // the MTA ends lines with a bare LF, in messages too
}

// serve handles commands until the MTA disconnects. The error explains why the session ended
// without QUIT.
func (a *agent) serve(ctx context.Context, in io.Reader, out io.Writer) error {
	f := &lmtpSession{agent: a, in: bufio.NewReaderSize(in, maxCommand), out: bufio.NewWriter(out)}
	defer f.reset()
	f.writeReply(newReply(220, a.router.hello+" LMTP Covey"))
	for {
		if f.in.Buffered() == 0 { // reply to pipelined commands in one write (RFC 2920)
			if err := f.out.Flush(); err != nil {
				return err
			}
		}
		line, err := f.line()
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			f.writeReply(newReply(500, "5.5.2 Command too long"))
			continue
		case errors.Is(err, io.EOF) && f.relay == nil && line == "":
			return nil // some MTAs disconnect without QUIT
		case err != nil:
			f.writeReply(newReply(421, "4.4.2 "+err.Error()))
			return errors.Join(err, f.out.Flush())
		}
		verb, arg, _ := strings.Cut(line, " ")
		if verb = strings.ToUpper(verb); verb == "QUIT" {
			f.writeReply(newReply(221, "2.0.0 Bye"))
			return f.out.Flush()
		}
		if err := f.command(ctx, verb, strings.TrimLeft(arg, " ")); err != nil {
			return errors.Join(err, f.out.Flush())
		}
	}
}

// line reads a command. It discards an overlong line completely.
func (f *lmtpSession) line() (string, error) {
	b, err := f.in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		for errors.Is(err, bufio.ErrBufferFull) {
			_, err = f.in.ReadSlice('\n')
		}
		if err == nil {
			err = bufio.ErrBufferFull
		}
		return "", err
	}
	f.bareLF = !bytes.HasSuffix(b, []byte("\r\n"))
	return strings.TrimRight(string(b), "\r\n"), err
}

// writeReply buffers a reply.
func (f *lmtpSession) writeReply(r reply) {
	for i, l := range r.lines {
		sep := byte('-')
		if i == len(r.lines)-1 {
			sep = ' '
		}
		code := [4]byte{byte('0' + r.code/100), byte('0' + r.code/10%10), byte('0' + r.code%10), sep}
		_, _ = f.out.Write(code[:]) // Flush reports any error
		_, _ = f.out.WriteString(l + "\r\n")
	}
}

// command handles one command. An error ends the session.
func (f *lmtpSession) command(ctx context.Context, verb, arg string) error {
	switch verb {
	case "LHLO":
		f.reset()
		f.greeted = true
		f.writeReply(reply{250, []string{f.router.hello, "PIPELINING", "ENHANCEDSTATUSCODES", "8BITMIME", "SMTPUTF8", "SIZE"}})
	case "MAIL":
		f.writeReply(f.mail(arg))
	case "RCPT":
		f.writeReply(f.rcpt(ctx, arg))
	case "DATA":
		return f.data(ctx)
	case "RSET":
		f.reset()
		f.writeReply(newReply(250, "2.0.0 Reset"))
	case "NOOP":
		f.writeReply(newReply(250, "2.0.0 OK"))
	case "VRFY":
		f.writeReply(newReply(252, "2.5.2 Cannot VRFY user, but will attempt delivery"))
	default:
		f.writeReply(newReply(500, "5.5.1 Command unrecognized"))
	}
	return nil
}

// reset aborts the transaction.
func (f *lmtpSession) reset() {
	if f.relay != nil {
		f.relay.close()
		f.relay = nil
	}
}

// mail starts a transaction. Each node gets MAIL together with its first recipient, so a rejection
// of the sender becomes the reply to that RCPT.
func (f *lmtpSession) mail(arg string) reply {
	switch {
	case !f.greeted:
		return newReply(503, "5.5.1 Send LHLO first")
	case f.relay != nil:
		return newReply(503, "5.5.1 Nested MAIL command")
	case len(arg) < 5 || !strings.EqualFold(arg[:5], "FROM:") || !printable(arg):
		return newReply(501, "5.5.4 Syntax: MAIL FROM:<user@domain>")
	}
	f.relay = &relay{router: &f.router, mail: f.sender(arg)}
	return newReply(250, "2.1.0 Sender OK")
}

// sender rewrites the argument of MAIL into a form that nodes accept. sendmail uses MAILER-DAEMON
// for the null sender and omits the domain of local senders.
func (f *lmtpSession) sender(arg string) string {
	path := strings.TrimLeft(arg[len("FROM:"):], " ")
	name, params, ok := strings.Cut(strings.TrimPrefix(path, "<"), ">")
	switch {
	case !ok || name == "" || path[0] != '<' || strings.Contains(name, "@"):
		return arg
	case strings.EqualFold(name, nullSender):
		name = ""
	case f.domain != "":
		name += "@" + f.domain
	}
	return "FROM:<" + name + ">" + params
}

func (f *lmtpSession) rcpt(ctx context.Context, arg string) reply {
	if f.relay == nil {
		return newReply(503, "5.5.1 Send MAIL first")
	}
	if len(f.relay.to) >= maxRcpts {
		return newReply(452, "4.5.3 Too many recipients")
	}
	to, arg, ok := f.path(arg)
	if !ok {
		return newReply(501, "5.1.3 Syntax: RCPT TO:<user@domain>")
	}
	return f.relay.rcpt(ctx, to, arg)
}

// path parses the argument of RCPT. It returns the address and the whole argument, both with the
// default domain added if necessary, because sendmail omits the domain for local mailers.
func (f *lmtpSession) path(arg string) (to, whole string, ok bool) {
	if len(arg) < 3 || !strings.EqualFold(arg[:3], "TO:") || !printable(arg) {
		return "", "", false
	}
	path := strings.TrimLeft(arg[3:], " ")
	end := strings.LastIndexByte(path, '>')
	if !strings.HasPrefix(path, "<") || end < 0 {
		return "", "", false
	}
	to, err := address(path[:end+1], f.domain, covey.ParseAddress)
	if err != nil {
		return "", arg, true // let the node say what is wrong with it
	}
	return to, "TO:<" + to + ">" + path[end+1:], true
}

// printable reports whether s is free of control characters, which could split the line.
func printable(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f })
}

// data relays a message and sends one reply per recipient.
func (f *lmtpSession) data(ctx context.Context) error {
	if f.relay == nil {
		f.writeReply(newReply(503, "5.5.1 Send MAIL first"))
		return nil
	}
	start := f.relay.begin()
	f.writeReply(start)
	if start.code != 354 {
		f.reset()
		return nil
	}
	if err := f.out.Flush(); err != nil {
		return err
	}
	replies, err := f.relay.data(ctx, &dotReader{in: f.in, bareLF: f.bareLF})
	if err != nil {
		return err // no reply, because the MTA has not finished the message
	}
	for _, r := range replies {
		f.writeReply(r)
	}
	f.relay.quit()
	f.relay = nil
	return nil
}

// A dotReader reads a message up to the final dot and removes dot-stuffing. It recognizes only the
// line ending that the MTA uses for commands; otherwise a message could end itself early and
// smuggle in commands.
type dotReader struct {
	in     *bufio.Reader
	bareLF bool
	inLine bool // the next byte does not start a line
	cr     bool // the last byte was a CR
	rest   []byte
	done   bool
}

func (d *dotReader) Read(p []byte) (int, error) {
	for len(d.rest) == 0 {
		if d.done {
			return 0, io.EOF
		}
		b, err := d.in.ReadSlice('\n')
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return 0, err
		}
		d.take(b)
	}
	n := copy(p, d.rest)
	d.rest = d.rest[n:]
	return n, nil
}

// take processes a line, or part of a long one.
func (d *dotReader) take(b []byte) {
	start := !d.inLine
	d.inLine = !(bytes.HasSuffix(b, []byte("\r\n")) || d.cr && b[0] == '\n' || d.bareLF && b[len(b)-1] == '\n')
	d.cr = b[len(b)-1] == '\r'
	if start && (string(b) == ".\r\n" || d.bareLF && string(b) == ".\n") {
		d.done = true
		return
	}
	if start && b[0] == '.' {
		b = b[1:]
	}
	d.rest = b
}
