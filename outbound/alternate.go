package outbound

import (
	"errors"
	"slices"
	"syscall"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/outbound/client"
	"github.com/covey-mail/covey/outbound/replies"
	"github.com/covey-mail/covey/storage"
)

// maxAlternates is the maximum number of other server IPs to try after the first session fails.
const maxAlternates = 4

// A failedRecipient was deferred or rejected, but might be accepted at another server IP.
type failedRecipient struct {
	to     storage.OutgoingRecipient
	result client.Result
}

// tryAnother reports whether a failed recipient should be retried at another server IP within the
// same delivery attempt (RFC 5321 section 5.1).
func (s *sender) tryAnother(got client.Result) bool {
	switch {
	case got.Err == nil, errors.Is(got.Err, covey.Unknown), errors.Is(got.Err, errNoLeaderContact), s.stopping.Err() != nil:
		return false // delivered, possibly delivered, or this node has to stop sending
	case got.Reply.Code == 0:
		return errors.Is(got.Err, covey.Unavailable)
	}
	meaning, _ := s.cfg.Replies.Lookup(got.Reply)
	if s.isPermanent(got) {
		return meaning == replies.OtherFamily
	}
	return meaning != replies.SlowDown // providers block senders that try to get around a rate limit
}

// sendToAlternate connects to another server IP and retries the failed recipients there.
func (w *worker) sendToAlternate(j job, data *signedMessage, first []failedRecipient) (results []storage.AttemptResult) {
	s, from := w.s, familyOf(w.server.Addr.Addr())
	only := anyFamily
	if slices.ContainsFunc(first, func(rcpt failedRecipient) bool { return s.isPermanent(rcpt.result) }) {
		only = ipv4 + ipv6 - from // the server rejected our IP address, and so would the site's other hosts
	}
	if err := w.connectAlternate(only); err != nil {
		for _, rcpt := range first {
			if s.isPermanent(rcpt.result) && !errors.Is(err, errNoAlternate) { // the other family may be reachable later
				results = append(results, s.result(j, rcpt.to, storage.PutOff, reason(err)))
			} else {
				results = append(results, w.conclude(j, rcpt))
			}
		}
		return results
	}
	to := make([]storage.OutgoingRecipient, len(first))
	for i, rcpt := range first {
		to[i] = rcpt.to
	}
	results, second := w.transactions(j, data, to, func(got client.Result) bool { return got.Err != nil })
	for _, rcpt := range second {
		// If the first server only deferred the message, do not bounce it for a rejection that is
		// specific to the second server or to our IP address.
		earlier := first[slices.IndexFunc(first, func(f failedRecipient) bool { return f.to.Number == rcpt.to.Number })]
		if s.isPermanent(rcpt.result) && !s.isPermanent(earlier.result) && s.isPathSpecific(rcpt.result) {
			rcpt = earlier
		}
		results = append(results, w.conclude(j, rcpt))
	}
	switch {
	case len(second) > 0:
		w.remaining = 0 // the next message starts at the preferred host again
	case from == ipv6 && familyOf(w.server.Addr.Addr()) == ipv4:
		s.mu.Lock()
		w.site.preferIPv4 = true
		s.mu.Unlock()
	}
	return results
}

// isPathSpecific reports whether a rejection concerns our IP address or this one server, rather
// than the recipient or the message.
func (s *sender) isPathSpecific(got client.Result) bool {
	meaning := s.cfg.Replies.Meaning(got.Reply)
	return errors.Is(got.Err, client.ErrNoUTF8) || meaning == replies.OtherFamily || meaning == replies.Blocked || rejectsClient(got.Reply)
}

// conclude returns the result for a recipient when there is no other server left to try.
func (w *worker) conclude(j job, rcpt failedRecipient) storage.AttemptResult {
	if reply := rcpt.result.Reply; reply.Code != 0 && w.s.cfg.Replies.Meaning(reply) == replies.SlowDown {
		w.s.pauseSite(w.site, slowDownPause, failure{text: formatReply(reply)})
	}
	return w.s.classify(j, rcpt.to, rcpt.result)
}

// connectAlternate reconnects to another IP address of the site, preferring the other address
// family. It returns errNoAlternate if this node has no route to any of them.
func (w *worker) connectAlternate(only family) error {
	list, err := w.servers(w.s.stopping, only)
	if err != nil {
		return err
	}
	err = errNoAlternate
	for _, to := range alternates(list, w.server) {
		w.close()
		dialErr := w.dial(w.s.stopping, to)
		if dialErr == nil {
			return nil
		}
		if !noRoute(dialErr) && !isReply(err) {
			err = dialErr
		}
		if _, slow := w.applyGreetingRules(dialErr); slow || errors.Is(dialErr, errProviderBusy) {
			break
		}
	}
	return err
}

// alternates orders the servers to try after one has failed. It alternates between IPv4 and IPv6,
// starting with the other family, so that a family without connectivity does not use up all
// attempts.
func alternates(list []client.Server, failed client.Server) (order []client.Server) {
	list = slices.DeleteFunc(list, func(to client.Server) bool { return to.Addr == failed.Addr })
	for last := failed; len(list) > 0 && len(order) < maxAlternates; {
		i := max(0, slices.IndexFunc(list, func(to client.Server) bool { return familyOf(to.Addr.Addr()) != familyOf(last.Addr.Addr()) }))
		last = list[i]
		order, list = append(order, last), slices.Delete(list, i, i+1)
	}
	return order
}

// noRoute reports whether err means that this node has no route to the server's IP address.
func noRoute(err error) bool {
	return errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.EHOSTUNREACH) ||
		errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT)
}
