package logon

import (
	"net/netip"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/logon/history"
)

// A LoginOutcome is the result of one login attempt. Nodes exchange outcomes so that an attacker
// gains no guesses by spreading them over several nodes, and so that every node learns which IP
// addresses have logged in to an account before (its known addresses).
type LoginOutcome struct {
	From    netip.Prefix // an IPv4 address or IPv6 /64; invalid if the address is unknown
	User    string       // the rate limiter's key; at most MaxOutcomeUser bytes
	Success bool         // From is a known address of User, because a password was correct
}

// MaxOutcomeUser is the maximum length of LoginOutcome.User, in bytes. Longer names belong to no
// account and are truncated.
const MaxOutcomeUser = 4 * maxName // quoting can make a name longer

// MaxOutcomes is the maximum number of outcomes in one message.
const MaxOutcomes = 4096

const outcomesVersion = 1

// AppendOutcomes appends a message with at most MaxOutcomes outcomes to b. The format is:
//
//	1 byte   version, 1
//	varint   number of outcomes, each consisting of:
//	1 byte   1 if the attempt succeeded
//	string   address (netip.Addr: 0, 4 or 16 bytes)
//	string   user
func AppendOutcomes(b []byte, outcomes []LoginOutcome) []byte {
	b = wire.AppendUint(append(b, outcomesVersion), uint64(len(outcomes)))
	for _, n := range outcomes {
		var addr []byte
		if n.From.IsValid() {
			addr = n.From.Addr().AsSlice()
		}
		b = wire.AppendBytes(wire.AppendBool(b, n.Success), addr)
		b = wire.AppendBytes(b, n.User)
	}
	return b
}

// ParseOutcomes is the inverse of AppendOutcomes. It checks all limits.
func ParseOutcomes(b []byte) ([]LoginOutcome, error) {
	r := wire.NewReader(b)
	if r.Byte() != outcomesVersion {
		r.Fail("unknown version")
	}
	count := r.Count(3)
	if count > MaxOutcomes {
		r.Fail("too many outcomes")
	}
	var outcomes []LoginOutcome
	for range count {
		n := LoginOutcome{Success: r.Bool()}
		addr := r.Bytes()
		n.User = r.String()
		if r.Err() != nil {
			break
		}
		if len(addr) > 0 {
			a, ok := netip.AddrFromSlice(addr)
			if !ok {
				r.Fail("invalid address")
			}
			n.From = history.Place(a)
		}
		if len(n.User) > MaxOutcomeUser {
			r.Fail("user name too long")
		}
		outcomes = append(outcomes, n)
	}
	if err := r.End(); err != nil {
		return nil, covey.Errorf(covey.Invalid, "parse login outcomes: %w", err)
	}
	return outcomes, nil
}

// CountOutcomes counts login attempts reported by another node as if they had just been made on
// this node. It does not forward them.
func (s *Service) CountOutcomes(outcomes []LoginOutcome) {
	now := s.cfg.Now()
	for _, n := range outcomes {
		s.limiter.countRemote(pair{n.From, n.User}, n.Success, now)
	}
}

// share sends an outcome to the other nodes.
func (s *Service) share(p pair, success bool) {
	if s.cfg.Share != nil {
		s.cfg.Share(LoginOutcome{From: p.from, User: p.user, Success: success})
	}
}

// countRemote counts a login attempt made on another node.
func (l *rateLimiter) countRemote(p pair, success bool, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if success {
		w := loadOrCreate(l.known, p, l.knownWindow())
		w.sharedAt = now
		return
	}
	t := l.newAttempt(p)
	l.markHidden(t)
	l.count(t, 0, now)
	l.countDelay(p.from, now)
}
