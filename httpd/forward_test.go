package httpd

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/mailbox"
)

// otherNode is Nodes with one node beside this one, which leads all shards after a while.
type otherNode struct {
	address string
	waits   int // how often there is no leader
	dead    int // how often it cannot be reached
}

func (o *otherNode) Leader(context.Context, covey.ShardID) (covey.NodeID, error) {
	if o.waits--; o.waits >= 0 {
		return 0, covey.Errorf(covey.Unavailable, "no leader")
	}
	return 2, nil
}

func (o *otherNode) Dial(ctx context.Context, _ covey.NodeID) (net.Conn, error) {
	if o.dead--; o.dead >= 0 {
		return nil, covey.Errorf(covey.Unavailable, "no answer")
	}
	return new(net.Dialer).DialContext(ctx, "tcp", o.address)
}

func newServer(t *testing.T, nodes Nodes) *Server {
	t.Helper()
	s, err := New(Config{
		Logon: new(logon.Service), Directory: directorytest.New(t), Mailboxes: new(mailbox.Service), Nodes: nodes,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Shutdown(context.Background()) }) // it has served nothing
	return s
}

// A large letter that comes while a shard has no leader, or one that is dead, waits for another: nothing of it was read.
func TestLargeBodyWaitsForLeader(t *testing.T) {
	got := int64(0)
	home := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(http.StatusNoContent)
	}))
	defer home.Close()
	s := newServer(t, &otherNode{address: home.Listener.Addr().String(), waits: 2, dead: 2})
	const size = 4 * maxReplayBody
	r := httptest.NewRequestWithContext(t.Context(), "POST", "/send", strings.NewReader(strings.Repeat("x", size)))
	w := httptest.NewRecorder()
	if err := s.tryLeader(w, r, Client{}, directory.Account{ID: 1, Shard: 1}); err != nil || w.Code != http.StatusNoContent || got != size {
		t.Errorf("status %d, %d octets passed on, error %v", w.Code, got, err)
	}
}

// Before a log-in, nobody can have a form read by a page that needs none.
func TestNoBodyButInPost(t *testing.T) {
	s := newServer(t, nil)
	s.Register(Route{Pattern: "GET /login", Handler: func(_ http.ResponseWriter, r *http.Request) { r.FormValue("next") }})
	body := strings.NewReader("--x\r\nContent-Disposition: form-data; name=\"next\"\r\n\r\n/write\r\n--x--\r\n")
	before := body.Len()
	r := httptest.NewRequestWithContext(t.Context(), "GET", "/login", body)
	r.Header.Set("Content-Type", "multipart/form-data; boundary=x")
	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, r)
	if w.Code != http.StatusOK || body.Len() != before {
		t.Errorf("status %d, %d octets were read", w.Code, before-body.Len())
	}
}

// DAV clients send a body to the well-known URIs, and follow the redirect on the same connection.
func TestUnusedBodyKeepsConnection(t *testing.T) {
	s := newServer(t, nil)
	s.Register(Route{Pattern: "PROPFIND /start", Handler: func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }})
	server := httptest.NewServer(s.Handler())
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	responses := bufio.NewReader(conn)
	for i := range 100 {
		if _, err := io.WriteString(conn, "PROPFIND /start HTTP/1.1\r\nHost: localhost\r\nContent-Length: 4\r\n\r\nbody"); err != nil {
			t.Fatalf("request %d: %v", i, err)
		}
		resp, err := http.ReadResponse(responses, nil)
		if err != nil || resp.StatusCode != http.StatusNoContent {
			t.Fatalf("request %d: %v, %v", i, resp, err)
		}
	}
}
