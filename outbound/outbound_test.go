package outbound

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/outbound/client"
	"github.com/covey-mail/covey/outbound/mtasts"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/storage"
)

// A world is one shard, a node that leads it, and the Internet on loopback.
type world struct {
	t       *testing.T
	shards  *mailboxtest.Cluster
	dns     *dnsstub.Server
	cfg     Config
	service *Service
	stop    func()
	now     func() time.Time
	tick    chan time.Time
	seq     atomic.Uint64

	telling sync.Mutex  // held while a report is stored and noted: nobody sees one without the other
	reports chan string // their text

	here func(to string) error // what becomes of mail that waits for somebody here
}

const here = covey.NodeID(1)

// maxSiteConns is the connection limit for a receiver that is not a known provider.
const maxSiteConns = 20

var loopback = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}

// start starts a world with the shards' own clock, whose other servers listen at a port.
func start(t *testing.T, port uint16) *world {
	t.Helper()
	shards := mailboxtest.New(t, 1)
	return open(t, dnsstub.Start(t, 0), shards, shards.Now, func(cfg *Config) { cfg.Port = port })
}

// resolverOf returns one that waits so long for an answer of a DNS server.
func resolverOf(t *testing.T, dns *dnsstub.Server, timeout time.Duration) *mx.Resolver {
	t.Helper()
	r, err := mx.New(mx.Config{Servers: []string{dns.Addr()}, Timeout: timeout, Allow: loopback, Source: rand.NewPCG(1, 2)})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// open makes a world and runs it until the test ends.
func open(t *testing.T, dns *dnsstub.Server, shards *mailboxtest.Cluster, now func() time.Time, change func(*Config)) *world {
	t.Helper()
	w := &world{t: t, shards: shards, dns: dns, now: now, tick: make(chan time.Time), reports: make(chan string, 1000)}
	resolver := resolverOf(t, w.dns, servertest.Timeout)
	cl, err := client.New(client.Config{Hostname: "mail.example.org"})
	if err != nil {
		t.Fatal(err)
	}
	w.cfg = Config{
		Node: here, Hostname: "mail.example.org", Domain: "mail.example.org", Shards: w.shards,
		Propose: func(ctx context.Context, id covey.ShardID, _ uint64, cmd storage.Command) (*storage.Result, error) {
			return w.shards.Propose(ctx, id, cmd)
		},
		Senders: func() []covey.NodeID { return []covey.NodeID{here} }, Nodes: func() []covey.NodeID { return []covey.NodeID{here} },
		Leaving: func(covey.NodeID) bool { return false },
		Removed: func(covey.NodeID) bool { return false },
		Local:   func(domain string) bool { return domain == "example.org" },
		Deliver: func(_ context.Context, _ covey.ShardID, m *storage.OutgoingMessage) (outcomes []error) {
			for _, r := range m.Recipients {
				outcomes = append(outcomes, w.here(r.Address))
			}
			return outcomes
		},
		Mail: func(ctx context.Context, id covey.ShardID, m *storage.OutgoingMessage) (io.ReaderAt, *message.Summary, error) {
			return w.shards.Service.Stored(ctx, id, covey.BodyID(m.Number))
		},
		Report: func(ctx context.Context, id covey.ShardID, to covey.Address, text []byte, subject storage.Report) error {
			if to.Local != "alice" {
				return covey.Errorf(covey.NotFound, "there is no %s", to)
			}
			w.telling.Lock()
			defer w.telling.Unlock()
			_, err := w.shards.Propose(ctx, id, w.message("", text, storage.Deliver{
				Recipients: []storage.Recipient{{Account: 7, Mailbox: storage.Inbox}}, Reports: []storage.Report{subject},
			}))
			if err == nil {
				w.reports <- string(text)
			}
			return err
		},
		Resolver: resolver, Policies: mtasts.New(mtasts.Config{Resolver: resolver, Allow: loopback, Now: now}), Client: cl, Now: now,
		Metrics: NewMetrics(), Source: rand.NewPCG(1, 2),
	}
	change(&w.cfg)
	w.run(1)
	t.Cleanup(func() { w.stop() })
	return w
}

// run has a node start anew, and lead the shard in a term.
func (w *world) run(term uint64) {
	w.service = New(w.cfg)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); w.service.Run(ctx, w.tick) }()
	w.stop = func() { cancel(); <-done }
	w.service.Lead(1, term)
}

// message fills in a Deliver.
func (w *world) message(from string, text []byte, cmd storage.Deliver) storage.Deliver {
	summary, err := new(message.Parser).Parse(bytes.NewReader(text))
	if err != nil {
		w.t.Fatal(err)
	}
	cmd.ID, cmd.Time, cmd.Sender = covey.DeliveryID{Node: here, Boot: 1, Seq: w.seq.Add(1)}, w.now(), from
	cmd.Summary, cmd.Body = summary.Encode(), storage.Body{Inline: text, Size: int64(len(text))}
	return cmd
}

// submit has alice send a message.
func (w *world) submit(id string, to ...string) {
	w.t.Helper()
	out := &storage.Outgoing{Envelope: storage.Envelope{Account: 7, Expires: w.now().Add(Lifetime)}}
	for _, r := range to {
		_, domain, _ := strings.Cut(r, "@")
		domain, err := mx.ASCII(domain)
		if err != nil {
			w.t.Fatal(err)
		}
		out.Recipients = append(out.Recipients, storage.Addressee{Address: r, Domain: domain})
	}
	w.leave("alice@example.org", id, out)
}

// leave has somebody send a message.
func (w *world) leave(from, id string, out *storage.Outgoing) {
	w.t.Helper()
	text := fmt.Sprintf("From: alice@example.org\r\nMessage-ID: <%s>\r\nSubject: %s\r\n\r\nHello.\r\n", id, id)
	if _, err := w.shards.Propose(w.t.Context(), 1, w.message(from, []byte(text), storage.Deliver{Outgoing: out})); err != nil {
		w.t.Fatal(err)
	}
	w.service.Kick(1)
}

// host makes a server take mail for a domain.
func (w *world) host(domain string, addrs ...string) {
	w.dns.Set(domain, "MX", "10 mx."+domain+".")
	w.dns.Set("mx."+domain, "A", addrs...)
}

// maxWait is too short for the periodic reset of the timetable, which would hide a lost wake-up.
const maxWait = timetableLifetime / 2

// waitFor polls the queue until a condition holds. It advances the clock by a second per poll, up to
// maxWait. The polls then continue, because attempts on real sockets can be slow. For longer or more exact
// waits, use sky.within.
func (w *world) waitFor(what string, cond func() bool) {
	w.t.Helper()
	var waited time.Duration
	for by := time.Now().Add(servertest.Timeout); !cond(); {
		if time.Now().After(by) {
			w.t.Fatalf("it does not happen within %v that %s", waited, what)
		}
		if waited < maxWait {
			w.shards.Advance(time.Second)
			waited += time.Second
		}
		pace := time.After(time.Millisecond)
		select {
		case w.tick <- time.Now():
			<-pace
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// left is how many messages wait.
func (w *world) left() int {
	w.telling.Lock()
	defer w.telling.Unlock()
	r, err := w.shards.Local(1)
	if err != nil {
		w.t.Fatal(err)
	}
	n, _, _, err := r.OutgoingLength()
	if err != nil {
		w.t.Fatal(err)
	}
	return n
}

// replies are the last words about all recipients that wait.
func (w *world) replies() (all string) {
	r, err := w.shards.Local(1)
	if err != nil {
		w.t.Fatal(err)
	}
	list, err := r.OutgoingAfter(0, 1000)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, m := range list {
		for _, one := range m.Recipients {
			all += one.Reply + "\n"
		}
	}
	return all
}

// What is submitted arrives, unchanged and once.
func TestSend(t *testing.T) {
	server := mxstub.New(t, mxstub.Config{Name: "mx.example.net"})
	at := server.Listen("127.0.0.1:0")
	w := start(t, at.Port())
	w.host("example.net", at.Addr().String())
	for i := range 50 {
		w.submit(fmt.Sprintf("%d@example.org", i), "bob@example.net", "carol@example.net")
	}
	w.waitFor("all is sent", func() bool { return w.left() == 0 })
	for i := range 50 {
		for _, to := range []string{"bob@example.net", "carol@example.net"} {
			if n := server.Copies(to, fmt.Sprintf("Message-ID: <%d@example.org>", i)); n != 1 {
				t.Errorf("message %d came to %s %d times, want once", i, to, n)
			}
		}
	}
	if got := server.Mails()[0]; !strings.HasSuffix(string(got.Data), "\r\n\r\nHello.\r\n") || !strings.HasPrefix(got.From, "<alice@example.org>") {
		t.Errorf("got %q from %q", got.Data, got.From)
	}
}

// A recipient who does not exist is reported, in one report for all of them; the others
// get the message.
func TestRefusalIsReported(t *testing.T) {
	server := mxstub.New(t, mxstub.Config{Name: "mx.example.net"})
	server.Script(func(line string) mxstub.Step {
		if strings.Contains(line, "nobody") {
			return mxstub.Step{Reply: "550 5.1.1 No such user here"}
		}
		return mxstub.Step{}
	})
	at := server.Listen("127.0.0.1:0")
	w := start(t, at.Port())
	w.host("example.net", at.Addr().String())
	w.submit("1@example.org", "nobody1@example.net", "bob@example.net", "nobody2@example.net")
	w.waitFor("all is sent or reported", func() bool { return w.left() == 0 })
	if n := server.Copies("bob@example.net", "<1@example.org>"); n != 1 {
		t.Errorf("%d copies, want 1", n)
	}
	text := <-w.reports
	for _, want := range []string{"nobody1@example.net", "nobody2@example.net", "No such user here", "Status: 5.1.1", "<postmaster@example.org>"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in the report:\n%s", want, text)
		}
	}
	if len(w.reports) > 0 {
		t.Error("there is a second report")
	}
}

// A domain that does not exist is final. A server that is away is tried for five days, and
// then the sender is told.
func TestNowhereToGo(t *testing.T) {
	t.Parallel()
	w := start(t, 1)
	w.host("away.example", "127.0.0.1")
	w.submit("1@example.org", "bob@none.example")
	began := w.shards.Now()
	w.submit("2@example.org", "bob@away.example")
	w.waitFor("the first is reported", func() bool { return w.left() == 1 })
	if text := <-w.reports; !strings.Contains(text, "5.1.2") {
		t.Errorf("the report does not say that the domain does not exist:\n%s", text)
	}
	w.waitFor("the second was tried", func() bool { return strings.Contains(w.replies(), "refused") })
	w.waitFor("the second is given up", func() bool {
		w.shards.Advance(10 * time.Minute)
		return w.left() == 0
	})
	if took := w.shards.Now().Sub(began); took < Lifetime-retrySchedule[len(retrySchedule)-1]*2 {
		t.Errorf("it was given up after %v, want %v", took, Lifetime)
	}
	text := <-w.reports
	if strings.Contains(text, "Action: delayed") { // not always: the clock leaps
		text = <-w.reports
	}
	if !strings.Contains(text, "Action: failed") || !strings.Contains(text, "connection refused") {
		t.Errorf("the report does not say what happened, and why:\n%s", text)
	}
}
