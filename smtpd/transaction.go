package smtpd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/emersion/go-smtp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
)

// A transaction is what MAIL begins.
type transaction struct {
	mailArgs
	id        string
	began     time.Time
	strange   bool                 // the sender has an address of ours and has not logged in
	until     time.Time            // nobody gets the message before; zero: at once
	receipt   delivery.Receipt     // of the data, once delivered
	rcpts     []delivery.Recipient // each once
	elsewhere int                  // of them, those on other servers
	rcptErr   error                // why the current RCPT failed, until it is logged
	// named are the recipients in the order of RCPT, as replies name them, each with its
	// index in rcpts. A recipient that was named twice gets two replies and one copy.
	named []string
	index []int
}

// begin begins a transaction. It returns the reply.
func (s *session) begin(m mailArgs) *smtp.SMTPError {
	if err := s.c.srv.svc.Delivery.Room(); err != nil {
		return s.refuseSender(m, err)
	}
	if s.user != nil {
		if err := s.maySend(m.from); err != nil {
			return s.refuseSender(m, err)
		}
	}
	strange := s.checksStrangers() && s.c.srv.cfg.Local(m.from.Domain)
	if strange && s.c.srv.cfg.Strangers == RefuseStrangers {
		return replyStrange
	}
	if m.hold.asked() && !s.c.srv.svc.Delivery.Holds() {
		return replyUnknownParam
	}
	now := s.c.srv.cfg.Now()
	until, bad := m.hold.time(now)
	if bad != nil {
		return bad
	}
	s.serial++
	s.tx = &transaction{
		mailArgs: m,
		id:       s.c.id + "-" + strconv.Itoa(s.serial),
		began:    now,
		until:    until,
		strange:  strange,
	}
	return replyMail
}

// refuseSender returns the reply to a MAIL command that failed, and logs the cause.
func (s *session) refuseSender(m mailArgs, err error) *smtp.SMTPError {
	r := s.refuse(atMail, err)
	s.logRefusedSender(m.path, r, err)
	return r
}

// maySend returns why the user may not begin a message, nil if they may.
func (s *session) maySend(from covey.Address) error {
	if err := s.c.srv.svc.Logon.Allowed(s.c.ctx, *s.user); err != nil || from.IsZero() {
		return err
	}
	return s.owns(from, replyNotOwned)
}

// owns returns nil if the user may send as from, and other if not. It returns another error
// if the directory cannot say.
func (s *session) owns(from covey.Address, other *smtp.SMTPError) error {
	ctx, cancel := context.WithTimeout(s.c.ctx, s.c.srv.cfg.RecipientTimeout)
	defer cancel()
	owned, err := s.c.srv.svc.Directory.Owns(ctx, s.user.ID, from)
	if err == nil && !owned {
		err = other
	}
	return err
}

// recipient adds a recipient to the transaction. It returns the reply.
func (s *session) recipient(args rcptArgs) *smtp.SMTPError {
	to := args.to
	i := slices.IndexFunc(s.tx.rcpts, func(r delivery.Recipient) bool { return r.Is(to) })
	if i >= 0 {
		s.tx.rcpts[i].Again(args.notify, args.original)
	} else {
		ctx, cancel := context.WithTimeout(s.c.ctx, s.c.srv.cfg.RecipientTimeout)
		defer cancel()
		r, err := s.c.srv.svc.Delivery.Recipient(ctx, to)
		if errors.Is(err, covey.Denied) && strings.EqualFold(to.Local, "postmaster") && strings.EqualFold(to.Domain, s.c.srv.cfg.Hostname) {
			to.Domain = "" // the host's own (RFC 5321 section 4.5.1), though its name is no domain of users
			r, err = s.c.srv.svc.Delivery.Recipient(ctx, to)
		}
		if s.user != nil && errors.Is(err, covey.Denied) {
			if r, err = s.c.srv.svc.Delivery.Outside(s.user.ID, to, s.tx.elsewhere); err == nil {
				s.tx.elsewhere++
			}
		}
		if err != nil {
			s.tx.rcptErr = err
			return s.refuse(atRcpt, err)
		}
		r.Notify, r.Original = args.notify, args.original
		i = len(s.tx.rcpts)
		s.tx.rcpts = append(s.tx.rcpts, r)
	}
	if to.Domain == "" {
		to.Domain = s.c.srv.cfg.Hostname
	}
	s.tx.named = append(s.tx.named, to.String())
	s.tx.index = append(s.tx.index, i)
	return replyRcpt
}

// message takes the data of a message, answers it, and ends the transaction.
func (s *session) message(f framing) {
	outcomes, err := s.transfer(f)
	if s.c.kind == LMTP {
		s.answerEach(outcomes, err)
	} else {
		s.answerAll(outcomes, err)
	}
	s.tx = nil
}

// answer replies to the data, unless that has ended the session. A message that its
// sender gave up between two chunks has no reply: the command that gave it up will.
func (s *session) answer(r *smtp.SMTPError, err error) {
	if !s.c.dead && !errors.Is(err, errAborted) {
		s.c.reply(r)
	}
}

// answerAll answers with one reply for all recipients: positive only if every one
// has the message, and temporary if that may still come true.
func (s *session) answerAll(outcomes []error, err error) {
	for _, o := range outcomes {
		if o != nil && (err == nil || temporary(o)) {
			err = o
		}
	}
	done := "Delivered as "
	if s.tx.receipt.Waiting > 0 {
		done = "Queued as "
	}
	reply := newReply(250, 2, 0, 0, done+s.tx.id)
	if err != nil {
		reply = replyTo(atData, s.c.kind, err)
	}
	s.answer(reply, err)
	s.logMessage(reply.Code, outcomes, err)
}

// answerEach answers with one reply for each recipient (RFC 2033 section 4.2).
func (s *session) answerEach(outcomes []error, err error) {
	code, first := 250, err
	for i, to := range s.tx.named {
		reply := newReply(250, 2, 1, 5, "Delivered as "+s.tx.id)
		why := err
		if err == nil {
			why = outcomes[s.tx.index[i]]
		}
		if why != nil {
			reply = replyTo(atData, LMTP, why)
			code, first = max(code, reply.Code), why
		}
		e := reply.EnhancedCode
		s.answer(newReply(reply.Code, e[0], e[1], e[2], "<"+to+"> "+reply.Message), why)
	}
	s.logMessage(code, outcomes, first)
}

// temporary reports whether what failed may work later.
func temporary(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) || covey.KindOf(err).Temporary()
}

// transfer takes the data of a message and has it delivered. It returns an
// outcome for each of tx.rcpts, or an error for all. The data has been read to
// its end when it returns, or the connection is dead.
func (s *session) transfer(f framing) ([]error, error) {
	b := &body{frame: f, limit: s.c.srv.cfg.MaxMessageBytes, drain: s.c.srv.drain()}
	s.c.raw.BeginBody()
	receipt, err := s.deliver(b)
	fault := b.finish()
	s.c.raw.EndBody()
	if f, ok := f.(*dotFraming); ok && f.cut {
		s.doubted = true
	}
	s.verb = "DATA"
	switch {
	case fault != nil:
		if errors.Is(fault, covey.TooBig) {
			s.c.srv.overSize(s.c)
		}
		if errors.Is(fault, errRunaway) {
			s.c.bye(tooBig(b.limit), "message without end")
			s.c.linger = true
		}
		s.c.srv.svc.Delivery.ReplyLost(receipt)
		return nil, fault
	case err != nil:
		s.report(err)
		return nil, err
	case len(receipt.Outcomes) != len(s.tx.rcpts):
		s.c.srv.svc.Delivery.ReplyLost(receipt)
		err = fmt.Errorf("%d outcomes for %d recipients", len(receipt.Outcomes), len(s.tx.rcpts))
		s.report(err)
		return nil, err
	}
	s.c.errors, s.c.idle = 0, 0
	s.c.srv.cfg.Metrics.Octets.WithLabelValues(s.c.kind.String()).Add(float64(b.size))
	if !slices.ContainsFunc(receipt.Outcomes, func(err error) bool { return err != nil && temporary(err) }) {
		s.c.unconfirmed = append(s.c.unconfirmed, receipt)
	}
	return receipt.Outcomes, nil
}

// deliver hands the message to Delivery, with our header fields in front.
func (s *session) deliver(data io.Reader) (delivery.Receipt, error) {
	header, unnamed := s.trace(), false
	var textOnly bool // the message has no header of its own
	if s.user != nil {
		raw, _, err := readHeader(&headerMeter{r: data, reserve: s.c.admission.Extend})
		if err != nil {
			return delivery.Receipt{}, err
		}
		m, err := s.submitted(raw)
		if err != nil {
			return delivery.Receipt{}, err
		}
		header, data = append(header, m.added...), io.MultiReader(bytes.NewReader(m.start), data)
		unnamed, textOnly = m.addedID, m.headless
	} else {
		p := s.c.srv.headers.Get().(*peeked)
		defer s.c.srv.release(p)
		raw, err := p.begin(data)
		if err != nil {
			return delivery.Receipt{}, err
		}
		if s.checksStrangers() && !s.tx.strange && s.fromLocal(raw) {
			if s.c.srv.cfg.Strangers == RefuseStrangers {
				return delivery.Receipt{}, replyStrange
			}
			s.tx.strange = true
		}
		if s.tx.strange {
			header = append(s.strangeField(), header...)
		}
		textOnly, data = headless(raw), p
	}
	if textOnly { // not in the data, by which resends are known
		header = append(header, "\r\n"...)
	}
	var submission *delivery.Submission
	if s.user != nil {
		submission = &delivery.Submission{
			Account: *s.user, EnvelopeID: s.tx.dsn.envelopeID, Return: s.tx.dsn.part, UTF8: s.tx.utf8, HoldUntil: s.tx.until,
		}
	}
	receipt, err := s.c.srv.svc.Delivery.Deliver(s.c.ctx, delivery.Envelope{
		Submission: submission, Admission: s.c.admission,
		From: s.tx.from, Recipients: s.tx.rcpts, Header: header, NoMessageID: unnamed, OneReply: s.c.kind != LMTP, Connected: s.c.connectedFunc,
	}, data)
	s.tx.receipt = receipt
	return receipt, err
}
