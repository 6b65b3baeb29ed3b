package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
	"github.com/covey-mail/covey/node/internal/probe"
)

// health serves /metrics, /healthz, /readyz, /status.json and, if enabled, pprof. It has no
// authentication and is meant for loopback.
type health struct {
	reg      *prometheus.Registry
	ready    func() error    // nil if the node can serve clients
	warnings func() []string // warnings that do not affect readiness
	debug    bool

	// replicas is the additional check of /readyz?replicas; see probe.Probe.Check.
	replicas func(context.Context) (warning string, err error)

	// status returns what covey status shows.
	status func(context.Context) (any, error)
}

func (h health) handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(h.reg, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, "ok")
	})
	mux.HandleFunc("GET /readyz", h.serveReady)
	mux.HandleFunc("GET /status.json", func(w http.ResponseWriter, r *http.Request) {
		s, err := h.status(r.Context())
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		enc := json.NewEncoder(w)
		enc.SetIndent("", "  ")
		_ = enc.Encode(s) // the client may have disconnected
	})
	if h.debug {
		mux.HandleFunc("GET /debug/pprof/", pprof.Index)
		mux.HandleFunc("GET /debug/pprof/cmdline", pprof.Cmdline)
		mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
		mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	}
	return mux
}

func (h health) serveReady(w http.ResponseWriter, r *http.Request) {
	var warning string
	err := h.ready()
	if err == nil && r.URL.Query().Has("replicas") {
		warning, err = h.replicas(r.Context())
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ready")
	if warning != "" {
		fmt.Fprintln(w, warning)
	}
	for _, note := range h.warnings() {
		fmt.Fprintln(w, note)
	}
}

// startProbe runs before startAdmin, because other nodes take one that describes its shards but has no
// probe for an older version.
func (n *Node) startProbe(context.Context) error {
	n.probe = probe.New(probe.Config{
		Self: n.dataDir.ID, Links: n.links, Member: n.member, Host: n.engine.host, Directory: n.engine.directory, Ready: n.readyErr, Logger: n.log,
	})
	n.startJobs(afterProbe)
	return nil
}

// serveHealth gives the metrics listeners all their routes.
func (n *Node) serveHealth() {
	h := health{
		reg: n.metrics, ready: n.readyErr, replicas: n.probe.Check, warnings: n.warnings, debug: n.cfg.Node.Debug,
		status: func(ctx context.Context) (any, error) { return n.control.Status(ctx, admin.Empty{}) },
	}
	n.startup.started.Store(new(h.handler()))
}

// readyErr returns nil if this node can serve clients, and otherwise the reason why not.
func (n *Node) readyErr() error {
	select {
	case <-n.engine.stopped:
		return covey.Errorf(covey.Unavailable, "the storage engine has stopped; see the log")
	default:
	}
	if n.links.Removed() { // checked first, because a removed node may never finish starting
		return control.ErrRemoved
	}
	if err := n.links.Lineage().Err(); err != nil {
		return err
	}
	if !n.ready.Load() {
		return covey.Errorf(covey.Unavailable, "starting or stopping")
	}
	if (repairHost{n}).unusable(covey.DirectoryShard) {
		return covey.Errorf(covey.Unavailable, "the directory on this node is damaged; see covey status")
	}
	if err := n.engine.upkeep.Converter.Ready(); err != nil {
		return err
	}
	return n.member.Fit()
}

// warnings describes problems that do not affect this node's readiness, either because all nodes
// have them or because this node can forward clients to a healthy one.
func (n *Node) warnings() (lines []string) {
	if note := n.member.Leaderless(); note != "" {
		lines = append(lines, note)
	}
	if since, full := n.disk.fullSince(); full {
		when := "since before the last start"
		if !since.IsZero() {
			when = "since " + since.Format(time.DateTime)
		}
		lines = append(lines, fmt.Sprintf("the disk of this node has been full %s: it stores no new mail, and nodes with free space lead its shards; free some space in %s", when, n.dataDir.Dir))
	}
	if full := n.member.Full(); full != "" {
		lines = append(lines, full)
	}
	lines = append(lines, n.control.Clocks()...)
	for _, l := range n.member.Lags() {
		lines = append(lines, n.member.Explain(l))
	}
	if problem := n.accounts.Problem(); problem != "" {
		lines = append(lines, problem)
	}
	return lines
}

// openConnections returns the number of open client connections.
func openConnections(m *serve.Metrics) (total uint64) {
	open := make(chan prometheus.Metric)
	go func() { // ends when the loop below has drained the channel
		m.Open.Collect(open)
		close(open)
	}()
	for m := range open {
		var v dto.Metric
		if m.Write(&v) == nil {
			total += uint64(max(v.GetGauge().GetValue(), 0))
		}
	}
	return total
}
