package outbound

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/outbound/client"
	"github.com/covey-mail/covey/outbound/replies"
	"github.com/covey-mail/covey/storage"
)

const (
	// transactionTimeout limits a whole transaction, each step of which may take minutes.
	transactionTimeout = time.Hour
	// maxRecipients limits a job, and so a transaction. Amazon SES rejects the whole message above that.
	maxRecipients = 50
	// maxRequeues is how often a job may wait for another turn before its attempt counts as failed. A single
	// message that a server always refuses must not drive the receiver's limits to their minimum.
	maxRequeues = 5
)

// A worker sends mail to one receiver, over one connection at a time.
type worker struct {
	s     *sender
	pacer *pacer    // nil if the worker only defers mail
	wake  chan *job // receives the job of the next turn; buffered
	site  *site     // of the current turn
	turn  turn

	idleAt *site // connectedTo, if the connection was open at the end of the last turn; guarded by sender.mu

	conn        *client.Conn    // nil if not connected
	connectedTo *site           // the site whose TLS policy conn satisfies
	server      client.Server   // the server of the current or last connection
	remaining   int             // how many more messages may be sent on conn
	fresh       bool            // conn has not been used for a transaction yet
	quick       bool            // the last job was sent quickly; see maxClaimAhead and minClaimShare
	claimTime   time.Duration   // that the turn's first claim took
	recorded    <-chan struct{} // closed when the last job's results are recorded
}

// A failure is the reason why a message was not delivered to any of its recipients.
type failure struct {
	text      string
	permanent bool      // the message bounces
	untried   bool      // does not count as an attempt: this node is stopping or at capacity
	requeue   bool      // there is no result: the attempt stays open, and the job waits for another turn
	until     time.Time // the end of the pause that caused it, if any
}

var (
	nodeStopping = failure{text: "this node is shutting down", untried: true}
	awaitsTurn   = failure{requeue: true}
)

// send sends a message and returns a result for each recipient, except those that need another turn.
func (w *worker) send(j job) []storage.AttemptResult {
	s, to := w.s, j.Message.Recipients
	if s.stopping.Err() != nil {
		return s.failAll(j, to, nodeStopping)
	}
	if !s.hasLeaderContact(j.Shard) {
		return s.failAll(j, to, failure{text: errNoLeaderContact.Error(), untried: true})
	}
	if results := s.storeJournal(j); results != nil {
		return results
	}
	if held, rest := s.cfg.splitHeld(&j.Message); len(held) > 0 { // the job was offered before the hold began
		results := s.failAll(j, held, onHold)
		if j.Message.Recipients = rest; len(rest) > 0 {
			results = append(results, w.send(j)...)
		}
		return results
	}
	routed, err := s.cfg.stillRouted(&j)
	if err != nil {
		return s.failAll(j, to, failure{text: routeUnknownReply})
	}
	if !routed {
		return s.failAll(j, to, routeChanged)
	}
	if j.Route.isLocal() {
		return s.deliver(s.sending, j)
	}
	if held, _ := s.cfg.Hold(); held && j.Route.isInbound() { // if it stayed due, it would delay the domain's local mail
		j.Message.Expires = time.Time{}
		return s.failAll(j, to, failure{text: onHold.text})
	}
	if j.Route.isSplit() {
		return w.sendToOldServer(j)
	}
	if j.Route.isApplication() {
		return w.sendRemote(j, to) // the job has one recipient
	}
	if s.cfg.Local(w.site.key) {
		return s.deliver(s.sending, j)
	}
	if !slices.ContainsFunc(to, staysLocal) {
		return w.sendAll(j)
	}
	local, remote := j, j
	local.Message.Recipients, remote.Message.Recipients = nil, nil
	for _, r := range to {
		if s.cfg.staysHere(&j.Message, &r) {
			local.Message.Recipients = append(local.Message.Recipients, r)
		} else {
			remote.Message.Recipients = append(remote.Message.Recipients, r)
		}
	}
	return append(s.deliver(s.sending, local), w.sendAll(remote)...)
}

// staysLocal reports whether a recipient was accepted for accounts of this cluster. If its domain has
// been removed since, the domain's new mail server must not get the message.
func staysLocal(r storage.OutgoingRecipient) bool {
	return r.Forward.Resolution != nil || r.Forward.Member != 0
}

// sendAll sends a message to remote recipients.
func (w *worker) sendAll(j job) []storage.AttemptResult {
	s, to := w.s, j.Message.Recipients
	if held, _ := s.cfg.Hold(); held { // the job was offered before the hold began
		return s.failAll(j, to, onHold)
	}
	var results []storage.AttemptResult
	if j.requeues == 0 { // otherwise its forwards have been counted
		to, results = s.limitForwards(j)
	}
	for _, group := range byForward(to) {
		if len(group) > 0 {
			results = append(results, w.sendRemote(j, group)...)
		}
	}
	return results
}

// sendRemote sends a message to recipients that share an envelope sender.
func (w *worker) sendRemote(j job, to []storage.OutgoingRecipient) []storage.AttemptResult {
	s := w.s
	if fail := w.prepare(&j); fail != nil { // connect first, so that an unresponsive server ties up no memory
		return s.failAll(j, to, *fail)
	}
	held := s.cfg.Memory.Empty()
	defer held.Release()
	var data *signedMessage
	var err error
	switch f := to[0].Forward; {
	case j.Route.isSplit():
		data, err = s.openSplit(s.stopping, &j, to[0], held)
	case j.Route.isApplication():
		data, err = s.openForApplication(s.stopping, &j, to[0], held)
	case f.Via == "":
		data, err = s.open(s.stopping, &j, held)
	default:
		data, err = s.openForward(s.stopping, &j, f, held)
	}
	if errors.Is(err, errSplitLoop) {
		return s.failAll(j, to, failure{text: err.Error()})
	}
	if errors.Is(err, errApplicationLoop) {
		return s.failAll(j, to, failure{text: err.Error(), permanent: true})
	}
	if errors.Is(err, errOwnReport) {
		return []storage.AttemptResult{s.result(j, to[0], storage.Accepted, err.Error())}
	}
	if err != nil {
		return s.failAll(j, to, s.unreadable(j, err))
	}
	results, failed := w.transactions(j, data, to, s.tryAnother)
	if len(failed) == 0 {
		return results
	}
	return append(results, w.sendToAlternate(j, data, failed)...)
}

// prepare leaves the worker with a connection for a job, or returns why the job cannot be sent now.
func (w *worker) prepare(j *job) *failure {
	if cause, paused := w.pauseOf(j); paused {
		return &cause
	}
	switch {
	case w.pacer == nil:
		return &pauseEnded
	case w.usable():
		return nil
	}
	if fail := w.connect(j); fail != nil {
		return fail
	}
	if cause, paused := w.pauseOf(j); paused { // connecting takes time
		return &cause
	}
	return nil
}

func (w *worker) pauseOf(j *job) (cause failure, paused bool) {
	s, p := w.s, w.pacer
	s.mu.Lock()
	defer s.mu.Unlock()
	if p == nil {
		p = s.findPacerLocked(w.site.pacer)
	}
	return s.pauseOfLocked(p, j, s.cfg.Now())
}

// transactions sends a message over the open connection, in as many transactions as its recipients
// need. If the undecided function returns true for a reply, that recipient gets no result yet and
// is returned in the second list.
func (w *worker) transactions(j job, data *signedMessage, rest []storage.OutgoingRecipient, undecided func(client.Result) bool) (results []storage.AttemptResult, failed []failedRecipient) {
	for len(rest) > 0 {
		if fail := w.prepare(&j); fail != nil {
			j.security = ""
			return append(results, w.s.failAll(j, rest, *fail)...), failed
		}
		j.security = w.conn.Security()
		hasDSN := w.conn.Offers("DSN")
		n := lowest(len(rest), w.conn.Limit("RCPTMAX"))
		got := w.transact(j, data, rest[:n])
		if w.isWornOut(got[0]) {
			w.remaining = 0
			continue
		}
		w.fresh = false
		requeue := w.applyReplies(&j, got)
		var resend []storage.OutgoingRecipient
		fallback := data.fallback // used once at most
		for i, res := range got {
			switch {
			case requeue[i]:
			case res.Full: // recipient limit reached; the loop ends because other recipients were accepted
				resend = append(resend, rest[i])
			case res.Err != nil && !fallback.IsZero() && rejectsNullSender(res.Reply):
				data.from, data.fallback = fallback, covey.Address{}
				resend = append(resend, rest[i])
			case undecided(res):
				failed = append(failed, failedRecipient{rest[i], res})
			case res.Err == nil && !hasDSN:
				results = append(results, w.s.result(j, rest[i], storage.AcceptedNoDSN, formatReply(res.Reply)))
			default:
				results = append(results, w.conclude(j, failedRecipient{rest[i], res}))
			}
		}
		rest = append(resend, rest[n:]...)
	}
	return results, failed
}

// isWornOut reports whether a transaction has failed only because its connection has been used before, so
// that it can be repeated on a new one. That must never happen after a throttle.
func (w *worker) isWornOut(got client.Result) bool {
	if w.fresh || got.Err == nil || got.Reply.Stage != client.AtMail {
		return false
	}
	if got.Reply.Code == 0 {
		return !w.conn.Usable()
	}
	class, _ := w.s.cfg.Replies.Classify(got.Reply)
	return class.Scope == replies.Message && (!w.conn.Usable() || strings.Contains(replyText(got.Reply), "per connection"))
}

// transact runs one SMTP transaction.
func (w *worker) transact(j job, data *signedMessage, to []storage.OutgoingRecipient) []client.Result {
	ctx, cancel := context.WithTimeout(w.s.sending, transactionTimeout)
	defer cancel()
	w.remaining--
	w.useTurn()
	m := data.message(&j.Message, to, func() error {
		if !w.s.hasLeaderContact(j.Shard) {
			return errNoLeaderContact
		}
		return nil
	})
	// If the submitting client did not ask for SMTPUTF8, a raw 8-bit header is sent as is to any
	// server that offers 8BITMIME. Nearly all of them accept it.
	m.UTF8 = data.mail.EightBitHeader && (j.Message.UTF8 || !w.conn.Offers("8BITMIME"))
	return w.conn.Send(ctx, m)
}

// errNoLeaderContact aborts a transaction because another node may be sending the message by now.
var errNoLeaderContact = covey.Errorf(covey.Unavailable, "no contact with the leader of the message's shard")
