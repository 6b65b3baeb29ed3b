package scenarios

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/smtp"
	"net/textproto"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// The messages that each side sends from one call of await to the next. Without a maximum, the queues of
// a slow machine would grow without bound.
const (
	minPerStep = 5
	maxPerStep = 16
)

// A side is where a message is written.
type side string

const (
	fromOutside   side = "outside"
	fromOldServer side = "old"
	fromCovey     side = "covey"
)

// A splitMessage has been transmitted up to its final dot.
type splitMessage struct {
	mailboxes    []string
	acknowledged bool
}

// A splitLoad writes to the staff from all sides, and records what each mailbox must get.
type splitLoad struct {
	t     *testing.T
	moved atomic.Int64 // the people with a lower number use Covey
	pause sync.RWMutex // locked to stop the writers

	mu       sync.Mutex
	sent     map[string]splitMessage // by subject
	accepted map[side]int            // since the last call of await began
}

func (l *splitLoad) start() (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var writers sync.WaitGroup
	for _, from := range []side{fromOutside, fromOldServer, fromCovey} {
		writers.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				<-time.After(100 * time.Millisecond)
				if l.count(from) >= maxPerStep {
					continue
				}
				staff := rand.Perm(splitPeople)
				a, b := employee(staff[0]), employee(staff[1])
				choices := [][]string{{a}, {a, b}, {strings.Replace(a, "@", "+detail@", 1)}, {splitList}, {splitDesk}, {splitSales}, {splitManager}}
				l.pause.RLock()
				_ = l.send(from, fmt.Sprintf("%s-%d", from, n), choices[n%len(choices)]...) // deferrals are expected
				l.pause.RUnlock()
			}
		})
	}
	return func() {
		cancel()
		writers.Wait()
	}
}

func (l *splitLoad) count(from side) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.accepted[from]
}

// await waits until each side has had more messages acknowledged.
func (l *splitLoad) await() {
	l.mu.Lock()
	clear(l.accepted)
	l.mu.Unlock()
	waitFor(l.t, "mail from all sides", func() string {
		for _, from := range []side{fromOutside, fromOldServer, fromCovey} {
			if n := l.count(from); n < minPerStep {
				return fmt.Sprintf("%d from %s", n, from)
			}
		}
		return ""
	})
}

// send makes one attempt. A rejection fails the test.
func (l *splitLoad) send(from side, subject string, to ...string) error {
	err := l.transact(from, subject, to)
	var reply *textproto.Error
	if errors.As(err, &reply) && reply.Code >= 500 {
		l.t.Errorf("%s to %v was rejected: %v", subject, to, err)
	}
	return err
}

func (l *splitLoad) transact(from side, subject string, to []string) error {
	conn, sender, err := l.dial(from)
	if err != nil {
		return err
	}
	defer conn.Close()
	c, err := smtp.NewClient(conn, "localhost") // with this name, net/smtp logs in without TLS
	if err == nil {
		err = c.Hello("client.far.example")
	}
	if err == nil && from != fromOutside {
		err = c.Auth(smtp.PlainAuth("", sender, officePassword, "localhost"))
	}
	if err == nil {
		err = c.Mail(sender)
	}
	if err != nil {
		return err
	}
	for _, address := range to {
		if err := c.Rcpt(address); err != nil {
			return err
		}
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "From: %s\r\nTo: %s\r\nDate: %s\r\n", sender, strings.Join(to, ", "), time.Now().Format(time.RFC1123Z))
	fmt.Fprintf(w, "Subject: %s\r\nMessage-ID: <%[1]s@client.far.example>\r\n%s", subject, splitBody(subject))
	err = w.Close()
	l.record(from, subject, splitMessage{mailboxesOf(to), err == nil})
	_ = c.Quit() // the outcome is known
	return err
}

func (l *splitLoad) dial(from side) (conn net.Conn, sender string, err error) {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(officeIP)}}
	host := siteHost(rand.IntN(3))
	switch from {
	case fromOutside:
		sender = officeCustomer
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(customerIP)}
		conn, err = dialer.Dial("tcp", host+":25")
	case fromOldServer:
		sender = employee(splitPeople - 1) // moves last, and never changes the client's SMTP server
		conn, err = dialer.Dial("tcp", oldServerIP+":25")
	case fromCovey:
		sender = employee(rand.IntN(int(l.moved.Load())))
		conn, err = tls.DialWithDialer(dialer, "tcp", host+":465", &tls.Config{InsecureSkipVerify: true})
	}
	return conn, sender, err
}

func (l *splitLoad) record(from side, subject string, m splitMessage) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent[subject] = m
	if m.acknowledged {
		l.accepted[from]++
	}
}

func splitBody(subject string) string { return "\r\n.A dot, and the text of " + subject + ".\r\n" }

func mailboxesOf(recipients []string) (mailboxes []string) {
	for _, address := range recipients {
		switch address {
		case splitList:
			return splitStaff()
		case splitDesk, splitSales:
			mailboxes = append(mailboxes, splitAssistant())
		case splitManager:
			mailboxes = append(mailboxes, address, splitAssistant())
		default:
			mailboxes = append(mailboxes, strings.Replace(address, "+detail", "", 1))
		}
	}
	return mailboxes
}
