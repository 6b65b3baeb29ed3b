package node

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/covey-mail/covey"
)

// A startup answers on the metrics listeners while the node starts, which can take as long as other
// nodes are down. The zero value is ready to use.
type startup struct {
	activity  atomic.Pointer[string]       // what the node is doing or waiting for
	started   atomic.Pointer[http.Handler] // takes over once the node has all its parts
	listening []Listening
}

// report sets the reason that /readyz gives.
func (s *startup) report(activity string) { s.activity.Store(&activity) }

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

func (s *startup) err() error {
	if activity := s.activity.Load(); activity != nil {
		return covey.Errorf(covey.Unavailable, "starting: %s", *activity)
	}
	return covey.Errorf(covey.Unavailable, "starting")
}

// openMetrics opens and serves the metrics listeners.
func (n *Node) openMetrics(context.Context) error {
	n.servers.log = n.newServerLogger()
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
