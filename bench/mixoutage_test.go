package bench

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey/internal/testenv/servertest"
)

func TestReconnecting(t *testing.T) {
	reset := connFailure("RETR", io.EOF)
	for name, tt := range map[string]struct {
		killed            bool
		err               error
		lasts             time.Duration // how long attempts fail
		interrupted, back int64
	}{
		"no kill":           {false, reset, time.Second, 0, 0},
		"back in time":      {true, reset, 50 * time.Second, 1, 1},
		"deferred":          {true, rejected(endOfData, "451 later"), time.Second, 1, 1},
		"too late":          {true, reset, 70 * time.Second, 1, 0},
		"bounced":           {true, rejected("RCPT", "550 no"), time.Second, 1, 0},
		"timeout":           {true, connFailure("RETR", os.ErrDeadlineExceeded), time.Second, 1, 0},
		"generator's limit": {true, errAllOpen, time.Second, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			v := &mixSession{period: new(period), rng: rand.New(rand.NewPCG(1, 1))}
			if tt.killed {
				v.outage.start()
			}
			began := time.Now()
			err := v.reconnecting(t.Context(), func() error {
				if time.Since(began) < tt.lasts {
					return tt.err
				}
				v.down.end()
				<-time.After(7 * time.Minute) // a transfer over a modem is not downtime
				return nil
			})
			got := &v.outage.downtime
			if got.n != tt.interrupted || got.within != tt.back || (err == nil) != (tt.back == 1) {
				t.Errorf("%s: got %d interrupted, %d back, %v; want %d, %d", name, got.n, got.within, err, tt.interrupted, tt.back)
			}
			if tt.back == 1 && v.down.total < tt.lasts {
				t.Errorf("%s: got a downtime of %v, want at least %v", name, v.down.total, tt.lasts)
			}
		})
	}
}

func TestOutageVerdict(t *testing.T) {
	for name, tt := range map[string]struct {
		lost, missing    int64
		downtime         time.Duration
		unsent, capacity bool
		probe            error
		pass             bool
	}{
		"late replies only":        {pass: true},
		"late replies in a search": {capacity: true},
		"local mail lost":          {lost: 1, missing: 1},
		"outbound mail lost":       {unsent: true, missing: 1},
		"probe finds nothing":      {probe: rejected("delivery", "message not found")},
		"mail not counted":         {lost: uncounted, missing: uncounted},
		"client back too late":     {downtime: 61 * time.Second},
	} {
		cfg := shortMix(t, "127.0.0.1:1", "127.0.0.1:1")
		cfg.Capacity = tt.capacity
		p := &period{mix: readyMix(t, cfg), rec: newMixRecorder(time.Now(), 0)}
		p.rec.session(true, 0, nil)
		p.rec.observe(login, 9*time.Second, 0, nil)
		p.rec.observe(delivery, 0, 0, tt.probe)
		p.mail.recipients.Store(1000)
		to := []string{p.remote.address()}
		p.remote.end()
		p.remote.markAccepted(to)
		if !tt.unsent {
			p.remote.markReceived(to)
		}
		p.outage.start()
		p.outage.add(io.EOF, nil, tt.downtime)
		l := p.result(tt.lost)
		if rowOf(t, l, loginRow).Pass {
			t.Error("a login of 9 s passes")
		}
		p.judgeOutage(l, tt.lost)
		if l.Pass != tt.pass || l.Outage.Missing != tt.missing {
			t.Errorf("%s: got pass %t, %+v; want %t, %d missing", name, l.Pass, l.Outage, tt.pass, tt.missing)
		}
	}
}

func TestMixKillsANodeInEveryLoad(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	server, smtp, pop3 := serveMail(t, "")
	var dead atomic.Bool
	mortal := func(talk func(*sinkConn)) string {
		return serveTalk(t, func(c *sinkConn) {
			if !dead.Load() {
				talk(c)
			}
		})
	}
	cfg := shortMix(t, mortal(server.smtp)+","+smtp, mortal(server.pop3)+","+pop3)
	server.handOn(cfg)
	cfg.Loads = []float64{1, 1}
	var events string
	cfg.Kill = func() func(context.Context) error {
		dead.Store(true)
		events += "kill "
		return func(context.Context) error {
			dead.Store(false)
			events += "revive "
			return nil
		}
	}
	res, err := Mix(t.Context(), cfg)
	if err != nil || events != "kill revive kill " {
		t.Fatalf("got %q, %v", events, err)
	}
	var interrupted int64
	for _, l := range res.Loads {
		interrupted += l.Outage.Interrupted
		if l.Outage.NotBack != 0 || l.Outage.Missing != 0 || len(l.FailedAt) != 0 {
			t.Errorf("got %+v, failures %+v", l.Outage, l.Failures)
		}
	}
	if interrupted == 0 {
		t.Error("no session was interrupted")
	}
	for _, write := range []func(io.Writer) error{res.WriteTable, res.WriteHTML} {
		var out bytes.Buffer
		err := write(&out)
		for _, want := range []string{"acknowledged messages missing: 0", "settings: unknown", "hides password cache misses"} {
			if err != nil || !strings.Contains(out.String(), want) {
				t.Errorf("got %v, want %q in\n%s", err, want, &out)
			}
		}
	}
}

// sessionAfterKill returns a session with the server at addr, in a load whose node was just killed.
func sessionAfterKill(t *testing.T, addr string) *mixSession {
	cfg := MixConfig{Users: 100, Remote: "far.invalid", Kill: func() func(context.Context) error { return nil }}
	reading, err := cfg.service(IMAP, addr)
	if err != nil {
		t.Fatal(err)
	}
	m := &mix{cfg: cfg, profile: &sm01, reading: reading, names: newNames(reading), remote: new(remoteSink)}
	p := &period{mix: m, runCtx: t.Context(), loadCtx: t.Context(), rec: newMixRecorder(time.Now(), 0)}
	p.mail.growth = make([]atomic.Int64, cfg.Users)
	p.outage.start()
	return &mixSession{period: p, stream: fromRemote, planned: time.Now(), rng: rand.New(rand.NewPCG(1, 1))}
}

func TestKillExcusesErrorsForAMinute(t *testing.T) {
	for start, excused := range map[time.Duration]bool{59 * time.Second: true, 61 * time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			v := sessionAfterKill(t, "127.0.0.1:1")
			v.inWindow = true
			began := <-time.After(start)
			v.planned = began
			err := v.reconnecting(t.Context(), func() (err error) {
				if time.Since(began) < 10*time.Second {
					err = connFailure("login", io.EOF)
				}
				v.observe(t.Context(), login, time.Now(), 0, err)
				return err
			})
			got := &v.rec.seen[login]
			if (err == nil) != excused || got.n != 1 || got.within != 0 {
				t.Errorf("after %v: got %v, %d of %d logins in time; want excused %t, 0 of 1", start, err, got.within, got.n, excused)
			}
		})
	}
}

func TestStallIsTimeWithoutService(t *testing.T) {
	for idling, want := range map[bool]float64{false: 9, true: 0} {
		synctest.Test(t, func(t *testing.T) {
			v := sessionAfterKill(t, "127.0.0.1:1")
			v.idling = idling
			client, server := net.Pipe()
			c := &conn{net: client}
			v.attach(c, time.Minute)
			time.AfterFunc(9*time.Second, func() { _, _ = io.WriteString(server, "+OK\r\n") })
			_, err := readLine(c.r)
			var l MixLoad
			v.judgeOutage(&l, 0)
			if err != nil || l.Outage.Longest != want {
				t.Errorf("idling %t: got %v s, %v; want %v s", idling, l.Outage.Longest, err, want)
			}
		})
	}
}

func TestKillTracksUnmeasuredOutboundMail(t *testing.T) {
	v := sessionAfterKill(t, "127.0.0.1:1")
	v.stream = fromUsers
	var sent int64
	for sent < 130 {
		_, remote := v.recipients()
		v.remote.markAccepted(remote)
		sent += int64(len(remote))
	}
	l := v.result(0)
	v.judgeOutage(l, 0)
	if measured := rowOf(t, l, remoteRow).Count; l.Outage.Missing != sent || measured != 0 {
		t.Errorf("got %d missing, %d measured; want %d, 0", l.Outage.Missing, measured, sent)
	}
}

// serveIMAP serves an empty mailbox. A command gets OK unless answer returns false, in
// which case the connection is closed.
func serveIMAP(t *testing.T, answer func(command string) bool) string {
	return serveTalk(t, func(c *sinkConn) {
		c.reply("* OK ready\r\n")
		for {
			tag, ok := c.next()
			command := strings.TrimPrefix(string(c.line), tag+" ")
			if !ok || !answer(command) {
				return
			}
			switch command {
			case "CAPABILITY":
				c.reply("* CAPABILITY IDLE\r\n")
			case "IDLE":
				c.reply("+ idling\r\n")
				if done, _ := c.next(); !answer(done) {
					return
				}
			}
			c.reply(tag + " OK done\r\n")
		}
	})
}

func TestIdleSessionMustRespondAfterKill(t *testing.T) {
	t.Parallel()
	for broken, want := range map[string]int64{"nothing": 0, "DONE": 1, "NOOP": 1} {
		t.Run(broken, func(t *testing.T) {
			t.Parallel()
			load, endLoad := context.WithCancel(t.Context())
			defer endLoad()
			v := sessionAfterKill(t, serveIMAP(t, func(command string) bool {
				if command == "IDLE" {
					endLoad()
				}
				return command != broken
			}))
			v.loadCtx = load
			b := v.newIMAPClient(0)
			err := v.reconnecting(v.runCtx, func() error { return b.idleUntilDone(load) })
			if err != nil || v.outage.downtime.n != want {
				t.Errorf("got %d interrupted, %v; want %d", v.outage.downtime.n, err, want)
			}
		})
	}
}

func TestRetriedExpungeCountsOnce(t *testing.T) {
	var failed atomic.Bool
	v := sessionAfterKill(t, serveIMAP(t, func(command string) bool { return command != "EXPUNGE" || failed.Swap(true) }))
	b := v.newIMAPClient(0)
	for _, uids := range [][]string{{"1", "2"}, {"2", "3"}} {
		if err := b.begin(t.Context(), time.Now()); err != nil {
			t.Fatal(err)
		}
		b.uids = uids
		_ = b.trimMailbox(t.Context())
		b.s.close()
	}
	if got := v.mail.growth[0].Load(); got != -3 {
		t.Errorf("got a growth of %d, want -3", got)
	}
}

func TestRetriedQuitCountsOnce(t *testing.T) {
	v := sessionAfterKill(t, "127.0.0.1:1")
	compose := newComposer(v.reading, newTemplate(1), "run", 0)
	for _, number := range []int64{1, 1, 2} {
		var text strings.Builder
		_, _ = compose.write(&text, number, "ann@example.org")
		v.reading.Addr = serveTalk(t, func(c *sinkConn) {
			c.reply("+OK\r\n")
			for verb, ok := c.next(); ok && verb != "QUIT"; verb, ok = c.next() {
				c.reply("+OK 1 0\r\n")
				if verb == "RETR" {
					c.reply(text.String() + ".\r\n")
				}
			}
		})
		err := v.download(t.Context(), &pop3Session{cfg: v.reading, users: v.names, to: newTarget(v.reading, 0)}, 0)
		if got := v.mail.growth[0].Load(); got != -number {
			t.Errorf("got a growth of %d (%v), want %d", got, err, -number)
		}
	}
}
