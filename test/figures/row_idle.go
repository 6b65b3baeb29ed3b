package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/emersion/go-imap/v2/imapclient"

	"github.com/covey-mail/covey/internal/inflate"
	"github.com/covey-mail/covey/internal/thirdparty"
)

var idleRow = row{
	name: "idle",
	what: "resident memory per idle IMAP session (2,000 TLS sessions with a selected mailbox), without and with COMPRESS",
	run:  runIdle,
}

// The Go runtime collects garbage at least every two minutes, so memory usage counts as settled
// once it has not dropped for slightly longer than that.
const (
	idleMail        = 10 // messages in each mailbox
	settledAfter    = 130 * time.Second
	maxSettleWait   = 10 * time.Minute
	idleConcurrency = 32 // sessions opened concurrently
)

// An idleTest holds one session per account.
type idleTest struct {
	*lab
	node       *server
	sessions   []*imapclient.Client
	compressed []net.Conn // sessions with COMPRESS
}

// runIdle restarts the node after filling the mailboxes, so that memory cached during delivery does
// not hide the cost of the sessions.
func runIdle(ctx context.Context, l *lab) ([]figure, error) {
	accounts := thirdparty.Accounts("user", l.numConns(l.fullOrShort(2000, 100)))
	t := &idleTest{lab: l, sessions: make([]*imapclient.Client, len(accounts)), compressed: make([]net.Conn, len(accounts))}
	if err := t.fillAndRestart(ctx, accounts); err != nil {
		return nil, err
	}
	before, err := t.settle(ctx)
	if err != nil {
		return nil, err
	}
	defer t.closeAll()
	if err := t.forEach(func(i int) error { return t.open(i, accounts[i]) }); err != nil {
		return nil, err
	}
	selected, err := t.settle(ctx)
	if err != nil {
		return nil, err
	}
	if err := t.forEach(t.idle); err != nil {
		return nil, err
	}
	idling, err := t.settle(ctx)
	if err != nil {
		return nil, err
	}
	restarted, compressed, err := t.runCompressed(ctx, accounts)
	if err != nil {
		return nil, err
	}
	per := func(mib float64) float64 { return (mib - before) * 1024 / float64(len(accounts)) }
	return []figure{
		{Name: "per inactive session", Value: per(selected), Unit: "KiB", Goal: 40, Most: true, Note: fmt.Sprintf("%d sessions, TLS, each with a selected mailbox of %d messages", len(accounts), idleMail)},
		{Name: "per session in IDLE", Value: per(idling), Unit: "KiB", Goal: 40, Most: true, Note: "the same sessions"},
		{Name: "per session with COMPRESS", Value: per(compressed - restarted + before), Unit: "KiB", Goal: 56, Most: true, Note: "the same number of inactive sessions, after a restart"},
		{Name: "node without sessions", Value: before, Unit: "MiB"},
		{Name: "node with inactive sessions", Value: selected, Unit: "MiB"},
		{Name: "node with sessions in IDLE", Value: idling, Unit: "MiB"},
		{Name: "node with COMPRESS sessions", Value: compressed, Unit: "MiB"},
	}, nil
}

func (t *idleTest) fillAndRestart(ctx context.Context, accounts []thirdparty.Account, env ...string) error {
	s, err := t.covey(ctx, accounts, env...)
	if err != nil {
		return err
	}
	cfg := t.deliveryConfig(s, len(accounts))
	cfg.Conns, cfg.Count = 64, int64(len(accounts)*idleMail)
	if _, err := t.load(ctx, cfg); err != nil {
		return err
	}
	s.Stop()
	t.node, err = t.start(s.Dir, env...)
	return err
}

// settle waits until the node's memory usage has stopped dropping and returns the minimum in MiB.
func (t *idleTest) settle(ctx context.Context) (float64, error) {
	t.logf("waiting for the node's memory usage to settle")
	quiet := settledAfter
	if t.short {
		quiet = time.Second
	}
	tick := time.NewTicker(quiet / 130)
	defer tick.Stop()
	lowest, _, err := memoryOf(t.node.PID)
	if err != nil {
		return 0, err
	}
	began := time.Now()
	for since := began; time.Since(since) < quiet && time.Since(began) < maxSettleWait; {
		select {
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-tick.C:
		}
		now, _, err := memoryOf(t.node.PID)
		if err != nil {
			return 0, err
		}
		if now < 0.99*lowest {
			since = time.Now()
		}
		lowest = min(lowest, now)
	}
	return lowest, nil
}

// forEach calls do for every session, idleConcurrency at a time.
func (t *idleTest) forEach(do func(i int) error) error {
	var wg sync.WaitGroup
	errs := make([]error, idleConcurrency)
	for w := range idleConcurrency {
		wg.Go(func() {
			for i := w; i < len(t.sessions) && errs[w] == nil; i += idleConcurrency {
				errs[w] = do(i)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (t *idleTest) open(i int, a thirdparty.Account) error {
	c, err := imapclient.DialTLS(t.node.Addr["imaps"], &imapclient.Options{TLSConfig: &tls.Config{InsecureSkipVerify: true}})
	if err != nil {
		return err
	}
	t.sessions[i] = c
	password, _, _ := strings.Cut(a.Address, "@")
	if err := c.Login(a.Address, password).Wait(); err != nil {
		return fmt.Errorf("log in as %s: %w", a.Address, err)
	}
	box, err := c.Select("INBOX", nil).Wait()
	if err == nil && box.NumMessages < idleMail {
		err = fmt.Errorf("it has %d messages, not %d", box.NumMessages, idleMail)
	}
	if err != nil {
		return fmt.Errorf("select the mailbox of %s: %w", a.Address, err)
	}
	return nil
}

// idle starts IDLE on session i and leaves it running.
func (t *idleTest) idle(i int) error {
	_, err := t.sessions[i].Idle()
	return err
}

// runCompressed replaces the sessions with ones that use COMPRESS, because both sets together could
// exceed the connection limit. It returns the node's memory usage without and with them.
func (t *idleTest) runCompressed(ctx context.Context, accounts []thirdparty.Account) (before, with float64, err error) {
	t.closeAll()
	t.node.Stop()
	if t.node, err = t.start(t.node.Dir); err != nil {
		return 0, 0, err
	}
	if before, err = t.settle(ctx); err != nil {
		return 0, 0, err
	}
	if err := t.forEach(func(i int) error { return t.openCompressed(i, accounts[i]) }); err != nil {
		return 0, 0, err
	}
	with, err = t.settle(ctx)
	return before, with, err
}

// openCompressed is like open, but enables COMPRESS, which the client library does not support.
func (t *idleTest) openCompressed(i int, a thirdparty.Account) error {
	conn, err := tls.Dial("tcp", t.node.Addr["imaps"], &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		return err
	}
	t.compressed[i] = conn
	in := bufio.NewReader(conn)
	password, _, _ := strings.Cut(a.Address, "@")
	for _, command := range []string{"LOGIN " + a.Address + " " + password, "COMPRESS DEFLATE"} {
		if err := roundTrip(conn, in, []byte("a "+command+"\r\n")); err != nil {
			return fmt.Errorf("%s for %s: %w", command, a.Address, err)
		}
	}
	if err := roundTrip(conn, bufio.NewReader(inflate.NewReader(in)), stored("a SELECT INBOX\r\n")); err != nil {
		return fmt.Errorf("select the mailbox of %s: %w", a.Address, err)
	}
	return nil
}

// stored encodes s as an uncompressed DEFLATE block.
func stored(s string) []byte {
	b := binary.LittleEndian.AppendUint16([]byte{0}, uint16(len(s)))
	return append(binary.LittleEndian.AppendUint16(b, ^uint16(len(s))), s...)
}

// roundTrip sends a command with the tag "a" and reads up to the tagged response.
func roundTrip(conn net.Conn, in *bufio.Reader, command []byte) error {
	if _, err := conn.Write(command); err != nil {
		return err
	}
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return err
		}
		if reply, ok := strings.CutPrefix(line, "a "); ok && strings.HasPrefix(reply, "OK") {
			return nil
		} else if ok {
			return errors.New(strings.TrimSpace(reply))
		}
	}
}

func (t *idleTest) closeAll() {
	for _, c := range t.sessions {
		if c != nil {
			_ = c.Close() // the node is about to be stopped
		}
	}
	for _, c := range t.compressed {
		if c != nil {
			_ = c.Close()
		}
	}
}
