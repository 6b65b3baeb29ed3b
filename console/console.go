// Package console serves the admin console: server-rendered pages with which administrators manage
// the cluster from a browser. It also mounts the HTTP API, which does its own authentication.
//
// The console decides nothing about permissions. Every page calls the operations of node/control as
// the logged-in administrator, and asks it which of them to offer. See DESIGN.md.
package console

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"runtime/debug"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/console/api"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/service/brand"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/node/control"
	"github.com/covey-mail/covey/sso"
)

// Config configures a Server. Control, Directory and Logon are required.
type Config struct {
	Control   *control.Server
	Directory *directory.Service // only for sessions and the brand; pages use Control
	Logon     *logon.Service
	SSO       *sso.Service // optional; enables OpenID Connect logins

	// API serves the paths under /api/. It must authenticate requests itself, and can pass their
	// context to ClientOf. If it is nil, those paths do not exist.
	API http.Handler

	// KnownHost reports whether a lowercase host name is a name of this server. IP addresses and
	// localhost are always accepted. It may be nil.
	KnownHost func(name string) bool

	Hostname string         // this node's name, which pages show
	Proxies  []netip.Prefix // reverse proxies that are trusted to report the client's address

	// Demo makes the overview say that this is a demo, and leave out what a demo lacks on purpose.
	Demo bool

	Now    func() time.Time // nil means time.Now
	Logger *slog.Logger     // nil discards logs
}

// A Server is the HTTP handler of the console listener. It is safe for concurrent use.
type Server struct {
	cfg      Config
	log      *slog.Logger
	renderer *renderer
	handler  http.Handler
	dnsPacer dnsPacer
}

// New returns a Server. It does no I/O and starts nothing.
func New(cfg Config) (*Server, error) {
	if cfg.Control == nil || cfg.Directory == nil || cfg.Logon == nil {
		return nil, covey.Errorf(covey.Invalid, "console: Control, Directory and Logon are required")
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	s := &Server{cfg: cfg, log: cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)).With("component", "console")}
	var err error
	if s.renderer, err = newRenderer(cfg.Now); err != nil {
		return nil, err
	}
	pages := http.NewServeMux()
	pages.Handle("GET "+webui.AssetPath, s.renderer.assets)
	pages.HandleFunc("GET "+brand.LogoPath, brand.Store{Directory: cfg.Directory}.ServeLogo)
	for _, rt := range routes() {
		pages.HandleFunc(rt.pattern, func(w http.ResponseWriter, r *http.Request) { s.serveRoute(rt, w, r) })
	}
	guard := http.NewCrossOriginProtection()
	guard.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.newRequest(w, r).fail(userError{http.StatusForbidden, "This request was blocked because it came from another website."})
	}))
	mux := http.NewServeMux()
	mux.Handle("/", guard.Handler(pages))
	mux.Handle("/api/", cmp.Or(cfg.API, http.NotFoundHandler()))
	s.handler = mux
	return s, nil
}

// ServeHTTP implements http.Handler. The listener must use TLS unless it is on loopback or a Unix
// socket.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	defer s.logPanic(r)
	if !s.acceptsHost(r.Host) {
		const text = "The console is not served under this host name. Use the node's host name or IP address, or add the name to [listen] console_hosts."
		if strings.HasPrefix(r.URL.Path, "/api/") {
			api.Reject(w, r, http.StatusMisdirectedRequest, text)
		} else {
			http.Error(w, text, http.StatusMisdirectedRequest)
		}
		return
	}
	peer, _ := netip.ParseAddrPort(r.RemoteAddr) // stays the zero value for a Unix socket
	client := httpd.Proxies(s.cfg.Proxies).Client(peer.Addr().Unmap().WithZone(""), r)
	s.handler.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), clientKey{}, client)))
}

// clientKey is the context key for a request's httpd.Client.
type clientKey struct{}

// ClientOf returns where a request comes from, given its context. It takes trusted proxies into
// account.
func ClientOf(ctx context.Context) httpd.Client {
	c, _ := ctx.Value(clientKey{}).(httpd.Client)
	return c
}

// acceptsHost reports whether a Host header names this server. Otherwise a website could point its
// own name at the listener (DNS rebinding), and guess passwords through a visitor's browser.
func (s *Server) acceptsHost(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil || host == "localhost" {
		return true
	}
	return host != "" && s.cfg.KnownHost != nil && s.cfg.KnownHost(host)
}

// logPanic logs a handler's panic and aborts the response.
func (s *Server) logPanic(r *http.Request) {
	v := recover()
	if v == nil {
		return
	}
	if v != http.ErrAbortHandler {
		s.log.Error("request panicked", "path", textclean.Line(r.URL.Path, 200), "panic", v, "stack", string(debug.Stack()))
	}
	panic(http.ErrAbortHandler)
}
