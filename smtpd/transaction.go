package smtpd

import (
	"bytes"
	"cmp"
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
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/submission"
)

// A transaction is the state of one message, from MAIL to the final reply.
type transaction struct {
	mailArgs
	id        string
	started   time.Time
	route     *routing.Route       // the route that lists the client, or nil
	untraced  bool                 // the Received fields of a relay do not show its client
	spoofed   bool                 // unauthenticated, but the sender has a local address
	holdUntil time.Time            // scheduled delivery time; zero means immediately
	receipt   delivery.Receipt     // set after delivery
	checks    *inbound.Transaction // nil if the sender is trusted or authenticated
	verdict   *inbound.Verdict     // set once the message has been checked
	rcpts     submission.Recipients
	rcptErr   error // why the current RCPT failed, until it is logged
	// rcptNames lists the recipients in RCPT order, as they appear in replies, and rcptIndex maps
	// each to its entry in rcpts. A recipient given twice gets two replies but one copy.
	rcptNames []string
	rcptIndex []int

	localAuthor bool // spoofed because of the From field, whatever the envelope sender is
}

// begin starts a transaction and returns the reply to MAIL.
func (s *session) begin(m mailArgs) *smtp.SMTPError {
	if err := s.c.srv.svc.Delivery.Room(); err != nil {
		return s.refuseSender(m, err)
	}
	anySender, err := s.allowsAnySender()
	if err != nil {
		return s.refuseSender(m, err)
	}
	if s.user != nil && s.device == nil {
		if err := s.checkSender(m, anySender); err != nil {
			return s.refuseSender(m, err)
		}
	}
	spoofed := s.checksSpoofing() && s.c.srv.cfg.Local(m.from.Domain)
	route := s.clientRoute()
	if spoofed && s.rejectsSenderDomain(m.from.Domain) && (route == nil || route.Kind != routing.Split) {
		return replySpoofed
	}
	if m.hold.requested() && !s.c.srv.svc.Delivery.Holds() {
		return replyUnknownParam
	}
	now := s.c.srv.cfg.Now()
	until, bad := m.hold.releaseTime(now)
	if bad != nil {
		return bad
	}
	s.serial++
	s.tx = &transaction{
		rcpts:     submission.Recipients{Resolver: &s.c.srv.resolver, User: s.sender(), From: m.from, Max: s.c.srv.cfg.MaxRecipients},
		mailArgs:  m,
		id:        s.c.id + "-" + strconv.Itoa(s.serial),
		started:   now,
		holdUntil: until,
		spoofed:   spoofed,
		route:     route,
	}
	if anySender {
		s.tx.rcpts.AnySender = true
		s.tx.rcpts.Max = max(s.tx.rcpts.Max, maxListRecipients)
	}
	s.tx.rcpts.Rules = s.beginRules(s.c.raw.Remote(), s.helo)
	s.beginChecks()
	return replyMail
}

// refuseSender returns the reply to a MAIL command that failed, and logs the cause.
func (s *session) refuseSender(m mailArgs, err error) *smtp.SMTPError {
	r := s.refuse(atMail, err)
	s.logRefusedSender(m.path, r, err)
	return r
}

// checkSender returns an error if the user may not start a message with this envelope sender.
func (s *session) checkSender(m mailArgs, anySender bool) error {
	if err := s.c.srv.svc.Logon.Allowed(s.c.ctx, *s.user); err != nil {
		return err
	}
	if s.c.srv.isPending(s.user.Address.Domain) {
		return directory.ErrNotActivated
	}
	switch {
	case m.from.IsZero():
		return nil
	case !anySender:
		return s.owns(m.from, m.hold.requested(), replyNotOwned)
	case s.c.srv.svc.Routes.DomainName(m.from.Domain) != s.user.Address.Domain:
		return replyNotOwned
	}
	return nil
}

// owns returns nil if the user may send as the given address, and the given rejection otherwise.
// A held message must be from one of the user's own addresses, because nothing would stop it if the
// right to send as a shared mailbox were removed meanwhile. Any other error means that the account
// lookup failed.
func (s *session) owns(from covey.Address, held bool, rejection *smtp.SMTPError) error {
	ctx, cancel := context.WithTimeout(s.c.ctx, s.c.srv.cfg.RecipientTimeout)
	defer cancel()
	err := submission.CheckSender(ctx, s.c.srv.svc.Directory, s.user, from)
	if errors.As(err, new(*submission.SenderError)) {
		return rejection
	}
	if err != nil || !held {
		return err
	}
	own, err := s.c.srv.svc.Directory.Owns(ctx, s.user.Actor().ID, from)
	if err == nil && !own {
		return replyHoldShared
	}
	return err
}

// A resolver wraps Delivery so that it also accepts postmaster@hostname (RFC 5321 section 4.5.1),
// even if the host name is not a hosted domain.
type resolver struct {
	Delivery
	hostname string
}

// RecipientFor implements submission.TransactionResolver.
func (r *resolver) RecipientFor(ctx context.Context, to covey.Address, user *directory.Account, earlier []delivery.Recipient) (delivery.Recipient, error) {
	rcpt, err := r.lookup(ctx, to, user, earlier)
	if errors.Is(err, covey.Denied) && strings.EqualFold(to.Local, "postmaster") && strings.EqualFold(to.Domain, r.hostname) {
		return r.lookup(ctx, covey.Address{Local: to.Local}, user, earlier)
	}
	return rcpt, err
}

func (r *resolver) lookup(ctx context.Context, to covey.Address, user *directory.Account, earlier []delivery.Recipient) (delivery.Recipient, error) {
	if t, ok := r.Delivery.(submission.TransactionResolver); ok {
		return t.RecipientFor(ctx, to, user, earlier)
	}
	return r.Recipient(ctx, to)
}

// addRecipient adds a recipient to the transaction and returns the reply to RCPT.
func (s *session) addRecipient(args rcptArgs) *smtp.SMTPError {
	to := args.to
	ctx, cancel := context.WithTimeout(s.c.ctx, s.c.srv.cfg.RecipientTimeout)
	defer cancel()
	count := len(s.tx.rcpts.List)
	i, err := s.resolve(ctx, to)
	if err != nil {
		s.tx.rcptErr = cmp.Or(errors.Unwrap(err), err) // the log line already has the address
		return s.refuse(atRcpt, err)
	}
	if r := &s.tx.rcpts.List[i]; i < count {
		r.Again(args.notify, args.original)
	} else {
		r.Notify, r.Original = args.notify, args.original
	}
	to.Domain = cmp.Or(to.Domain, s.c.srv.cfg.Hostname)
	s.tx.rcptNames = append(s.tx.rcptNames, to.String())
	s.tx.rcptIndex = append(s.tx.rcptIndex, i)
	return replyRcpt
}

// handleMessage receives the message data, replies, and ends the transaction.
func (s *session) handleMessage(f framing) {
	outcomes, err := s.transfer(f)
	if _, waitsFor354 := f.(*dotFraming); !waitsFor354 { // the next message is likely to use BDAT too
		s.c.updateLastSeen()
	}
	if s.c.kind == LMTP {
		s.replyPerRecipient(outcomes, err)
	} else {
		s.replyOnce(outcomes, err)
	}
	s.endTransaction()
}

// replyData sends a reply to the message data, unless the session has ended. A message aborted
// between two chunks gets no reply; the command that aborted it is answered instead.
func (s *session) replyData(r *smtp.SMTPError, err error) {
	if !s.c.done && !errors.Is(err, errAborted) {
		s.c.reply(r)
	}
}

// replyOnce sends one reply for all recipients. It reports success only if delivery succeeded for
// every recipient. A temporary failure takes precedence over a permanent one.
func (s *session) replyOnce(outcomes []error, err error) {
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
	// Applications keep one connection for as long as they have mail. A revoked login cannot extend its
	// session, because every MAIL checks it again.
	if err == nil && s.user != nil {
		s.c.raw.RestartSession()
	}
	s.replyData(reply, err)
	s.logMessage(reply.Code, outcomes, err)
}

// replyPerRecipient sends one reply for each recipient (RFC 2033 section 4.2).
func (s *session) replyPerRecipient(outcomes []error, err error) {
	code, first := 250, err
	for i, to := range s.tx.rcptNames {
		reply := newReply(250, 2, 1, 5, "Delivered as "+s.tx.id)
		cause := err
		if err == nil {
			cause = outcomes[s.tx.rcptIndex[i]]
		}
		if cause != nil {
			reply = replyTo(atData, LMTP, cause)
			code, first = max(code, reply.Code), cause
		}
		e := reply.EnhancedCode
		s.replyData(newReply(reply.Code, e[0], e[1], e[2], "<"+to+"> "+reply.Message), cause)
	}
	s.logMessage(code, outcomes, first)
}

// temporary reports whether a retry may succeed.
func temporary(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) || covey.KindOf(err).Temporary()
}

// transfer receives and delivers the message data. It returns an outcome for each recipient, or one
// error for all of them. On return, the data has been read to the end or the session is over.
func (s *session) transfer(f framing) ([]error, error) {
	b := &body{frame: f, limit: s.c.srv.cfg.MaxMessageBytes, drainLimit: s.c.srv.drainLimit()}
	if s.user != nil { // the owner of a scanner cannot fix its software
		b.convertNewlines()
	}
	s.c.raw.BeginBody()
	receipt, err := s.deliver(b)
	dataErr := b.finish()
	s.c.raw.EndBody()
	if f, ok := f.(*dotFraming); ok && f.truncated {
		s.desynced = true
	}
	s.verb = "DATA"
	switch {
	case dataErr != nil:
		if errors.Is(dataErr, covey.TooBig) {
			s.c.srv.logTooBig(s.c)
		}
		if errors.Is(dataErr, errRunaway) {
			s.c.bye(tooBig(b.limit), "message far over the size limit")
			s.c.linger = true
		}
		s.c.srv.svc.Delivery.ReplyLost(receipt)
		return nil, dataErr
	case err != nil:
		s.logError(err)
		s.c.countDeferral(atData, err)
		return nil, err
	case len(receipt.Outcomes) != len(s.tx.rcpts.List):
		s.c.srv.svc.Delivery.ReplyLost(receipt)
		err = fmt.Errorf("%d outcomes for %d recipients", len(receipt.Outcomes), len(s.tx.rcpts.List))
		s.logError(err)
		return nil, err
	}
	for _, outcome := range receipt.Outcomes {
		s.c.countDeferral(atData, outcome)
	}
	s.c.errors, s.c.nonMailCommands = 0, 0
	s.c.srv.cfg.Metrics.Octets.WithLabelValues(s.c.kind.String()).Add(float64(b.size))
	if !slices.ContainsFunc(receipt.Outcomes, func(err error) bool { return err != nil && temporary(err) }) {
		s.c.unconfirmed = append(s.c.unconfirmed, receipt)
	}
	return receipt.Outcomes, nil
}

// deliver prepends our header fields and passes the message to Delivery.
func (s *session) deliver(data io.Reader) (delivery.Receipt, error) {
	header, addedID := s.receivedHeader(), false
	var textOnly bool // the message has no header of its own
	var verdict verdictFunc
	data, err := s.rewriteForDevice(data)
	if err != nil {
		return delivery.Receipt{}, err
	}
	if s.user != nil {
		raw, _, err := readHeader(&headerMeter{r: data, reserve: s.c.admission.Extend})
		if err != nil {
			return delivery.Receipt{}, err
		}
		m, err := s.fixHeader(raw)
		if err != nil {
			return delivery.Receipt{}, err
		}
		header, data = append(header, m.added...), io.MultiReader(bytes.NewReader(m.start), data)
		addedID, textOnly = m.addedID, m.lacksHeader
	} else {
		p := s.c.srv.headers.Get().(*peekReader)
		defer s.c.srv.release(p)
		raw, err := p.begin(data)
		if err != nil {
			return delivery.Receipt{}, err
		}
		s.tx.localAuthor = s.checksSpoofing() && fromLocal(raw, s.c.srv.cfg.Local)
		s.tx.spoofed = s.tx.spoofed || s.tx.localAuthor
		if s.tx.route != nil {
			s.checkRelayed(raw)
			s.restartRules(raw)
		}
		if s.tx.spoofed && (s.rejectsSenderDomain(s.tx.from.Domain) || fromLocal(raw, s.rejectsSenderDomain)) {
			return delivery.Receipt{}, replySpoofed
		}
		if s.tx.spoofed && s.tx.checks == nil { // otherwise the verdict has the mark
			header = append(s.spoofedField(), header...)
		}
		textOnly = lacksHeader(raw)
		data, verdict = s.check(raw, p)
	}
	if textOnly { // the blank line goes in our header, because a hash of the client's data identifies resends
		header = append(header, "\r\n"...)
	}
	var sub *delivery.Submission
	if s.user != nil {
		sub = &delivery.Submission{
			Account: *s.sender(), EnvelopeID: s.tx.dsn.envelopeID, Return: s.tx.dsn.part, UTF8: s.tx.utf8, HoldUntil: s.tx.holdUntil,
			AnySender: s.tx.rcpts.AnySender,
		}
	}
	receipt, err := s.c.srv.svc.Delivery.Deliver(s.c.ctx, delivery.Envelope{
		Submission: sub, Admission: s.c.admission, Parsed: s.tx.checks.Parsed, Verdict: verdict,
		From: s.tx.from, Recipients: s.tx.rcpts.List, Header: header, NoMessageID: addedID, OneReply: s.c.kind != LMTP,
		Connected: s.c.connectedFunc, LastSeen: s.c.lastSeen, Rules: s.tx.rcpts.Rules,
	}, data)
	s.tx.receipt = receipt
	return receipt, err
}

// admit waits for enough memory to receive the message. If that fails, it returns a reply that
// defers the message. Otherwise the caller must call session.receive.
func (s *session) admit() *smtp.SMTPError {
	c := s.c
	if c.srv.svc.Admit == nil {
		return nil
	}
	var err error
	if c.admission, err = c.srv.svc.Admit(c.ctx); err == nil {
		return nil
	}
	c.deferred = s.tx
	c.countDeferral(atData, err)
	reply := replyTo(atData, c.kind, err)
	s.logMessage(reply.Code, nil, err)
	return reply
}

// receive handles an admitted message and then releases its memory.
func (s *session) receive(f framing) {
	defer func() {
		s.c.admission.Release()
		s.c.admission = nil
	}()
	s.handleMessage(f)
}

// deferChunk replies to a BDAT command for a message that was not admitted. The chunk is already in
// flight and must be skipped. Later chunks may be in flight too (RFC 3030 section 2), and get the
// same temporary reply, because a 503 could make the sender bounce the message.
func (s *session) deferChunk(ch chunk, reply *smtp.SMTPError) {
	if !s.dropChunk(ch) {
		return
	}
	replies := 1
	if s.c.kind == LMTP && ch.last { // RFC 2033 section 4.3
		replies = len(s.tx.rcptNames)
	}
	for range replies {
		s.c.reply(reply)
	}
	s.c.deferredChunks = reply
	if ch.last {
		s.endTransaction()
		s.c.deferredChunks = nil
	}
}
