// Package api serves the HTTP API for administration under /api/v1, and its OpenAPI document.
//
// The API decides nothing about permissions. It authenticates a bearer token, and calls the
// operations of node/control on the token's behalf. Cookies are ignored.
//
// The types in this package are the published format. They are separate from those of node/admin,
// which may change with the command line tool. Fields may be added, but not renamed or removed.
//
// Package huma validates requests and generates the document from the types. Its defaults would
// repeat rejected values in errors, including passwords; see cleanProblem.
package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/node/control"
)

const (
	basePath     = "/api/v1"
	documentPath = basePath + "/openapi.json"
)

// Config configures a Server. Control and ClientOf are required.
type Config struct {
	Control  *control.Server
	ClientOf func(context.Context) httpd.Client // where a request comes from, given its context
	Logger   *slog.Logger                       // nil discards logs
}

// A Server is the HTTP handler for the paths under /api/. It is safe for concurrent use.
type Server struct {
	cfg      Config
	log      *slog.Logger
	mux      *http.ServeMux
	huma     huma.API
	document func() ([]byte, error)

	pending     pendingRequests
	short, long requestClass
}

// New returns a Server. It does no I/O and starts nothing.
func New(cfg Config) *Server {
	s := &Server{
		cfg: cfg, log: cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)).With("component", "api"), mux: http.NewServeMux(),
		short: requestClass{make(chan struct{}, maxRunning), requestTimeout},
		long:  requestClass{make(chan struct{}, maxRunningLong), longTimeout},
	}
	s.huma = humago.New(s.mux, huma.Config{
		OpenAPI: &huma.OpenAPI{
			Info:     &huma.Info{Title: "Covey administration API", Version: "1"},
			Security: []map[string][]string{{"token": {}}},
			Components: &huma.Components{SecuritySchemes: map[string]*huma.SecurityScheme{
				"token": {Type: "http", Scheme: "bearer", Description: "A token from `covey token create`."},
			}},
		},
		Formats:                      map[string]huma.Format{"application/json": jsonFormat(), "json": jsonFormat()},
		Transformers:                 []huma.Transformer{cleanProblem},
		RejectUnknownQueryParameters: true, // a misspelled filter must not select everything
	})
	// huma's own route for the document fills its cache without a lock.
	s.document = sync.OnceValues(func() ([]byte, error) { return json.Marshal(s.huma.OpenAPI()) })
	s.addDomains()
	s.addAccounts()
	s.addInvitations()
	s.addRoles()
	mailRoutes{s}.register()
	mailRules{s}.register()
	storedMail{s}.register()
	s.addSessions()
	s.addSecure()
	lockouts{s}.register()
	s.addLeaving()
	s.addShares()
	s.addExceptions()
	s.addAliases()
	s.addQueue()
	receivers{s}.register()
	s.addSending()
	s.addQuota()
	s.addSpam()
	s.addTrace()
	s.addNodes()
	s.addCluster()
	s.addCompaction()
	s.addPair()
	s.addSettings()
	s.addBackups()
	s.addUndelete()
	s.addAudit()
	return s
}

// ServeHTTP implements http.Handler. The listener must use TLS unless it is on loopback or a Unix
// socket.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	defer s.recoverPanic(w, r)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
	setWriteDeadline(w, authTimeout+waitTimeout+bodyTimeout)
	if r.URL.Path == documentPath {
		s.serveDocument(w, r)
		return
	}
	client := s.cfg.ClientOf(r.Context())
	if !s.pending.add(client.Remote) {
		w.Header().Set("Retry-After", "1")
		Reject(w, r, http.StatusTooManyRequests, "Too many concurrent requests.")
		return
	}
	defer s.pending.remove(client.Remote)
	caller, ok := s.authenticate(w, r, client)
	if !ok {
		return
	}
	if _, pattern := s.mux.Handler(r); pattern == "" {
		s.rejectUnrouted(w, r)
		return
	}
	s.mux.ServeHTTP(w, r.WithContext(control.WithCaller(r.Context(), caller)))
}

func (s *Server) serveDocument(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		rejectMethod(w, r, []string{http.MethodGet, http.MethodHead})
		return
	}
	b, err := s.document()
	if err != nil {
		panic(err) // the document depends only on the types
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(b) // the client has gone
}

// authenticate verifies the bearer token (RFC 6750), or responds with an error. Verification brings
// this node's directory up to date, so the request sees changes made through other nodes.
func (s *Server) authenticate(w http.ResponseWriter, r *http.Request, client httpd.Client) (control.Caller, bool) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if token = strings.TrimSpace(token); !strings.EqualFold(scheme, "Bearer") || token == "" {
		w.Header().Set("WWW-Authenticate", `Bearer realm="covey"`)
		Reject(w, r, http.StatusUnauthorized, "Send an API token in the header Authorization: Bearer TOKEN.")
		return control.Caller{}, false
	}
	ctx, cancel := context.WithTimeout(r.Context(), authTimeout)
	defer cancel()
	caller, err := s.cfg.Control.TokenCaller(ctx, logon.Conn{Remote: client.Remote, Protocol: "api", Secure: true, TLS: client.TLS}, token)
	if err == nil {
		return caller, true
	}
	if errors.Is(err, directory.ErrSuspended) {
		Reject(w, r, http.StatusForbidden, "The token's domain is suspended.")
		return control.Caller{}, false
	}
	switch covey.KindOf(err) {
	case covey.Denied:
		w.Header().Set("WWW-Authenticate", `Bearer realm="covey", error="invalid_token"`)
		Reject(w, r, http.StatusUnauthorized, "The token is unknown, expired or revoked.")
	case covey.Limit:
		w.Header().Set("Retry-After", "60") // the window of the per-address limit
		Reject(w, r, http.StatusTooManyRequests, "Too many failed logins. Try again later.")
	default:
		s.log.Info("cannot verify a token", "remote", client.Remote, "err", err)
		Reject(w, r, http.StatusServiceUnavailable, "The cluster cannot verify tokens right now. Try again shortly.")
	}
	return control.Caller{}, false
}

// rejectUnrouted replaces the 404 and 405 responses of http.ServeMux, which are plain text.
func (s *Server) rejectUnrouted(w http.ResponseWriter, r *http.Request) {
	var allowed []string
	for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
		if _, pattern := s.mux.Handler(&http.Request{Method: method, URL: r.URL}); pattern != "" {
			allowed = append(allowed, method)
		}
	}
	if len(allowed) == 0 {
		Reject(w, r, http.StatusNotFound, "There is no such route. See "+documentPath+".")
		return
	}
	rejectMethod(w, r, allowed)
}

func rejectMethod(w http.ResponseWriter, r *http.Request, allowed []string) {
	list := strings.Join(allowed, ", ")
	w.Header().Set("Allow", list)
	Reject(w, r, http.StatusMethodNotAllowed, "This route allows only "+list+".")
}

// recoverPanic logs a handler's panic and responds with an error. Handlers return their response
// instead of writing it, so nothing has been sent unless the connection has failed.
func (s *Server) recoverPanic(w http.ResponseWriter, r *http.Request) {
	v := recover()
	if v == nil {
		return
	}
	if err, ok := v.(error); ok && errors.Is(err, errWrite) { // huma panics if it cannot write a response
		panic(http.ErrAbortHandler)
	}
	s.log.Error("request panicked", "path", textclean.Line(r.URL.Path, 200), "panic", v, "stack", string(debug.Stack()))
	Reject(w, r, http.StatusInternalServerError, control.Message(covey.Internal))
}
