package bench

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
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
		pass             bool
	}{
		"late replies only":        {pass: true},
		"late replies in a search": {capacity: true},
		"local mail lost":          {lost: 1, missing: 1},
		"outbound mail lost":       {unsent: true, missing: 1},
		"mail not counted":         {lost: uncounted, missing: uncounted},
		"client back too late":     {downtime: 61 * time.Second},
	} {
		cfg := shortMix(t, "127.0.0.1:1", "127.0.0.1:1")
		cfg.Capacity = tt.capacity
		p := &period{mix: readyMix(t, cfg), rec: newMixRecorder(time.Now(), 0)}
		p.rec.session(true, 0, nil)
		p.rec.observe(login, 9*time.Second, 0, nil)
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
