package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
)

// settleTimeout is how long to keep waiting for accepted mail after the last observed delivery. The
// wait is needed because a server with a queue accepts mail much faster than it delivers it.
const settleTimeout = time.Minute

// prepare fills the mailboxes to the steady state of the workload and returns the number of
// messages sent. It resumes an interrupted fill.
func (m *mix) prepare(ctx context.Context) (filled int64, err error) {
	if err := m.checkReachable(ctx); err != nil {
		return 0, err
	}
	action, phase := mailboxReader.messages, "count mail"
	if m.cfg.Empty {
		action, phase = mailboxReader.empty, "empty mailboxes"
	}
	counts, err := m.scan(ctx, phase, action)
	if err != nil {
		return 0, err
	}
	m.firstLogins = m.logins.seen[login].took.latency()
	if err := m.checkInbound(ctx); err != nil {
		return 0, fmt.Errorf("mail from other servers: %w", withHint(err))
	}
	if err := m.checkOutbound(ctx); err != nil {
		return 0, err
	}
	m.mailboxCounts = counts
	plan, missing := m.plan(), make([]int, m.cfg.Users)
	for i := range plan {
		if missing[i] = plan[i] - counts[i]; missing[i] < 0 { // a load has already run on these mailboxes
			return 0, m.checkSteady(counts)
		}
	}
	if err := m.fill(ctx, missing); err != nil {
		return 0, err
	}
	m.mailboxCounts = plan
	return sum(missing), m.waitFilled(ctx, plan)
}

// checkInbound checks that each inbound SMTP address accepts a recipient. If the mailboxes are
// already filled, nothing else would test this before the load.
func (m *mix) checkInbound(ctx context.Context) error {
	for worker := range m.incoming.addrs() {
		s := &smtpSession{cfg: m.incoming, users: m.names, to: newTarget(m.incoming, worker)}
		err := s.open(ctx, 0)
		if err == nil {
			_, err = s.command("MAIL", "MAIL FROM:<", s.from, ">\r\n")
		}
		if err == nil {
			_, err = s.command("RCPT", "RCPT TO:<", m.names.address(0), ">\r\n")
		}
		if err == nil {
			_, err = s.command("QUIT", "QUIT\r\n")
		}
		s.close()
		if err != nil {
			return err
		}
	}
	return nil
}

// checkOutbound sends a message to a remote recipient via each submission address and waits for it
// to reach the sink. This finds a relay problem in seconds instead of after hours of load.
func (m *mix) checkOutbound(ctx context.Context) error {
	m.remote.begin()
	for worker := range m.outgoing.addrs() {
		if err := m.sendOutbound(ctx, worker); err != nil {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return fmt.Errorf("mail from users: %w", withHint(err))
		}
	}
	for begin := time.Now(); ; {
		accepted, arrived := m.remote.counts()
		if arrived == accepted {
			if m.cfg.Sign != nil && !m.remote.signed.Load() {
				return covey.Errorf(covey.Invalid, "the server does not sign outbound mail with DKIM")
			}
			return nil
		}
		if time.Since(begin) > m.settleTimeout {
			return covey.Errorf(covey.Unavailable, "the server accepted mail for %s but did not deliver it to --sink within %v: "+
				"configure the sink as its smarthost; if it already is, the server may be backing off because the sink was down, or holding the mail because of a sending limit", m.cfg.Remote, m.settleTimeout)
		}
		if !ctxtime.Sleep(ctx, pollInterval) {
			return context.Cause(ctx)
		}
	}
}

// sendOutbound sends a message from a user to a remote recipient.
func (m *mix) sendOutbound(ctx context.Context, worker int) error {
	v := &mixSession{period: &period{mix: m, loadCtx: ctx}, stream: fromRemote} // no modem speed limit
	number := m.number.Add(1)
	s := &smtpSession{cfg: m.outgoing, users: m.names, to: newTarget(m.outgoing, worker), compose: newComposer(m.outgoing, m.text, m.id, int(number))}
	defer s.close()
	s.cfg.From = m.names.address(0)
	s.compose.size = 1000
	if err := v.open(ctx, s, 0); err != nil {
		return s.quitAfter(err)
	}
	to := []string{m.remote.address()}
	if err := v.message(ctx, s, to, number); err != nil {
		return s.quitAfter(err)
	}
	m.remote.markAccepted(to)
	_, err := s.command("QUIT", "QUIT\r\n")
	return err
}

// withHint appends advice to err, if any is known.
func withHint(err error) error {
	text := err.Error()
	if f, ok := errors.AsType[*failure](err); ok {
		text = f.class() // do not mistake digits in a user name or address for a reply code
	}
	if h := hint(text); h != "" {
		return fmt.Errorf("%w: %s", err, h)
	}
	return err
}

// waitFilled waits until the mailboxes hold the planned numbers of messages.
func (m *mix) waitFilled(ctx context.Context, plan []int) error {
	arrived := int64(-1)
	for begin := time.Now(); ; {
		counts, err := m.scan(ctx, "count mail", mailboxReader.messages)
		if err != nil {
			return err
		}
		if now := sum(counts); now > arrived {
			arrived, begin = now, time.Now()
		}
		wrong := 0
		for i := range plan {
			if counts[i] != plan[i] {
				wrong++
			}
		}
		if wrong == 0 {
			return nil
		}
		if time.Since(begin) > m.settleTimeout {
			return covey.Errorf(covey.Unavailable, "%d mailboxes have the wrong number of messages, and no mail has arrived for %v", wrong, m.settleTimeout)
		}
		ctxtime.Sleep(ctx, pollInterval)
	}
}

func sum(list []int) (n int64) {
	for _, v := range list {
		n += int64(v)
	}
	return n
}

// checkSteady returns an error unless the message counts match the steady state of the workload.
func (m *mix) checkSteady(counts []int) error {
	want, users := m.profile.steadyCounts, float64(len(counts))
	mean := float64(sum(counts)) / users
	// Allow four standard errors, plus a margin because a load can end at any moment.
	if allowed := 4*want.deviation()/math.Sqrt(users) + 0.2*want.mean(); math.Abs(mean-want.mean()) > allowed {
		return covey.Errorf(covey.Invalid, "the mailboxes hold %.2f messages on average, but this workload needs %.2f: use --empty to delete all their mail and refill them", mean, want.mean())
	}
	if len(want) == 1 { // IMAP profiles: new mail accumulates until the user's next session
		return nil
	}
	if n, got, expected := want.maxGap(counts); math.Abs(got-expected) > 2/math.Sqrt(users)+0.15 {
		return covey.Errorf(covey.Invalid, "%.0f %% of the mailboxes hold at most %d messages, but this workload needs %.0f %%: use --empty to delete all their mail and refill them", 100*got, n, 100*expected)
	}
	return nil
}

// prepareConns is the number of concurrent sessions used to fill and count mailboxes.
const prepareConns = 16

// forEachUser processes all users concurrently and stops at the first error. Each worker calls the
// work function once, to get one function that processes a user and another that cleans up.
func (m *mix) forEachUser(ctx context.Context, phase string, work func(ctx context.Context, worker int) (do func(user int) error, end func())) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next, done atomic.Int64
	var workers sync.WaitGroup
	progress := startProgressReporter(m.reading, fmt.Sprintf("%s of %d users", phase, m.cfg.Users), func() (int64, int64) { return done.Load(), 0 })
	for i := range prepareConns {
		workers.Go(func() {
			do, end := work(ctx, i)
			defer end()
			for ctx.Err() == nil {
				user := int(next.Add(1)) - 1
				if user >= m.cfg.Users {
					return
				}
				if err := do(user); err != nil {
					cancel(withHint(fmt.Errorf("%s, %s: %w", phase, m.names.address(user), err)))
					return
				}
				done.Add(1)
			}
		})
	}
	workers.Wait()
	progress.stop()
	return context.Cause(ctx)
}

// A mailboxReader counts or deletes the messages in a mailbox.
type mailboxReader interface {
	reader
	connect(ctx context.Context) error
	authenticate(user int) error
	// messages returns the number of messages and logs out.
	messages() (int, error)
	// empty deletes all messages, logs out and returns 0.
	empty() (int, error)
}

func (m *mix) reader(to *target) mailboxReader {
	if m.profile.protocol == IMAP {
		return &imapSession{cfg: m.reading, users: m.names, to: to}
	}
	return &pop3Session{cfg: m.reading, users: m.names, to: to}
}

func (s *pop3Session) messages() (int, error) {
	n, err := s.stat()
	if err == nil {
		_, err = s.command("QUIT", "QUIT\r\n")
	}
	return n, err
}

func (s *imapSession) messages() (int, error) {
	if err := s.selectInbox(); err != nil {
		return 0, err
	}
	return s.count, s.command("LOGOUT", "LOGOUT", nil)
}

func (s *pop3Session) empty() (left int, err error) {
	n, err := s.stat()
	for i := 1; i <= n && err == nil; i++ {
		s.c.setTimeout(s.cfg.Timeout)
		_, err = s.command("DELE", "DELE ", strconv.Itoa(i), "\r\n")
	}
	if err == nil {
		_, err = s.command("QUIT", "QUIT\r\n")
	}
	return 0, err
}

func (s *imapSession) empty() (left int, err error) {
	if err := s.selectInbox(); err != nil {
		return 0, err
	}
	if s.count > 0 {
		for _, text := range []string{`STORE 1:* +FLAGS.SILENT (\Deleted)`, "EXPUNGE"} {
			step, _, _ := strings.Cut(text, " ")
			s.c.setTimeout(s.cfg.Timeout)
			if err := s.command(step, text, nil); err != nil {
				return 0, err
			}
		}
	}
	return 0, s.command("LOGOUT", "LOGOUT", nil)
}

// scan logs in to each mailbox, runs the given mailboxReader method, and returns the message
// counts. Once the first load step has started, scan skips nodes that do not respond.
func (m *mix) scan(ctx context.Context, phase string, end func(mailboxReader) (int, error)) ([]int, error) {
	counts := make([]int, m.cfg.Users)
	err := m.forEachUser(ctx, phase, func(ctx context.Context, worker int) (func(int) error, func()) {
		to := newTarget(m.reading, worker)
		s := m.reader(to)
		once := func(user int) (err error) {
			defer s.close()
			if err = s.connect(ctx); err != nil {
				return err
			}
			began := time.Now()
			if err = s.authenticate(user); err != nil {
				return err
			}
			m.logins.observe(login, time.Since(began), 0, nil)
			counts[user], err = end(s)
			return err
		}
		return func(user int) error {
			const maxAttempts = 20
			err := once(user)
			for range maxAttempts {
				if !temporary(err) || !ctxtime.Sleep(ctx, pollInterval) {
					break
				}
				err = once(user)
			}
			for m.started && connLost(err) && ctx.Err() == nil && len(to.addrs) > 1 {
				to.dropLast()
				err = once(user)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", to.last(), err)
			}
			return nil
		}, s.close
	})
	return counts, err
}

// last returns the address of the most recent connection.
func (t *target) last() string { return t.addrs[(t.next+len(t.addrs)-1)%len(t.addrs)] }

// dropLast removes the address of the most recent connection from the rotation.
func (t *target) dropLast() {
	t.next = (t.next + len(t.addrs) - 1) % len(t.addrs)
	t.addrs = slices.Delete(t.addrs, t.next, t.next+1)
	t.next %= len(t.addrs)
}

// temporary reports whether err is a temporary failure, such as for a mailbox that is moving to
// another node (RFC 3206, RFC 5530).
func temporary(err error) bool {
	f, ok := errors.AsType[*failure](err)
	return ok && (strings.Contains(f.reply, "[SYS/TEMP]") || strings.Contains(f.reply, "[UNAVAILABLE]"))
}

// fill sends plan[user] messages to each user.
func (m *mix) fill(ctx context.Context, plan []int) error {
	return m.forEachUser(ctx, "fill mailboxes", func(ctx context.Context, worker int) (func(int) error, func()) {
		s := &smtpSession{
			cfg: m.incoming, users: m.names, to: newTarget(m.incoming, worker), compose: newComposer(m.incoming, m.text, m.id, -1-worker),
		}
		r := rand.New(rand.NewPCG(m.cfg.Seed, uint64(worker)+5))
		return func(user int) error {
			for range plan[user] {
				s.compose.size = m.profile.sizes.draw(r)
				if err := s.do(ctx, &operation{n: m.number.Add(1), user: user}); err != nil {
					return err
				}
			}
			return nil
		}, s.close
	})
}

// plan returns the number of messages that each mailbox should hold at the start of a load.
func (m *mix) plan() []int {
	r := rand.New(rand.NewPCG(m.cfg.Seed, 4))
	plan := make([]int, m.cfg.Users)
	for i := range plan {
		plan[i] = m.profile.steadyCounts.draw(r)
	}
	return plan
}

// resetMailboxes returns the mailboxes to the steady state. An overload leaves them too full, which
// would distort the next, smaller load.
func (m *mix) resetMailboxes(ctx context.Context) error {
	const refills = 3 // late deliveries may reach mailboxes that were just refilled
	for n := 0; ; n++ {
		err := m.checkSteady(m.mailboxCounts)
		if err == nil || n == refills {
			return err
		}
		plan := m.plan()
		if _, err = m.scan(ctx, "empty mailboxes", mailboxReader.empty); err == nil {
			err = m.fill(ctx, plan)
		}
		if err == nil {
			m.mailboxCounts, err = m.waitQuiet(ctx, plan)
		}
		if err != nil {
			return err
		}
	}
}

// waitQuiet waits until the server stops delivering mail and returns the message count of each
// mailbox. If a mailbox has fewer than want[user] messages, it waits up to settleTimeout longer.
func (m *mix) waitQuiet(ctx context.Context, want []int) ([]int, error) {
	before := int64(-1)
	for since := time.Now(); ; {
		counts, err := m.scan(ctx, "wait for pending deliveries", mailboxReader.messages)
		switch now := sum(counts) + m.remote.total(); {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case err == nil && now == before && (missing(want, counts) == 0 || time.Since(since) > m.settleTimeout):
			return counts, nil
		case err == nil && now == before:
		case err == nil:
			before, since = now, time.Now()
		case time.Since(since) > m.settleTimeout: // aborted sessions keep mailboxes locked for a while
			return nil, err
		}
		if !ctxtime.Sleep(ctx, m.settleTimeout/100) {
			return nil, context.Cause(ctx)
		}
	}
}
