package nodetest

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// An apiClient calls one node's HTTP API with one token.
type apiClient struct {
	t     testing.TB
	n     *Node
	token string
}

// An apiReply is a response whose body has been read.
type apiReply struct {
	status int
	header http.Header
	text   string
	json   map[string]any
}

// startAPI starts a cluster with the test accounts, and returns an operator's client for the first
// node. Outbound mail is held, so it stays in the queue.
func startAPI(t *testing.T, nodes int) (*Cluster, apiClient) {
	t.Helper()
	dns := dnsstub.Start(t, time.Minute)
	c := Started(t, nodes, Options{Shards: 2, Configure: func(cfg *node.Config) {
		cfg.Listen.Console = []string{servertest.Address(t)}
		cfg.Outbound = node.OutboundConfig{Resolver: []string{dns.Addr()}, Source: []string{"127.0.0.1"}}
	}})
	n := c.Nodes()[0]
	op := newAPIClient(t, n, admin.Operator)
	op.want(204, "PUT /cluster/outbound-hold", "")
	return c, op
}

func newAPIClient(t testing.TB, n *Node, role admin.Role, domains ...string) apiClient {
	t.Helper()
	var token admin.NewToken
	WaitFor(t, "the cluster supports tokens", func() bool {
		var err error
		token, err = Run(t.Context(), n, ops.TokenCreate, admin.TokenRequest{Name: string(role), Role: role, Domains: domains})
		return err == nil
	})
	return apiClient{t, n, token.Secret}
}

// try sends a request such as "GET /domains". Headers are given as pairs of name and value.
func (c apiClient) try(request, body string, headers ...string) (r apiReply, err error) {
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(c.t.Context(), method, "http://"+c.n.Config.Listen.Console[0]+"/api/v1"+path, strings.NewReader(body))
	if err != nil {
		return r, err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	transport := &http.Transport{ExpectContinueTimeout: waitTimeout}
	defer transport.CloseIdleConnections()
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return r, err
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	r = apiReply{status: resp.StatusCode, header: resp.Header, text: string(b)}
	_ = json.Unmarshal(b, &r.json) // some responses have no body
	if r.status >= 400 && (r.header.Get("Content-Type") != "application/problem+json" || r.json["status"] != float64(r.status) || r.json["detail"] == nil) {
		c.t.Errorf("%s: status %d is not an RFC 9457 problem: %v %s", request, r.status, r.header, r.text)
	}
	return r, err
}

// do is like try, but repeats a request for as long as the cluster is unavailable.
func (c apiClient) do(request, body string, headers ...string) (r apiReply) {
	c.t.Helper()
	WaitFor(c.t, request+" is served", func() bool {
		var err error
		if r, err = c.try(request, body, headers...); err != nil {
			c.t.Fatalf("%s: %v", request, err)
		}
		return r.status != http.StatusServiceUnavailable
	})
	return r
}

// want checks a request's status, and that the response contains each of the texts.
func (c apiClient) want(status int, request, body string, texts ...string) apiReply {
	c.t.Helper()
	r := c.do(request, body)
	if r.status != status {
		c.t.Errorf("%s %s: status %d, want %d: %s", request, body, r.status, status, r.text)
		return r
	}
	for _, text := range texts {
		if !strings.Contains(r.text, text) {
			c.t.Errorf("%s: no %s in %s", request, text, r.text)
		}
	}
	return r
}

// list pages through a list whose path ends in ? or &, and returns one field of each item.
func (c apiClient) list(path string, limit int, field string) (values []string) {
	c.t.Helper()
	for cursor := ""; len(values) < 1000; {
		r := c.want(200, fmt.Sprintf("GET %slimit=%d&cursor=%s", path, limit, cursor), "")
		items, ok := r.json["items"].([]any)
		if !ok || len(items) > limit {
			c.t.Fatalf("%s: invalid page %s", path, r.text)
		}
		for _, item := range items {
			values = append(values, fmt.Sprint(item.(map[string]any)[field]))
		}
		if cursor, _ = r.json["next_cursor"].(string); cursor == "" {
			break
		}
	}
	return values
}

// queueMail submits a message from a test account to another server.
func (c apiClient) queueMail(user, to string) {
	c.t.Helper()
	login := base64.StdEncoding.EncodeToString([]byte("\x00" + user + "\x00secret"))
	WaitFor(c.t, "a message is accepted", func() bool {
		d, err := c.n.Dial("submission")
		if err != nil {
			return false
		}
		defer d.Close()
		_, err = d.Ask("EHLO client.example.net", "AUTH PLAIN "+login, "MAIL FROM:<"+user+">", "RCPT TO:<"+to+">", "DATA", "From: "+user+"\r\n\r\nbody\r\n.")
		return err == nil
	})
}
