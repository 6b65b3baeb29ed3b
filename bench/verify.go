package bench

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
)

// Verified is the result of comparing the messages sent with those found in the mailboxes.
type Verified struct {
	Acknowledged int64  `json:"acknowledged"`        // accepted by the server
	Found        int64  `json:"found"`               // messages from this run found in the right mailbox
	Lost         int64  `json:"lost"`                // acknowledged but not found
	Doubled      int64  `json:"doubled"`             // found more than once
	Misplaced    int64  `json:"misplaced"`           // found in the wrong mailbox
	Refused      int64  `json:"refused"`             // rejected but delivered anyway
	Unconfirmed  int64  `json:"unconfirmed"`         // delivered although no reply was received, which is allowed
	Unread       int64  `json:"unread_mailboxes"`    // mailboxes that could not be read
	Why          string `json:"why_unread,omitzero"` // the error for one of those mailboxes
}

// Err returns an error if verification failed or was incomplete.
func (v *Verified) Err() error {
	switch {
	case v.Unread > 0:
		return fmt.Errorf("%d mailboxes could not be read (%s): their messages were not verified; check the address given with --verify, --user-pattern and --password", v.Unread, v.Why)
	case v.Lost > 0 || v.Doubled > 0 || v.Misplaced > 0 || v.Refused > 0:
		return covey.Errorf(covey.Corrupt, "of %d acknowledged messages, %d were lost, %d duplicated and %d misplaced; %d rejected messages were delivered",
			v.Acknowledged, v.Lost, v.Doubled, v.Misplaced, v.Refused)
	}
	return nil
}

// A source is the server from which messages are read back.
type source struct {
	protocol Protocol
	security Security
	addr     string
}

// parseVerifyURL parses a URL such as pop3://host:port.
func parseVerifyURL(url string) (source, error) {
	name, addr, ok := strings.Cut(url, "://")
	s := source{Protocol(name), None, strings.TrimSuffix(addr, "/")}
	if plain, tls := strings.CutSuffix(name, "s"); tls {
		s.protocol, s.security = Protocol(plain), Implicit
	}
	if ok && addr != "" && (s.protocol == POP3 || s.protocol == IMAP) {
		return s, nil
	}
	return source{}, covey.Errorf(covey.Invalid, "--verify must be pop3, pop3s, imap or imaps://host:port, not %q", url)
}

// A reader finds the messages of a run in one user's mailbox.
type reader interface {
	// search calls the found callback with the number of each message that has the run ID.
	search(ctx context.Context, user int, run string, found func(n int64)) error
	close()
}

// verifyConns is the number of mailboxes read concurrently.
const verifyConns = 16

// pollInterval is the pause between checks for missing messages.
const pollInterval = 250 * time.Millisecond

// verify reads the mailboxes repeatedly until no message is missing or cfg.Wait has elapsed.
func verify(ctx context.Context, cfg Config, run string, sent *ledger) *Verified {
	begin := time.Now()
	for {
		v := count(ctx, cfg, run, sent)
		if v.Err() == nil || v.Doubled > 0 || time.Since(begin)+pollInterval > cfg.Wait {
			return v
		}
		if !ctxtime.Sleep(ctx, pollInterval) {
			return v
		}
	}
}

// count reads the mailboxes once and compares them with the messages sent.
func count(ctx context.Context, cfg Config, run string, sent *ledger) *Verified {
	list := sent.recipients()
	next := make(chan int)
	c := &verifyPass{sent: sent}
	var workers sync.WaitGroup
	for i := range min(verifyConns, len(list)) {
		workers.Go(func() {
			r := newReader(cfg, i)
			for user := range next {
				c.scanMailbox(user, func(found func(n int64)) error { return r.search(ctx, user, run, found) })
			}
			r.close()
		})
	}
	progress := startProgressReporter(cfg, "verify", c.counts)
	for _, user := range list {
		next <- user
	}
	close(next)
	workers.Wait()
	progress.stop()
	v := sent.compare(&c.tally)
	v.Unread, v.Why = c.unread, c.lastErr
	return v
}

// A verifyPass holds the state that the workers share during one pass over the mailboxes.
type verifyPass struct {
	mu      sync.Mutex // guards the following fields; the ledger itself is read-only
	sent    *ledger
	tally   tally
	read    int64
	unread  int64
	lastErr string
}

// scanMailbox searches one mailbox and counts its messages. If the search fails, the mailbox counts
// as unread, so that its messages are not mistaken for lost ones.
func (c *verifyPass) scanMailbox(user int, search func(found func(n int64)) error) {
	err := search(func(n int64) {
		c.mu.Lock()
		c.tally.add(c.sent, n, user)
		c.mu.Unlock()
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.unread++
		c.lastErr = err.Error()
		return
	}
	c.read++
}

func (c *verifyPass) counts() (done, failed int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.read, c.unread
}

func newReader(cfg Config, worker int) reader {
	from, _ := parseVerifyURL(cfg.Verify) // checked by validate
	cfg.Protocol, cfg.Addr, cfg.TLS = from.protocol, from.addr, from.security
	if cfg.Protocol == POP3 {
		return &pop3Session{cfg: cfg, users: newNames(cfg), to: newTarget(cfg, worker)}
	}
	return &imapSession{cfg: cfg, users: newNames(cfg), to: newTarget(cfg, worker)}
}

func (s *pop3Session) search(ctx context.Context, user int, run string, found func(n int64)) error {
	defer s.close()
	if err := s.login(ctx, user); err != nil {
		return err
	}
	count, err := s.stat()
	if err != nil {
		return err
	}
	var header []byte
	for i := 1; i <= count; i++ {
		s.c.setTimeout(s.cfg.Timeout)
		header = header[:0]
		if err := s.top(i, &header); err != nil {
			return err
		}
		if n, ok := findToken(string(header), run); ok {
			found(n)
		}
	}
	_, err = s.command("QUIT", "QUIT\r\n")
	return err
}

func (s *imapSession) search(ctx context.Context, user int, run string, found func(n int64)) error {
	defer s.close()
	if err := s.login(ctx, user); err != nil {
		return err
	}
	if err := s.selectInbox(); err != nil {
		return err
	}
	if s.count > 0 {
		s.r.keep = true
		err := s.command("FETCH subjects", "FETCH 1:* BODY.PEEK[HEADER.FIELDS (SUBJECT)]", func() {
			s.c.setTimeout(s.cfg.Timeout)
			if n, ok := findToken(string(s.r.text), run); ok {
				found(n)
			}
		})
		if err != nil {
			return err
		}
	}
	return s.command("LOGOUT", "LOGOUT", nil)
}

// A ledger records the outcome of each message of a run, indexed by message number. It uses five
// bytes per message and is not safe for concurrent use.
type ledger struct {
	users    int
	outcomes []outcome
	user     []uint32
	count    int64 // number of acknowledged messages
}

func newLedger(users int) *ledger { return &ledger{users: users} }

func (l *ledger) mark(op *operation) {
	if grow := int(op.n) + 1 - len(l.outcomes); grow > 0 {
		l.outcomes = append(l.outcomes, make([]outcome, grow)...)
		l.user = append(l.user, make([]uint32, grow)...)
	}
	l.outcomes[op.n], l.user[op.n] = op.outcome, uint32(op.user)
	if op.outcome == outcomeAccepted {
		l.count++
	}
}

// recipients returns the users to whom at least one message was sent.
func (l *ledger) recipients() []int {
	sent := make([]bool, l.users)
	for n, f := range l.outcomes {
		if f != outcomeUnsent {
			sent[l.user[n]] = true
		}
	}
	var list []int
	for i, ok := range sent {
		if ok {
			list = append(list, i)
		}
	}
	return list
}

// A tally counts the messages found during verification.
type tally struct {
	found     []uint8 // copies found, by message number; saturates at 255
	misplaced int64   // messages in the wrong mailbox, or never sent
}

func (t *tally) add(l *ledger, n int64, user int) {
	if n >= int64(len(l.outcomes)) || l.user[n] != uint32(user) {
		t.misplaced++
		return
	}
	if len(t.found) < len(l.outcomes) {
		t.found = append(t.found, make([]uint8, len(l.outcomes)-len(t.found))...)
	}
	t.found[n] = min(t.found[n], 254) + 1
}

// compare compares the messages found with those sent.
func (l *ledger) compare(t *tally) *Verified {
	v := &Verified{Acknowledged: l.count, Misplaced: t.misplaced}
	for n, f := range l.outcomes {
		var times uint8
		if n < len(t.found) {
			times = t.found[n]
		}
		if times > 0 {
			v.Found++
		}
		switch {
		case times > 1:
			v.Doubled++
		case times == 0 && f == outcomeAccepted:
			v.Lost++
		case times == 1 && f == outcomeUnknown:
			v.Unconfirmed++
		case times == 1 && f == outcomeRejected:
			v.Refused++
		}
	}
	return v
}
