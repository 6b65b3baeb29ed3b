package node

import (
	"crypto/sha256"
	"encoding/base64"
	"flag"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/opstest"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

func TestMain(m *testing.M) {
	// Nodes wait most of the time: for the disk, for a leader, for each other.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	servertest.VerifyTestMain(m)
}

// config is a small node on free ports of loopback.
func config(dir string) Config {
	cfg := DefaultConfig(dir, 0)
	cfg.Node.Hostname = "mail.example.org"
	cfg.Cluster.Shards = 2
	cfg.Limits.DiskReserve = 1 << 20
	cfg.Limits.SegmentSize = 4 << 20 // every restart scans a whole segment
	cfg.Limits.UndoSend = 0          // nobody waits for what was sent
	cfg.Outbound.Disabled = true     // no test asks the machine's resolver
	l := &cfg.Listen
	for _, list := range []*[]string{
		&l.SMTP, &l.Submission, &l.Submissions, &l.IMAP, &l.IMAPS, &l.POP3, &l.POP3S, &l.Metrics,
	} {
		*list = []string{"127.0.0.1:0"}
	}
	l.LMTP = []string{"unix:" + dir + "/lmtp.sock"}
	l.Peer, l.Gossip = []string{"127.0.0.1:0"}, []string{"127.0.0.1:0"}
	return cfg
}

// onlySMTP turns every listener off but one.
func onlySMTP(cfg Config) Config {
	cfg.Listen = ListenConfig{SMTP: []string{"127.0.0.1:0"}}
	return cfg
}

// realSystem has the real file system, but only loopback, so that no test depends on the machine's addresses.
func realSystem() System {
	return System{FS: durable.OS(), Free: durable.Free, Outbound: func(string) string { return "127.0.0.1" }}
}

// run starts a node that is stopped when the test ends; the stop must succeed.
func run(t *testing.T, cfg Config) *Node {
	t.Helper()
	return runOn(t, cfg, realSystem())
}

func runOn(t *testing.T, cfg Config, sys System) *Node {
	t.Helper()
	n, err := StartOn(t.Context(), cfg, sys)
	if err != nil {
		t.Fatalf("start: %v", err)
	}
	t.Cleanup(func() {
		if err := n.Stop(); err != nil {
			t.Errorf("stop: %v", err)
		}
		// Package testing keeps the cleanup functions of parallel tests until the last test ends.
		n = nil
	})
	return n
}

// withUsers runs a node with alice and bob of example.org, password "secret".
func withUsers(t *testing.T, cfg Config) *Node {
	t.Helper()
	n := run(t, cfg)
	addUsers(t, n)
	return n
}

func addUsers(t *testing.T, n *Node) {
	t.Helper()
	call(t, n, ops.DomainAdd, admin.Name{Name: "example.org"})
	// An imported hash is cheap to verify.
	salt := "salt"
	sum := sha256.Sum256([]byte("secret" + salt))
	hash := "{SSHA256}" + base64.StdEncoding.EncodeToString(append(sum[:], salt...))
	for _, name := range []string{"alice", "bob"} {
		call(t, n, ops.UserAdd, admin.UserRequest{Address: name + "@example.org", Hash: &hash})
	}
}

// call runs an operation through the admin socket; it must succeed. If the operation only reads, call
// waits until its result is available and complete. Tests of those states use try.
func call[Req, Resp any](t *testing.T, n *Node, op ops.Op[Req, Resp], req Req) Resp {
	t.Helper()
	resp, err := opstest.Call(t.Context(), string(op), servertest.Timeout, func() (Resp, error) { return try(t, n, op, req) })
	if err != nil {
		t.Fatalf("%s: %v", op, err)
	}
	return resp
}

func try[Req, Resp any](t *testing.T, n *Node, op ops.Op[Req, Resp], req Req) (Resp, error) {
	t.Helper()
	c := admin.NewClient(n.cfg.Node.Data)
	defer c.Close()
	return op.Call(t.Context(), c, req)
}

// addr is where a service listens.
func addr(t *testing.T, n *Node, service string) (network, address string) {
	t.Helper()
	for _, l := range n.Listening() {
		if l.Service == service {
			if path, ok := strings.CutPrefix(l.Address, "unix:"); ok {
				return "unix", path
			}
			return "tcp", l.Address
		}
	}
	t.Fatalf("nothing listens for %s: %v", service, n.Listening())
	return "", ""
}

// A dialogue is one connection to a node.
type dialogue struct {
	t *testing.T
	*mailclient.Conn
}

func dial(t *testing.T, n *Node, service string) *dialogue {
	t.Helper()
	network, address := addr(t, n, service)
	conn, err := mailclient.Server{Network: network, Addr: address, TLS: strings.HasSuffix(service, "s")}.Connect()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return &dialogue{t, conn}
}

// expect reads lines up to one that begins with prefix and returns all of them.
func (d *dialogue) expect(prefix string) string {
	d.t.Helper()
	var all strings.Builder
	for {
		line, err := d.Line()
		if err != nil {
			d.t.Fatalf("want %q: %v after\n%s", prefix, err, all.String())
		}
		all.WriteString(line + "\n")
		if strings.HasPrefix(line, prefix) {
			return all.String()
		}
		// The last line of an SMTP or POP3 reply, or an IMAP tag, of another kind.
		if len(line) > 3 && (line[3] == ' ' && line[0] >= '2' && line[0] <= '5' || strings.HasPrefix(line, "-ERR") || line[0] == 'a') {
			d.t.Fatalf("got %q, want %q", line, prefix)
		}
	}
}

// say writes lines and expects a reply to each: line, prefix, line, prefix …
func (d *dialogue) say(pairs ...string) string {
	d.t.Helper()
	last := ""
	for i := 0; i < len(pairs); i += 2 {
		if err := d.Write(pairs[i]); err != nil {
			d.t.Fatalf("say %q: %v", pairs[i], err)
		}
		last = d.expect(pairs[i+1])
	}
	return last
}

// send delivers a message to alice by SMTP.
func send(t *testing.T, n *Node, subject string) {
	t.Helper()
	dial(t, n, "smtp").say("EHLO client.example.net", "250 ", "MAIL FROM:<carol@example.net>", "250", "RCPT TO:<alice@example.org>", "250",
		"DATA", "354", "Subject: "+subject+"\r\n\r\nbody of "+subject+"\r\n.", "250", "QUIT", "221")
}

// pop logs alice in to POP3.
func pop(t *testing.T, n *Node) *dialogue {
	t.Helper()
	d := dial(t, n, "pop3")
	d.say("USER alice@example.org", "+OK", "PASS secret", "+OK")
	return d
}

// imap logs alice in to IMAP and selects INBOX.
func imap(t *testing.T, n *Node, service string) *dialogue {
	t.Helper()
	d := dial(t, n, service)
	d.say("a1 LOGIN alice@example.org secret", "a1 OK", "a2 SELECT INBOX", "a2 OK")
	return d
}

// messages is how many messages alice has, as her shard counts them.
func messages(t *testing.T, n *Node) int64 {
	t.Helper()
	return call(t, n, ops.UserShow, admin.Name{Name: "alice@example.org"}).Messages
}

// get asks the metrics listener.
func get(t *testing.T, n *Node, path string) (status int, body string) {
	t.Helper()
	_, address := addr(t, n, "metrics")
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+path, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	tr := &http.Transport{DisableKeepAlives: true}
	resp, err := tr.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

var waitFor = servertest.WaitFor

// logBuffer gathers what a node logs.
type logBuffer struct{ servertest.Log }

func (l *logBuffer) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func writeFile(t *testing.T, content string, elem ...string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(elem...), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}
