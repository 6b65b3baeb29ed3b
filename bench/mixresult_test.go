package bench

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/servertest"
)

// What an interrupt cuts off says nothing of the server, unless it was late by then.
func TestCutOffSessions(t *testing.T) {
	r := &mixRecorder{classes: make(classes)}
	r.observe(smtpData, 4*time.Second, 1000, nil)
	r.observe(smtpData, 6*time.Second, 1000, nil)
	r.observe(smtpData, 6*time.Second, 6000, nil)
	r.observe(smtpData, 4*time.Second, 1000, errInterrupted)
	r.observe(smtpData, 6*time.Second, 1000, errInterrupted)
	r.observe(smtpData, time.Second, 1000, errMalformed)
	if o := &r.seen[smtpData]; o.n != 5 || o.within != 2 {
		t.Errorf("%d counted, %d within their limits; want 5 and 2", o.n, o.within)
	} else if q := o.took.quantile(0); q < 4*time.Second {
		t.Errorf("the quickest reply took %v: that was none", q)
	}
	ctx, cancel := context.WithCancel(t.Context())
	if err := replaceIfCanceled(ctx, errMalformed); isInterrupt(err) {
		t.Error("cut off before the end")
	}
	cancel()
	if err := replaceIfCanceled(ctx, errMalformed); !isInterrupt(err) || replaceIfCanceled(ctx, nil) != nil {
		t.Errorf("after the end: %v", err)
	}
	late, give := context.WithCancelCause(t.Context())
	give(errNotDone)
	if err := replaceIfCanceled(late, errMalformed); isInterrupt(err) || !errors.Is(err, errNotDone) {
		t.Errorf("long after the load: %v", err)
	}
}

// A server that does not answer has failed, also when the load ends first.
func TestMixCountsWhatHangs(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	m, smtp, pop3 := serveMail(t, "")
	cfg := shortMix(t, smtp, pop3)
	m.handOn(cfg)
	cfg.Cooldown = time.Millisecond
	x := readyMix(t, cfg)
	if _, err := x.prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	x.settleTimeout = time.Millisecond
	x.incoming.Timeout, x.reading.Timeout = time.Hour, 300*time.Millisecond
	x.incoming.Addr = serveTalk(t, func(d *sinkConn) { _, _ = d.next() })
	res := x.result()
	if err := x.runLoads(t.Context(), res); err != nil {
		t.Fatal(err)
	}
	load := &res.Loads[0]
	if load.Pass || load.Failed == 0 || load.Cut != 0 || load.Failures[0].What != errNotDone.Error() {
		t.Errorf("pass %v, %d failed, %d cut off: %+v", load.Pass, load.Failed, load.Cut, load.Failures)
	}
	if row := rowOf(t, load, "SMTP connect"); row.Pass {
		t.Errorf("%+v", row)
	}
}

// Mail that a server takes and loses fails a load.
func TestMixCountsLostMail(t *testing.T) {
	t.Parallel()
	for _, every := range []int{0, 10} {
		m, smtp, pop3 := serveMail(t, "")
		cfg := shortMix(t, smtp, pop3)
		m.handOn(cfg)
		cfg.Probes = 0.001
		x := readyMix(t, cfg)
		if _, err := x.prepare(t.Context()); err != nil {
			t.Fatal(err)
		}
		x.settleTimeout = 300 * time.Millisecond
		m.mu.Lock()
		m.loses = every
		m.mu.Unlock()
		res := x.result()
		if err := x.runLoads(t.Context(), res); err != nil {
			t.Fatal(err)
		}
		load := &res.Loads[0]
		row := rowOf(t, load, localRow)
		remarks := strings.Join(load.remarks(), "; ")
		lost := strings.Contains(remarks, "never reached their mailbox") && strings.Contains(remarks, "(up to ten): user000")
		if row.Count == 0 || row.Pass != (every == 0) || load.Pass && every > 0 || lost != (every > 0) {
			t.Errorf("of %d messages one in %d is lost: %+v, %v", row.Count, every, row, load.remarks())
		}
	}
}

// What the server did not confirm may hide lost mail, and the result says of how many messages.
func TestUnsureMail(t *testing.T) {
	b := mailCounts{growth: make([]atomic.Int64, 3)}
	b.addSent([]int{0, 1}, nil)
	b.addSent([]int{0, 1}, rejected(endOfData, "451 later"))
	b.addSent([]int{0, 1}, rejected(endOfData, "554 no"))
	b.addSent([]int{0, 1}, connFailure("RCPT", io.EOF))
	b.addSent([]int{0, 1}, connFailure(endOfData, io.EOF))
	b.addDeleted(2, 3, connFailure("QUIT", io.EOF))
	l := (&period{mix: &mix{profile: &sm01, remote: &remoteSink{}}, rec: newMixRecorder(time.Now(), 0)}).result(0)
	if l.Unsure != 0 || strings.Contains(strings.Join(l.remarks(), "; "), "did not confirm") {
		t.Errorf("without any: %d, %v", l.Unsure, l.remarks())
	}
	l.Unsure = b.unconfirmed.Load()
	if got := strings.Join(l.remarks(), "; "); l.Unsure != 7 || !strings.Contains(got, "did not confirm the delivery or deletion of 7 messages") {
		t.Errorf("%d, %s", l.Unsure, got)
	}
}

// A session that fails is told of with the node that had it.
func TestMixNamesWhereSessionsFail(t *testing.T) {
	t.Parallel()
	pop3 := serveTalk(t, func(d *sinkConn) { d.reply("-ERR no\r\n") })
	m, smtp, _ := serveMail(t, "")
	cfg := shortMix(t, smtp, pop3)
	m.handOn(cfg)
	cfg.Probes = 1e-9
	x := readyMix(t, cfg)
	x.mailboxCounts, x.settleTimeout = make([]int, cfg.Users), time.Millisecond
	res := x.result()
	_ = x.runLoads(t.Context(), res) // nobody can count the mail
	if load := &res.Loads[0]; load.FailedAt[pop3] == 0 || len(load.FailedAt) != 1 || !strings.Contains(strings.Join(load.remarks(), "; "), "failed at "+pop3) {
		t.Errorf("%v, %v", load.FailedAt, load.remarks())
	}
}

// A node that hangs after a load keeps nobody from counting the mail by way of another, and one
// that does before it is named.
func TestMixCountsPastAHungNode(t *testing.T) {
	_, smtp, pop3 := serveMail(t, "")
	hung := serveTalk(t, func(d *sinkConn) {}) // as if the time for a reply were over
	x := readyMix(t, shortMix(t, smtp, pop3+","+hung))
	if _, err := x.scan(t.Context(), "count mail", mailboxReader.messages); err == nil || !strings.Contains(err.Error(), hung+": greeting") {
		t.Errorf("before the loads: %v", err)
	}
	x.started = true
	if _, err := x.scan(t.Context(), "count mail", mailboxReader.messages); err != nil {
		t.Error(err)
	}
}

// A node that does not answer is not passed over in silence.
func TestMixNamesDeadAddresses(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	m, smtp, pop3 := serveMail(t, "")
	cfg := shortMix(t, smtp+",127.0.0.1:1", pop3)
	if _, err := Mix(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "smtp at 127.0.0.1:1: connect: connection refused") {
		t.Errorf("before the loads: %v", err)
	}
	cfg = shortMix(t, smtp, pop3)
	m.handOn(cfg)
	x := readyMix(t, cfg)
	if _, err := x.prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	x.incoming.Addr += ",127.0.0.1:1"
	res := x.result()
	if err := x.runLoads(t.Context(), res); err != nil {
		t.Fatal(err)
	}
	if load := &res.Loads[0]; load.Missed["127.0.0.1:1"] == 0 || !strings.Contains(strings.Join(load.remarks(), "; "), "127.0.0.1:1 did not accept ") || load.Failed > 0 {
		t.Errorf("missed %v, failures %+v", load.Missed, load.Failures)
	}
}

// Mailboxes are not as they should be where only their mean is.
func TestMixLooksAtTheDistribution(t *testing.T) {
	m := readyMix(t, shortMix(t, "127.0.0.1:1", "127.0.0.1:1"))
	m.cfg.Users = 1000
	if err := m.checkSteady(m.plan()); err != nil {
		t.Error(err)
	}
	same := make([]int, m.cfg.Users)
	for i := range same {
		same[i] = 3 + i%2
	}
	if err := m.checkSteady(same); !errors.Is(err, covey.Invalid) || !strings.Contains(err.Error(), "0 % of the mailboxes hold at most 2 messages") {
		t.Errorf("all hold three or four: %v", err)
	}
}

func TestFewHaveNoQuantiles(t *testing.T) {
	row := MixRow{Count: 99, Latency: Latency{1, 2, 3, 4, 5}}
	if got := strings.Join(row.quantiles(), ","); got != "1.0,2.0,,,5.0" {
		t.Error(got)
	}
}

// A load passes if nothing speaks against the server and something for it.
func TestJudgement(t *testing.T) {
	for _, tt := range []struct {
		name          string
		needed        float64
		count, within int64
		pass          bool
	}{
		{"SMTP data", requiredPercent, 0, 0, true}, {"SMTP data", requiredPercent, 1000, 951, true}, {"SMTP data", requiredPercent, 20, 19, false},
		{remoteRow, requiredPercent, 20, 19, true}, {remoteRow, requiredPercent, 100, 94, false}, {"log-in to read", 0, 10, 0, true},
	} {
		row := MixRow{Name: tt.name, Needed: tt.needed, Count: tt.count}
		if row.evaluate(tt.within); row.Pass != tt.pass {
			t.Errorf("%s, %d of %d: pass %v", tt.name, tt.within, tt.count, row.Pass)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	e := newRemoteSink(l, "far.invalid")
	defer e.close()
	p := &period{mix: &mix{profile: &sm01, remote: e}, rec: newMixRecorder(time.Now(), 0)}
	if p.result(0).Pass {
		t.Error("a load without a session passes")
	}
	p.rec.session(true, 0, nil)
	if !p.result(0).Pass {
		t.Error("a load with a good session fails")
	}
	p.rec.session(true, 0, errAllOpen)
	noPort := connFailure("connect", syscall.EADDRNOTAVAIL)
	p.rec.session(true, 0, noPort)
	p.rec.observe(smtpConnect, 0, 0, noPort)
	if l := p.result(0); l.Pass || !l.Own {
		t.Errorf("with sessions that were not begun: pass %v, by limits of its own %v", l.Pass, l.Own)
	}
	p.rec.session(true, 0, errMalformed)
	if l := p.result(0); l.Pass || l.Own {
		t.Errorf("with a failure of the server: pass %v, by limits of its own %v", l.Pass, l.Own)
	} else if l.setGeneratorCPU(0.95); !l.Own {
		t.Error("a generator without time for replies blames the server")
	}
}
