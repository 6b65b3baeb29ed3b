package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/emersion/go-smtp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/world/mailclient"
	"github.com/covey-mail/covey/node/admin"
)

const (
	outsideDomain = "outside.example"
	outsideAddr   = clientIP + ":2525"
	// outsideClients write to others, each so often.
	outsideClients = 2
	outsideEvery   = 250 * time.Millisecond
	// mostCopies is how many copies of a message there may be: one more for each node that
	// died with it, or was parted from its shard, after its last dot.
	mostCopies = 4
)

// outside is all mail servers beyond the cluster, to which its nodes send by a smarthost.
type outside struct {
	server *smtp.Server

	mu     sync.Mutex // guards what follows
	next   int
	acked  map[string]time.Time // what a node took and is not known to have arrived, by recipient
	copies map[string]int       // of what arrived
	again  int                  // copies too many
}

// openOutside takes mail until close.
func openOutside() (*outside, error) {
	o := &outside{acked: make(map[string]time.Time), copies: make(map[string]int)}
	o.server = smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return &outsideSession{outside: o}, nil }))
	o.server.Domain = outsideDomain
	l, err := net.Listen("tcp", outsideAddr)
	if err != nil {
		return nil, err
	}
	go func() { _ = o.server.Serve(l) }() // until close
	return o, nil
}

func (o *outside) close() { _ = o.server.Close() }

// An outsideSession is a node that sends.
type outsideSession struct {
	*outside
	to []string
}

func (s *outsideSession) Reset()                               { s.to = nil }
func (s *outsideSession) Logout() error                        { return nil }
func (s *outsideSession) Mail(string, *smtp.MailOptions) error { return nil }

func (s *outsideSession) Rcpt(to string, _ *smtp.RcptOptions) error {
	s.to = append(s.to, to)
	return nil
}

func (s *outsideSession) Data(r io.Reader) error {
	if _, err := io.Copy(io.Discard, r); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, to := range s.to {
		if s.copies[to]++; s.copies[to] > 1 {
			s.again++
		}
	}
	return nil
}

// recipient returns an address that nobody wrote to yet.
func (o *outside) recipient() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.next++
	return fmt.Sprintf("r%d@%s", o.next, outsideDomain)
}

// writer writes to others, a message a connection.
func (l *load) writer(ctx context.Context, r *rand.Rand) {
	dead := make(map[*host]time.Time)
	for nap(ctx, outsideEvery/2+time.Duration(r.Int64N(int64(outsideEvery)))) {
		user, h := l.users[r.IntN(len(l.users))], l.host(r, dead)
		l.gate.RLock()
		if err := l.write(h, user); err != nil && mailclient.Code(err) == "" {
			dead[h] = time.Now()
		}
		l.gate.RUnlock()
	}
}

// write submits a message. Whatever goes wrong before the end of its data is no promise.
func (l *load) write(h *host, user string) error {
	c, err := connect(h, submissionsPort)
	if err != nil {
		return err
	}
	defer c.Close()
	to := l.outside.recipient()
	login := base64.StdEncoding.EncodeToString([]byte("\x00" + address(user) + "\x00" + user))
	if _, err := c.Ask("EHLO client.example.org", "AUTH PLAIN "+login, "MAIL FROM:<"+address(user)+">", "RCPT TO:<"+to+">", "DATA"); err != nil {
		return err
	}
	began := time.Now()
	if _, err := c.Ask("From: " + address(user) + "\r\nSubject: to " + to + "\r\n\r\nHello.\r\n."); err != nil {
		return err
	}
	l.outside.mu.Lock()
	l.outside.acked[to] = time.Now()
	l.outside.mu.Unlock()
	l.ledger.mu.Lock()
	defer l.ledger.mu.Unlock()
	l.ledger.sums.Sent++
	l.ledger.positiveLocked(user, h, began, "message to "+to)
	return nil
}

// checkOutside reports what was taken from a user and is neither outside nor on its way.
func (c *cluster) checkOutside(ctx context.Context) {
	o := c.load.outside
	var waits map[string]bool
	err := c.await(ctx, queueLimit, "list of mail that leaves", func() (err error) {
		waits, err = c.leaving()
		return err
	})
	if err != nil && ctx.Err() == nil {
		c.ledger.report(unrecovered, "%v", err)
	}
	if err != nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	arrived := 0
	for to, at := range o.acked {
		switch {
		case o.copies[to] > 0:
			arrived++
			delete(o.acked, to)
		case !waits[to]:
			c.ledger.report(lost, "the message to %s was acknowledged at %s, and is neither there nor on its way", to, at.Format(stamp))
			delete(o.acked, to)
		}
	}
	for to, n := range o.copies {
		if n > mostCopies {
			c.ledger.report(duplicated, "the message to %s came %d times", to, n)
			o.copies[to] = 1
		}
	}
	c.ledger.mu.Lock()
	defer c.ledger.mu.Unlock()
	c.ledger.sums.Arrived += arrived
	c.ledger.sums.Again += o.again
	o.again = 0
}

// leaving returns the recipients that mail waits for.
func (c *cluster) leaving() (map[string]bool, error) {
	waits := make(map[string]bool)
	for shard := range covey.ShardID(c.shards) {
		req := admin.OutgoingRequest{Shard: shard + 1}
		for more := true; more; more = req.After != 0 {
			page, err := call[admin.OutgoingPage](c.random(), admin.OutgoingMail, req)
			if err != nil {
				return nil, err
			}
			for _, m := range page.Messages {
				for _, r := range m.Recipients {
					waits[strings.ToLower(r.Address)] = true
				}
			}
			req.After = page.Next
		}
	}
	return waits, nil
}
