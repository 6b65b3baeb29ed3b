package serve

import (
	"io"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const office = "192.0.2.1"

// A queueRig is a Listener with one slot per address, and a queue.
type queueRig struct {
	*Listener
	t        *testing.T
	inner    *script
	accepted chan *Conn
	ended    chan string // what each client has read when its connection closes
}

func withQueue(t *testing.T, cfg Config, test func(*queueRig)) {
	synctest.Test(t, func(t *testing.T) {
		cfg.Queue = true
		cfg.PerAddr = 1
		cfg.Refusal = func(text string) string { return text }
		r := &queueRig{t: t, inner: newScript(), accepted: make(chan *Conn, 100), ended: make(chan string, 100)}
		r.Listener = Wrap(r.inner, cfg)
		defer r.Close()
		go func() {
			for {
				c, err := r.Accept()
				if err != nil {
					return
				}
				r.accepted <- From(c)
			}
		}()
		test(r)
	})
}

func (r *queueRig) connect(addr string, n int) {
	for range n {
		server, client := from(addr)
		r.t.Cleanup(func() { client.Close() })
		r.inner.next <- server
		go func() {
			text, _ := io.ReadAll(client)
			r.ended <- string(text)
		}()
		synctest.Wait()
	}
}

func (r *queueRig) want(accepted, waiting, ended int) {
	r.t.Helper()
	synctest.Wait()
	got := [3]int{len(r.accepted), int(value(r.t, r.cfg.Metrics.Waiting.WithLabelValues(r.cfg.Name))), len(r.ended)}
	if want := [3]int{accepted, waiting, ended}; got != want {
		r.t.Fatalf("accepted, waiting, ended: got %v, want %v", got, want)
	}
}

func TestLoginOrCloseFreesOneSlot(t *testing.T) {
	withQueue(t, Config{}, func(r *queueRig) {
		r.connect(office, 4)
		r.want(1, 3, 0)
		c := <-r.accepted
		c.Trust()
		r.want(1, 2, 0)
		c.Trust()
		c.Close()
		r.want(1, 2, 1)
		(<-r.accepted).Close()
		r.want(1, 1, 2)
		r.Close()
		r.want(1, 0, 3)
	})
}

func TestConnectionsWaitWhileTheQueueMoves(t *testing.T) {
	withQueue(t, Config{}, func(r *queueRig) {
		r.connect(office, 31)
		for range 5 {
			<-time.After(stallTimeout - time.Second)
			(<-r.accepted).Trust()
		}
		r.want(1, 25, 0)
		<-time.After(stallTimeout + sweepInterval)
		r.want(1, 0, 25)
		for range 25 {
			if got := <-r.ended; !strings.Contains(got, "from your address") {
				r.t.Errorf("got %q, want the reason", got)
			}
		}
		r.connect(office, 30)
		for range 20 {
			(<-r.accepted).Trust()
			<-time.After(queueTimeout/20 + sweepInterval)
		}
		r.want(1, 0, 10)
	})
}

func TestQueueIsBounded(t *testing.T) {
	for length, cfg := range map[int]Config{queueFactor: {}, 8: {Conns: 8}, 5: {Files: &FilePool{Limit: 8}, ConnFiles: 1}} {
		withQueue(t, cfg, func(r *queueRig) {
			r.connect(office, length+2)
			r.want(1, length, 1)
			r.connect("192.0.2.2", 1)
			r.want(2, length, 1)
			r.Close()
			if cfg.Files != nil && cfg.Files.used.Load() != 2 {
				r.t.Errorf("got %d descriptors, want 2", cfg.Files.used.Load())
			}
		})
	}
}

func TestIdleConnectionYieldsItsSlot(t *testing.T) {
	withQueue(t, Config{}, func(r *queueRig) {
		r.connect(office, 3)
		user := <-r.accepted
		user.MarkIdle()
		user.Trust()
		c := <-r.accepted
		c.MarkIdle()
		c.MarkBusy()
		<-time.After(2 * idleGrace)
		c.MarkIdle()
		<-time.After(idleGrace / 2)
		r.want(0, 1, 0)
		<-time.After(idleGrace)
		r.want(1, 0, 1)
	})
}

func TestAccountOverItsLimitCountsForItsAddress(t *testing.T) {
	withQueue(t, Config{PerUser: 1}, func(r *queueRig) {
		r.connect(office, 3)
		first := <-r.accepted
		first.TrustAs(7)
		second := <-r.accepted
		second.TrustAs(7)
		r.want(0, 1, 0)
		first.Close()
		second.TrustAs(7)
		r.want(1, 0, 1)

		var clients ClientLimiter
		enter := func() *Request { return clients.Enter(r.t.Context(), second, netip.MustParseAddr("198.51.100.1")) }
		request := enter()
		request.TrustAs(7)
		if enter() != nil {
			r.t.Error("a request over its account's limit has freed its slot")
		}
		request.TrustAs(8)
		enter().Leave()
		request.Leave()
		if len(clients.active) != 0 || clients.users != 0 || len(r.accounts.open) != 1 {
			r.t.Errorf("still counted: clients %v, accounts %v", clients.active, r.accounts.open)
		}
	})
}
