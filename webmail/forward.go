package webmail

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

const (
	forwardTimeout  = 10 * time.Second       // in which another node is looked for
	retryDelay      = 100 * time.Millisecond // before the next try
	responseTimeout = 2 * time.Minute        // for the other node to begin its answer

	maxPeerConns = 512 // requests to one node at a time; others wait

	maxReplayBody   = 64 << 10 // octets of a body that is kept to be sent again
	maxReplayBodies = 512      // such bodies at a time
)

// Headers between nodes. What a browser sends under these names is not passed on.
const (
	remoteHeader     = "Covey-Remote" // the address of the browser
	tlsHeader        = "Covey-Tls"    // there if it came over TLS
	notHandledHeader = "Covey-None"   // in an answer: nothing was done, and another node may do it
)

// forwardedHeaders are those of browsers that matter to the home node.
var forwardedHeaders = []string{"Accept-Encoding", "Content-Type", "Cookie", "Sec-Purpose", "User-Agent"}

// errNotLeader says that a node cannot serve an account, and has done nothing.
var errNotLeader = covey.Errorf(covey.Unavailable, "the mail is not there")

// route has a request answered by the node that has the user's mail.
func (s *Server) route(w http.ResponseWriter, r *http.Request) {
	t, ok := tokenOf(r)
	if !ok {
		s.redirectToLogin(w, r, s.client(r))
		return
	}
	a, err := s.cfg.Directory.ByID(r.Context(), t.account)
	if errors.Is(err, covey.NotFound) {
		s.redirectToLogin(w, r, s.client(r))
		return
	}
	c := s.client(r)
	if err == nil {
		err = s.tryLeader(w, r, c, a)
	}
	if err != nil && r.Context().Err() == nil {
		s.log.Warn("request could not be passed on", "account", a.Address.String(), "shard", a.Shard, "err", err)
		s.renderer.renderError(w, r, userError{
			Status: http.StatusServiceUnavailable, Text: "Your mail cannot be reached at the moment. Go back and try again: nothing is done twice.",
		})
	}
}

// tryLeader tries nodes until one has answered. It returns an error if none has.
func (s *Server) tryLeader(w http.ResponseWriter, r *http.Request, c client, a directory.Account) error {
	again, free, err := s.replayable(r)
	if err != nil {
		return nil // the browser is gone
	}
	defer free()
	ctx, cancel := context.WithTimeout(r.Context(), forwardTimeout)
	defer cancel()
	for {
		node, err := s.cfg.Nodes.Leader(ctx, a.Shard)
		if err == nil && node == 0 {
			err = s.serveAccount(w, r, c, a)
		} else if err == nil {
			err = s.forward(w, r, c, node)
		}
		if err == nil {
			return nil
		}
		if covey.KindOf(err) != covey.Unavailable || !again() {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(retryDelay):
		}
	}
}

// replayable makes a short body one that can be sent again. again does that; it reports whether it
// could. A long one can be sent as long as nobody has begun to read it: a node that is dead has not.
func (s *Server) replayable(r *http.Request) (again func() bool, free func(), err error) {
	free = func() {}
	if r.Body == nil || r.Body == http.NoBody {
		return func() bool { return true }, free, nil
	}
	if r.ContentLength < 0 || r.ContentLength > maxReplayBody {
		return watchBody(r), free, nil
	}
	select {
	case s.replaySlots <- struct{}{}:
		free = func() { <-s.replaySlots }
	default:
		return watchBody(r), free, nil
	}
	b, err := io.ReadAll(io.LimitReader(r.Body, maxReplayBody))
	if err != nil {
		free()
		return nil, nil, err
	}
	again = func() bool {
		r.Body = io.NopCloser(bytes.NewReader(b))
		return true
	}
	again()
	return again, free, nil
}

// A watchedBody knows whether somebody has begun to read it.
type watchedBody struct {
	io.ReadCloser
	started atomic.Bool
}

// Read implements io.Reader.
func (b *watchedBody) Read(p []byte) (int, error) {
	b.started.Store(true)
	return b.ReadCloser.Read(p)
}

// watchBody returns a function that reports whether the body of a request is whole.
func watchBody(r *http.Request) func() bool {
	b := &watchedBody{ReadCloser: r.Body}
	r.Body = b
	return func() bool { return !b.started.Load() }
}

// newPeerTransport returns what carries requests to other nodes. The host of a URL is the number of
// a node.
func (s *Server) newPeerTransport() *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			host, _, _ := net.SplitHostPort(addr)
			id, err := strconv.ParseUint(host, 10, 64)
			if err != nil {
				return nil, covey.Errorf(covey.Invalid, "node %q", host)
			}
			return s.cfg.Nodes.Dial(ctx, covey.NodeID(id))
		},
		DisableCompression: true, MaxIdleConnsPerHost: 32, MaxConnsPerHost: maxPeerConns, IdleConnTimeout: idleTimeout / 2, ResponseHeaderTimeout: responseTimeout,
		ExpectContinueTimeout: responseTimeout,
	}
}

// forward passes a request to another node, and its answer back. An error means that the browser
// has got nothing yet.
func (s *Server) forward(w http.ResponseWriter, r *http.Request, c client, to covey.NodeID) error {
	url := *r.URL
	url.Scheme, url.Host = "http", strconv.FormatUint(uint64(to), 10)
	out := (&http.Request{Method: r.Method, URL: &url, Host: r.Host, Header: make(http.Header), ContentLength: r.ContentLength}).WithContext(r.Context())
	if r.ContentLength != 0 {
		out.Body = io.NopCloser(r.Body)
		out.Header.Set("Expect", "100-continue") // so that a node which cannot do it leaves the body here
	}
	for _, name := range forwardedHeaders {
		if v := r.Header.Values(name); len(v) > 0 {
			out.Header[name] = v
		}
	}
	out.Header.Set(remoteHeader, c.remote.String())
	if c.tls {
		out.Header.Set(tlsHeader, "1")
	}
	resp, err := s.peerTransport.RoundTrip(out)
	if err != nil {
		return covey.Errorf(covey.Unavailable, "node %s: %w", to, err)
	}
	defer resp.Body.Close()
	if resp.Header.Get(notHandledHeader) != "" {
		return errNotLeader
	}
	resp.Header.Del("Connection")
	for name, v := range resp.Header {
		w.Header()[name] = v
	}
	w.WriteHeader(resp.StatusCode)
	if _, err := io.Copy(w, resp.Body); err != nil {
		panic(http.ErrAbortHandler) // the browser must not take a part for the whole
	}
	return nil
}

// serveForwarded answers what send passes on.
func (s *Server) serveForwarded(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == relayPath && r.Header.Get("Upgrade") == relayProtocol { // which no browser can have passed on
		s.serveRelay(w)
		return
	}
	c := client{tls: r.Header.Get(tlsHeader) != ""}
	c.remote, _ = netip.ParseAddr(r.Header.Get(remoteHeader)) // not valid: by a Unix socket
	t, ok := tokenOf(r)
	a, err := s.cfg.Directory.ByID(r.Context(), t.account)
	if err == nil && ok {
		err = s.serveAccount(w, r, c, a)
	}
	if err != nil || !ok {
		s.log.Debug("request of another node refused", "err", err)
		w.Header().Set(notHandledHeader, "1")
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}
