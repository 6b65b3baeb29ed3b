package node

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// A startup answers on the metrics listeners and the admin socket while the node starts, which can
// take as long as other nodes are down. The zero value is ready to use.
type startup struct {
	activity  atomic.Pointer[string]       // what the node is doing or waiting for
	started   atomic.Pointer[http.Handler] // takes over once the node has all its parts
	admin     atomic.Pointer[http.Handler] // the same for the admin socket
	progress  func(step string)            // System.Progress
	listening []Listening
}

// report sets the reason that /readyz and commands give.
func (s *startup) report(activity string) {
	previous := s.activity.Swap(&activity)
	changed := previous == nil || *previous != activity
	if changed && s.progress != nil {
		s.progress(activity)
	}
}

// announce returns a startup step that only calls report.
func (s *startup) announce(activity string) func(context.Context) error {
	return func(context.Context) error {
		s.report(activity)
		return nil
	}
}

// ServeHTTP implements http.Handler. Metrics are unavailable during startup, because their collectors
// read parts of the node that are still being built.
func (s *startup) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h := s.started.Load(); h != nil {
		(*h).ServeHTTP(w, r)
		return
	}
	if r.URL.Path == "/healthz" {
		fmt.Fprintln(w, "ok")
		return
	}
	http.Error(w, s.err().Error(), http.StatusServiceUnavailable)
}

// serveAdmin serves the admin socket. Until the node accepts operations, each fails with the current step.
// admin.Client recognizes that response by its status and content type, and may repeat the request.
func (s *startup) serveAdmin(w http.ResponseWriter, r *http.Request) {
	if h := s.admin.Load(); h != nil {
		(*h).ServeHTTP(w, r)
		return
	}
	// A client that is cut off while it sends cannot know that its request had no effect.
	_, _ = io.CopyN(io.Discard, r.Body, admin.MaxRequest)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusServiceUnavailable)
	_ = json.NewEncoder(w).Encode(admin.Error{Kind: covey.Unavailable, Message: "the node is " + s.err().Error()})
}

func (s *startup) err() error {
	if activity := s.activity.Load(); activity != nil {
		return covey.Errorf(covey.Unavailable, "starting: %s", *activity)
	}
	return covey.Errorf(covey.Unavailable, "starting")
}

// openStatusListeners opens and serves the admin socket and the metrics listeners.
func (n *Node) openStatusListeners(context.Context) error {
	n.servers.log = n.newServerLogger()
	socket, err := listenPrivate(n.dataDir.Dir, admin.SocketName)
	if err != nil {
		return fmt.Errorf("open admin socket: %w", err)
	}
	n.servers.admin = serveHTTP(socket, http.HandlerFunc(n.startup.serveAdmin), n.servers.log.With("component", "node"))
	mode, err := n.cfg.Listen.mode()
	if err != nil {
		return err
	}
	for _, addr := range n.cfg.Listen.Metrics {
		l, err := listen(addr, mode)
		if err != nil {
			return fmt.Errorf("[listen] metrics: %w%s", err, listenHint(err))
		}
		n.startup.listening = append(n.startup.listening, Listening{"metrics", address(l)})
		server := serveHTTP(n.proxied("metrics", l), &n.startup, n.servers.log.With("component", "node"))
		n.servers.metrics = append(n.servers.metrics, server)
	}
	return nil
}
