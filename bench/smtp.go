package bench

import (
	"context"
	"encoding/base64"
	"fmt"
	"time"
)

// A session runs one worker's operations in sequence.
type session interface {
	// do runs one operation, connecting first if necessary, and stores the results in op. If ctx
	// ends, it returns within a few seconds.
	do(ctx context.Context, op *operation) error
	// finish does the work that follows an operation but is excluded from its latency, such as
	// sending QUIT.
	finish()
	// close drops the connection.
	close()
}

// An smtpSession sends messages via SMTP or LMTP.
type smtpSession struct {
	cfg     Config
	users   *users
	to      *target
	compose *composer
	from    string
	c       *conn
	sent    int // messages sent on this connection, including rejected ones
}

func (s *smtpSession) do(ctx context.Context, op *operation) error {
	if s.c == nil {
		if err := s.open(ctx, op.user); err != nil {
			s.close()
			return err
		}
	} else {
		s.c.setTimeout(s.cfg.Timeout)
	}
	s.sent++
	err := s.transaction(op)
	switch {
	case err == nil:
	case connLost(err):
		s.close()
	default:
		op.done()
		s.reset()
	}
	return err
}

// open connects, sends EHLO and, if cfg.Auth is set, logs in as the given user.
func (s *smtpSession) open(ctx context.Context, user int) error {
	c, err := dial(ctx, &s.cfg, s.to)
	if err != nil {
		return err
	}
	s.c, s.sent = c, 0
	return s.greet(user)
}

func (s *smtpSession) greet(user int) error {
	if _, err := s.expect("greeting", 2); err != nil {
		return err
	}
	return s.handshake(user)
}

// handshake sends EHLO or LHLO after the greeting, then STARTTLS and AUTH if configured.
func (s *smtpSession) handshake(user int) error {
	s.from = s.cfg.From
	hello, err := s.hello()
	if err != nil {
		return err
	}
	if s.cfg.TLS == StartTLS {
		if _, err := s.command("STARTTLS", "STARTTLS\r\n"); err != nil {
			return err
		}
		if err := s.c.startTLS(); err != nil {
			return err
		}
		if hello, err = s.hello(); err != nil {
			return err
		}
	}
	if s.cfg.Pipeline && !hello.pipelining {
		return rejected("EHLO", "the server does not offer PIPELINING")
	}
	if s.cfg.Auth {
		return s.login(user)
	}
	return nil
}

// login authenticates (RFC 4954, RFC 4616). It also changes the sender to the user's address,
// because submission servers reject other senders.
func (s *smtpSession) login(user int) error {
	name, password := s.users.login(user)
	s.from = name
	s.compose.setSender(name)
	_, err := s.command("login", "AUTH PLAIN ", base64.StdEncoding.EncodeToString([]byte("\x00"+name+"\x00"+password)), "\r\n")
	return err
}

func (s *smtpSession) hello() (smtpReply, error) {
	if s.cfg.Protocol == LMTP {
		return s.command("LHLO", "LHLO bench.invalid\r\n")
	}
	return s.command("EHLO", "EHLO bench.invalid\r\n")
}

// transaction sends one message. It has only one recipient, so LMTP, like SMTP, gives a single
// reply after the final dot.
func (s *smtpSession) transaction(op *operation) error {
	to := s.users.address(op.user)
	if err := s.envelope(to); err != nil {
		return err
	}
	op.outcome = outcomeUnknown
	size, err := s.compose.write(s.c.w, op.n, to)
	if err == nil {
		op.submitted = time.Now() // before the write, so that all server time is included
		err = s.c.send(".\r\n")
	}
	if err != nil {
		return connFailure("send message", err)
	}
	if _, err = s.expect("end of DATA", 2); err != nil {
		if !connLost(err) {
			op.outcome = outcomeRejected
		}
		return err
	}
	op.done()
	op.outcome, op.bytes = outcomeAccepted, int64(size)
	return nil
}

func (s *smtpSession) envelope(to string) error {
	if s.cfg.Pipeline {
		if err := s.c.send("MAIL FROM:<", s.from, ">\r\nRCPT TO:<", to, ">\r\nDATA\r\n"); err != nil {
			return connFailure("MAIL", err)
		}
		return s.readPipelined()
	}
	if _, err := s.command("MAIL", "MAIL FROM:<", s.from, ">\r\n"); err != nil {
		return err
	}
	if _, err := s.command("RCPT", "RCPT TO:<", to, ">\r\n"); err != nil {
		return err
	}
	if err := s.c.send("DATA\r\n"); err != nil {
		return connFailure("DATA", err)
	}
	_, err := s.expect("DATA", 3)
	return err
}

// readPipelined reads all three replies to a pipelined envelope, even if one is negative. If DATA
// is accepted after the recipient was rejected, it sends an empty message (RFC 2920, section 3.1).
func (s *smtpSession) readPipelined() error {
	_, first := s.expect("MAIL", 2)
	if connLost(first) {
		return first
	}
	_, err := s.expect("RCPT", 2)
	if first == nil {
		first = err
	}
	if connLost(err) {
		return err
	}
	_, err = s.expect("DATA", 3)
	if first == nil || connLost(err) {
		return err
	}
	if err == nil {
		if err := s.c.send(".\r\n"); err != nil {
			return connFailure("DATA", err)
		}
		if _, err := s.expect("end of DATA", 2); connLost(err) {
			return err
		}
	}
	return first
}

// reset aborts a rejected transaction.
func (s *smtpSession) reset() {
	if _, err := s.command("RSET", "RSET\r\n"); err != nil {
		s.close()
	}
}

// quitAfter sends QUIT if err is a negative reply (RFC 5321, section 4.1.1.10). It returns err.
func (s *smtpSession) quitAfter(err error) error {
	if err != nil && !connLost(err) {
		_, _ = s.command("QUIT", "QUIT\r\n")
	}
	return err
}

func (s *smtpSession) command(step string, parts ...string) (smtpReply, error) {
	if err := s.c.send(parts...); err != nil {
		return smtpReply{}, connFailure(step, err)
	}
	return s.expect(step, 2)
}

// expect reads a reply and returns a failure unless its code starts with the given digit.
func (s *smtpSession) expect(step string, want int) (smtpReply, error) {
	r, err := readSMTPReply(s.c.r)
	switch {
	case err != nil:
		return r, connFailure(step, err)
	case r.code >= 400:
		return r, rejected(step, r.text)
	case r.code/100 != want:
		return r, connFailure(step, fmt.Errorf("%w: code %d", errMalformed, r.code))
	}
	return r, nil
}

func (s *smtpSession) finish() {
	if s.c != nil && s.cfg.PerSession > 0 && s.sent >= s.cfg.PerSession {
		// The messages are already acknowledged, so a failed QUIT does not matter.
		_, _ = s.command("QUIT", "QUIT\r\n")
		s.close()
	}
}

func (s *smtpSession) close() {
	if s.c != nil {
		s.c.close()
		s.c = nil
	}
}
