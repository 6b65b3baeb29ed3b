package scenarios

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/smtp"
	"net/textproto"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// A place is a server that stores the firm's mail.
type place string

const (
	atOldServer place = "the old server"
	atCluster   place = "the cluster"
	atNewServer place = "the new server"
)

// A writer is a way in which mail reaches the firm.
type writer string

const (
	neighborDirectly writer = "direct" // another customer of the cluster
	neighborByList   writer = "list"   // the same customer, through a list in its own domain
	outsiderByMX     writer = "mx"     // another server
)

func hostingWriters() []writer { return []writer{neighborDirectly, neighborByList, outsiderByMX} }

// A hostingPhase specifies where mail must end up. It has two places for a sender only during a change.
type hostingPhase struct {
	name               string
	neighbor, outsider []place
}

// A hostingMessage has been transmitted up to its final dot.
type hostingMessage struct {
	phase        string
	mailboxes    []string
	places       []place
	acknowledged bool
}

// A hostingCopy is a message that was found on a server.
type hostingCopy struct {
	place         place
	mailbox, text string
}

// A hostingLoad writes numbered messages to the firm, and records where each must end up.
type hostingLoad struct {
	t        *testing.T
	resolver *net.Resolver

	pause sync.RWMutex // locked to stop the writers; guards phase
	phase hostingPhase

	mu       sync.Mutex
	sent     map[string]hostingMessage // by subject
	accepted map[writer]int            // since the last call of enter or await began
}

func newHostingLoad(t *testing.T, dnsServer string, first hostingPhase) *hostingLoad {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, dnsServer)
	}
	return &hostingLoad{
		t: t, resolver: &net.Resolver{PreferGo: true, Dial: dial}, phase: first,
		sent: make(map[string]hostingMessage), accepted: make(map[writer]int),
	}
}

func (l *hostingLoad) start() (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var writers sync.WaitGroup
	for _, w := range hostingWriters() {
		writers.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				if l.count(w) < maxPerStep {
					l.send(ctx, w, n)
				}
				<-time.After(30 * time.Millisecond)
			}
		})
	}
	return func() {
		cancel()
		writers.Wait()
	}
}

func (l *hostingLoad) count(w writer) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.accepted[w]
}

func (l *hostingLoad) resetCounts() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.accepted)
}

// paused runs f while no message is being sent.
func (l *hostingLoad) paused(f func()) {
	l.pause.Lock()
	defer l.pause.Unlock()
	f()
}

// enter starts a phase. The caller must have paused the writers.
func (l *hostingLoad) enter(p hostingPhase) {
	l.t.Logf("%s %s", time.Now().Format("15:04:05.000"), p.name)
	l.phase = p
	l.resetCounts()
}

// await waits until each writer has had more messages acknowledged.
func (l *hostingLoad) await() {
	l.resetCounts()
	waitFor(l.t, "mail from all writers", func() string {
		for _, w := range hostingWriters() {
			if n := l.count(w); n < minPerStep {
				return fmt.Sprintf("%d from %s", n, w)
			}
		}
		return ""
	})
}

// send makes one attempt, and never repeats a message, so that only a server can cause a duplicate.
// A rejection fails the test.
func (l *hostingLoad) send(ctx context.Context, w writer, n int) {
	l.pause.RLock()
	defer l.pause.RUnlock()
	to := []string{firmAnn, firmBob, firmInfo, firmAnn}[n%4]
	m := hostingMessage{phase: l.phase.name, mailboxes: []string{firmMailbox(to)}, places: l.phase.neighbor}
	from := neighborUser
	var c *smtp.Client
	var err error
	switch w {
	case outsiderByMX:
		from, m.places = officeCustomer, l.phase.outsider
		c, err = l.dialMX(ctx, n)
	case neighborByList:
		to, m.mailboxes = neighborList, []string{firmAnn, firmBob}
		fallthrough
	case neighborDirectly:
		c, err = dialSubmission(siteHost(n%3), from)
	}
	if err == nil {
		err = l.transact(c, from, to, fmt.Sprintf("%s-%d", w, n), m)
		c.Close()
	}
	var reply *textproto.Error
	if errors.As(err, &reply) && reply.Code >= 500 {
		l.t.Errorf("%s: %s-%d to %s was rejected: %v", m.phase, w, n, to, err)
	} else if err == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.accepted[w]++
	}
}

func (l *hostingLoad) transact(c *smtp.Client, from, to, subject string, m hostingMessage) error {
	if err := c.Mail(from); err != nil {
		return err
	}
	if err := c.Rcpt(to); err != nil {
		return err
	}
	data, err := c.Data()
	if err != nil {
		return err
	}
	fmt.Fprintf(data, "From: %s\r\nTo: %s\r\nDate: %s\r\n", from, to, time.Now().Format(time.RFC1123Z))
	fmt.Fprintf(data, "Subject: %s\r\nMessage-ID: <%[1]s@client.far.example>\r\n%s", subject, splitBody(subject))
	err = data.Close()
	m.acknowledged = err == nil
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent[subject] = m
	return err
}

// dialMX connects to one of the hosts that DNS has for the firm now.
func (l *hostingLoad) dialMX(ctx context.Context, n int) (*smtp.Client, error) {
	hosts, err := l.resolver.LookupMX(ctx, firmDomain+".")
	if err != nil {
		return nil, err
	}
	ips, err := l.resolver.LookupIP(ctx, "ip4", hosts[n%len(hosts)].Host)
	if err != nil {
		return nil, err
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(customerIP)}}
	conn, err := dialer.Dial("tcp", ips[0].String()+":25")
	if err != nil {
		return nil, err
	}
	return greetSMTP(conn, nil)
}

func dialSubmission(host, user string) (*smtp.Client, error) {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(officeIP)}}
	conn, err := tls.DialWithDialer(dialer, "tcp", host+":465", &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		return nil, err
	}
	return greetSMTP(conn, smtp.PlainAuth("", user, officePassword, "localhost"))
}

// greetSMTP starts a session, and logs in unless auth is nil. It closes conn if it fails.
func greetSMTP(conn net.Conn, auth smtp.Auth) (*smtp.Client, error) {
	c, err := smtp.NewClient(conn, "localhost")
	if err == nil {
		err = c.Hello("client.far.example")
	}
	if err == nil && auth != nil {
		err = c.Auth(auth)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return c, nil
}

// check compares all servers' copies with what was sent. The writers must have stopped.
func (l *hostingLoad) check(copies []hostingCopy) {
	type delivery struct{ subject, mailbox string }
	found := make(map[delivery][]place)
	for _, c := range copies {
		subject := subjectOf(c.text)
		m := l.sent[subject]
		switch {
		case !slices.Contains(m.mailboxes, c.mailbox) || !strings.HasSuffix(c.text, splitBody(subject)):
			l.t.Errorf("%s at %s has a message that was not sent there:\n%s", c.mailbox, c.place, c.text)
		case !slices.Contains(m.places, c.place):
			l.t.Errorf("%s: %s for %s is at %s, want %q", m.phase, subject, c.mailbox, c.place, m.places)
		}
		d := delivery{subject, c.mailbox}
		found[d] = append(found[d], c.place)
	}
	for subject, m := range l.sent {
		for _, mailbox := range m.mailboxes {
			switch places := found[delivery{subject, mailbox}]; {
			case len(places) == 0 && m.acknowledged:
				l.t.Errorf("%s: %s for %s is lost", m.phase, subject, mailbox)
			case len(places) > 1:
				l.t.Errorf("%s: %s for %s has copies at %q", m.phase, subject, mailbox, places)
			}
		}
	}
	l.t.Logf("%d messages, %d copies", len(l.sent), len(copies))
}

func subjectOf(text string) string {
	_, rest, _ := strings.Cut(text, "\r\nSubject: ")
	subject, _, _ := strings.Cut(rest, "\r\n")
	return subject
}

// firmMailbox returns the account that gets the mail for one of the firm's addresses.
func firmMailbox(address string) string {
	if address == firmInfo {
		return firmBob
	}
	return address
}
