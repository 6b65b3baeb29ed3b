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

// maxAlternates bounds the addresses that are dialed to get a second session for a message.
const maxAlternates = 4

// A refused recipient was deferred or rejected in a way that another address may not repeat.
type refused struct {
	to  storage.OutgoingRecipient
	got client.Result
}

// tryAnother reports whether a failed recipient gets a second session at another address in the
// same attempt (RFC 5321 section 5.1).
func (s *sender) tryAnother(got client.Result) bool {
	switch {
	case got.Err == nil, errors.Is(got.Err, covey.Unknown), errors.Is(got.Err, errUnheard), s.stopping.Err() != nil:
		return false // the server may have the message, or this node must not continue
	case got.Reply.Code == 0:
		return errors.Is(got.Err, covey.Unavailable)
	}
	is, _ := s.cfg.Replies.Lookup(got.Reply)
	if s.final(got) {
		return is == replies.OtherFamily
	}
	return is != replies.SlowDown // providers block senders that try to get around a rate limit
}

// otherwise sends a message to the recipients that the first session refused, at another address.
func (r *route) otherwise(j job, data *letter, first []refused) (results []storage.AttemptResult) {
	s, from := r.s, familyOf(r.server.Addr.Addr())
	only := anyFamily
	if slices.ContainsFunc(first, func(one refused) bool { return s.final(one.got) }) {
		only = ipv4 + ipv6 - from // our address was rejected, and would be at any host
	}
	if err := r.connectAlternate(only); err != nil {
		for _, one := range first {
			if s.final(one.got) && !errors.Is(err, errNoOther) { // the other family may be back later
				results = append(results, s.result(j, one.to, storage.PutOff, reason(err)))
			} else {
				results = append(results, r.conclude(j, one))
			}
		}
		return results
	}
	to := make([]storage.OutgoingRecipient, len(first))
	for i, one := range first {
		to[i] = one.to
	}
	results, second := r.transactions(j, data, to, func(got client.Result) bool { return got.Err != nil })
	for _, one := range second {
		// What only this address objects to must not bounce a message that the first one deferred.
		was := first[slices.IndexFunc(first, func(f refused) bool { return f.to.Number == one.to.Number })]
		if s.final(one.got) && !s.final(was.got) && s.aboutThisPath(one.got) {
			one = was
		}
		results = append(results, r.conclude(j, one))
	}
	switch {
	case len(second) > 0:
		r.left = 0 // the next message starts at the preferred host again
	case from == ipv6 && familyOf(r.server.Addr.Addr()) == ipv4:
		s.mu.Lock()
		r.site.ipv4 = true
		s.mu.Unlock()
	}
	return results
}

// aboutThisPath reports whether a rejection concerns our address or this one server, not the
// recipient or the message.
func (s *sender) aboutThisPath(got client.Result) bool {
	is := s.cfg.Replies.Meaning(got.Reply)
	return errors.Is(got.Err, client.ErrNoUTF8) || is == replies.OtherFamily || is == replies.Blocked || rejectsClient(got.Reply)
}

// conclude records a reply that stands because no other address is left to try.
func (r *route) conclude(j job, one refused) storage.AttemptResult {
	if reply := one.got.Reply; reply.Code != 0 && r.s.cfg.Replies.Meaning(reply) == replies.SlowDown {
		r.s.leaveAlone(r.site, slowTime, failure{text: quote(reply)})
	}
	return r.s.judge(j, one.to, one.got)
}

// connectAlternate replaces the connection by one to another address of the site, preferring the
// other family. It returns errNoOther if there is none that this host has a route to.
func (r *route) connectAlternate(only family) error {
	list, err := r.servers(r.s.stopping, only)
	if err != nil {
		return err
	}
	err = errNoOther
	for _, to := range alternates(list, r.server) {
		r.close()
		one := r.dial(r.s.stopping, to)
		if one == nil {
			return nil
		}
		if !noRoute(one) && !spoke(err) {
			err = one
		}
		if _, slow := r.heedGreeting(one); slow || errors.Is(one, errNoSeat) {
			break
		}
	}
	return err
}

// alternates orders the servers to try after one has failed: the two families in turn, the other
// one first, so that a family without connectivity does not use up all attempts.
func alternates(list []client.Server, failed client.Server) (order []client.Server) {
	list = slices.DeleteFunc(list, func(to client.Server) bool { return to.Addr == failed.Addr })
	for last := failed; len(list) > 0 && len(order) < maxAlternates; {
		i := max(0, slices.IndexFunc(list, func(to client.Server) bool { return familyOf(to.Addr.Addr()) != familyOf(last.Addr.Addr()) }))
		last = list[i]
		order, list = append(order, last), slices.Delete(list, i, i+1)
	}
	return order
}

// noRoute reports whether this host cannot reach an address at all.
func noRoute(err error) bool {
	return errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.EHOSTUNREACH) ||
		errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT)
}
