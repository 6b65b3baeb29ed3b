package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// A sharedHost runs nodes that have the same default drop directory.
type sharedHost struct {
	t     *testing.T
	spool string
}

func (h sharedHost) check(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

// serve runs c without listeners, and returns the configuration that c would have used.
func (h sharedHost) serve(c serveCmd) (loaded node.Config, stop func()) {
	ctx, cancel := context.WithCancel(h.t.Context())
	out := newLines()
	var running sync.WaitGroup
	running.Go(func() {
		err := c.runWith(ctx, stdio{nil, out, out, environOf(h.t)}, func(cfg *node.Config) {
			loaded = *cfg
			cfg.Node.Drop = h.spool
			cfg.Node.Hostname = "mail.example.org"
			cfg.Listen = node.ListenConfig{}
			cfg.Outbound.Resolver = []string{noResolver}
			cfg.Cluster.Shards = 1
			cfg.Limits.DiskReserve = 1 << 20
		})
		if err != nil {
			h.t.Error(err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	h.t.Cleanup(stop)
	out.await(h.t, "ready\n")
	return loaded, stop
}

func (h sharedHost) run(data, line string, more ...string) string {
	h.t.Helper()
	r := covey(h.t, "", append(append(strings.Fields(line), more...), "--data", data)...)
	if r.code != 0 {
		h.t.Fatalf("covey %s: %+v", line, r)
	}
	return r.out + r.err
}

// sendmail leaves a message in the drop directory, and returns its path.
func (h sharedHost) sendmail(to string) string {
	id, err := drop.Write(h.spool, drop.Envelope{Recipients: []drop.Recipient{{Address: to}}}, strings.NewReader("Subject: cron\r\n\r\n"), 100)
	h.check(err)
	return filepath.Join(h.spool, id+drop.MessageSuffix)
}

func (h sharedHost) awaitPickup() {
	h.t.Helper()
	servertest.WaitFor(h.t, "an empty drop directory", func() bool {
		files, _ := filepath.Glob(h.spool + "/*.*")
		return len(files) == 0
	})
}

// countConnections returns the address of a server that only counts its clients.
func (h sharedHost) countConnections(count *atomic.Int64) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	h.check(err)
	h.t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			count.Add(1)
			conn.Close()
		}
	}()
	return l.Addr().String()
}

// It is not parallel, because covey serve tunes the garbage collector of the process.
func TestRehearsalBesideALiveNode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	h := sharedHost{t, filepath.Join(dir, "drop")}
	live := filepath.Join(dir, "live")
	_, stopLive := h.serve(serveCmd{Data: live, PortOffset: 10000}) // as without root
	h.run(live, "domain add example.org")
	for _, address := range []string{"alice@example.org", "unmoved@example.org"} {
		_, err := call(t.Context(), dataFlags{Data: live}, ops.UserAdd, admin.UserRequest{Address: address, Hash: &cheapHash})
		h.check(err)
	}
	h.run(live, "hostmail enable host@example.org")
	h.run(live, "queue hold --cluster") // a backup does not have this hold
	servers := map[string]*atomic.Int64{"split example.org": {}, "recipient relay.test": {}, "recipient archive.test": {}}
	for route, count := range servers {
		h.run(live, "route add "+route+" --tls none --via", h.countConnections(count))
	}
	h.run(live, "route add journal example.org --to keep@archive.test")
	h.run(live, "user set unmoved@example.org --on-old-server")
	h.sendmail("unmoved@example.org")
	h.sendmail("ann@relay.test")
	h.awaitPickup()
	repository := []string{filepath.Join(dir, "backup"), "--key-file", filepath.Join(dir, "key")}
	h.run(live, "backup set --to", repository...)
	servertest.WaitFor(t, "the first backup", func() bool { return strings.Contains(h.run(live, "backup set --json"), "last_good") })

	restored := filepath.Join(dir, "restored")
	rehearsal := serveCmd{Data: restored, PortOffset: 20000}
	wantText(t, h.run(restored, "restore --from", repository...), "covey serve --data "+shellQuote(restored)+" --port-offset 20000\n")
	_, stop := h.serve(rehearsal)
	stopLive()
	waiting := h.sendmail("alice@example.org")
	wantUntouched := func() {
		t.Helper()
		wantText(t, covey(t, "", "status", "--data", restored).out, "leaves the host mail", "[node] drop")
		wantText(t, h.run(restored, "backup set"), "paused")
		h.run(restored, "queue retry --all")
		h.run(restored, "hostmail disable")
		wantText(t, h.run(restored, "hostmail enable other@example.org"), "picks up no mail")
		stop()
		settings, err := drop.ReadSettings(h.spool)
		if settings.Address != "host@example.org" || !exists(waiting) {
			t.Fatalf("the live node's settings: %+v, %v; its message exists: %v", settings, err, exists(waiting))
		}
		for route, count := range servers {
			if count.Load() > 0 {
				t.Errorf("the rehearsal has contacted the server of %s", route)
			}
		}
	}
	wantUntouched()
	wantText(t, fails(t, "", "status", "--data", restored), "--port-offset 20000")
	cfg, stop := h.serve(rehearsal)
	wantIsolated(t, "the rehearsal", cfg, restored)
	wantUntouched()

	// The same data directory is a real restore without the offset, or with an explicit drop directory.
	_, stop = h.serve(serveCmd{Data: restored})
	h.awaitPickup()
	stop()
	h.sendmail("alice@example.org")
	rehearsal.Config = filepath.Join(dir, "covey.toml")
	h.check(os.WriteFile(rehearsal.Config, fmt.Appendf(nil, "[node]\ndrop = %q\n", h.spool), 0o600))
	h.serve(rehearsal)
	h.awaitPickup()
	h.run(restored, "queue release --all")
	h.run(restored, "queue retry --all")
	for route, count := range servers {
		servertest.WaitFor(t, "the mail for "+route, func() bool { return count.Load() > 0 })
	}
}
