// Package dav serves calendars and address books over CalDAV (RFC 4791) and CardDAV (RFC 6352), on top
// of WebDAV (RFC 4918) without locks. ID is an account's ID, which survives a rename:
//
//	/dav/principals/ID/
//	/dav/calendars/ID/COLLECTION/OBJECT
//	/dav/addressbooks/ID/COLLECTION/OBJECT
//
// A home also has the scheduling inbox and outbox (RFC 6638), the calendars that others share with the user,
// and the address book of colleagues; see role. Nobody has access to another account's home.
//
// Clients delete their copy of whatever seems to be gone. An unknown error is therefore status 503, a
// response that fails halfway aborts the connection, and a corrupt object stays in every listing.
//
// Methods, properties and reports are each in a table. docs/reference/limits.md lists the limits.
package dav

import (
	"context"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/httpd"
	usercal "github.com/covey-mail/covey/internal/calendar/calendars"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/keylimit"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/mailbox"
)

// Path is the root of all URLs.
const Path = "/dav/"

const (
	maxAccountRequests = 4 // more wait for queueTimeout
	queueTimeout       = 30 * time.Second
)

// Config configures a Handler. Only Memory may be nil.
type Config struct {
	Calendars, Contacts bool // the services to offer

	// Open returns an account's collections.
	Open func(*mailbox.Account) *collection.Store

	// ConvertContacts moves an older version's contacts into the default address book. It is called
	// before a request uses any address book.
	ConvertContacts func(context.Context, directory.Account, *mailbox.Account) error

	// Language returns the language for the names of an account's default collections.
	Language func(context.Context, directory.Account) *i18n.Language

	Directory *directory.Service
	Meetings  *meeting.Service
	Views     *usercal.Service

	// Aliases returns the other addresses that an account may send as.
	Aliases func(directory.Account, *mailbox.Account) []covey.Address

	Level  func() uint32 // of the cluster
	Memory *memory.Budget
	Logger *slog.Logger
}

// A Handler serves the requests below Path. It is safe for concurrent use.
type Handler struct {
	cfg     Config
	running *keylimit.Limiter[covey.AccountID]
	metrics metrics
}

// New returns a Handler.
func New(cfg Config) *Handler {
	return &Handler{cfg, keylimit.New[covey.AccountID](maxAccountRequests, queueTimeout), newMetrics()}
}

// Routes returns the routes to register. There are none if neither service is offered.
func (h *Handler) Routes() []httpd.Route {
	if !h.cfg.Calendars && !h.cfg.Contacts {
		return nil
	}
	return []httpd.Route{
		{Pattern: Path, Basic: h.serve},
		{Pattern: strings.TrimSuffix(Path, "/"), Basic: h.serve},
	}
}

func (h *Handler) offers(t *tree) bool {
	return (t != calendars || h.cfg.Calendars) && (t != addressBooks || h.cfg.Contacts)
}

// A method is an HTTP method with the levels at which it is allowed.
type method struct {
	levels level
	serve  func(*request) error
}

var methods = map[string]method{
	http.MethodGet:    {anyLevel, serveGet},
	http.MethodHead:   {anyLevel, serveGet},
	http.MethodPut:    {atObject | nowhere, servePut},
	http.MethodDelete: {anyLevel, serveDelete},
	http.MethodPost:   {atCollection, servePost},
	"COPY":            {anyLevel, serveMove},
	"MOVE":            {anyLevel, serveMove},
	"MKCOL":           {anyLevel, serveMkcol},
	"MKCALENDAR":      {anyLevel, serveMkcalendar},
	"PROPFIND":        {anyLevel, servePropfind},
	"PROPPATCH":       {anyLevel, serveProppatch},
	"REPORT":          {anyLevel, serveReport},
	"ACL":             {anyLevel, serveACL},
}

// allowHeader lists the methods, without one that was just rejected. Clients read it at a collection to
// learn what they can do with its members.
func allowHeader(at location, except string) string {
	names := append([]string{http.MethodOptions}, slices.Sorted(maps.Keys(methods))...)
	names = slices.DeleteFunc(names, func(name string) bool { return name == except || misplacedPost(name, at) })
	return strings.Join(names, ", ")
}

func misplacedPost(method string, at location) bool {
	return method == http.MethodPost && !at.plays(outbox)
}

func (h *Handler) setHeaders(header http.Header) {
	classes := "1, 3, access-control, extended-mkcol"
	if h.cfg.Calendars {
		classes += ", calendar-auto-schedule, calendar-access"
	}
	if h.cfg.Contacts {
		classes += ", addressbook"
	}
	header.Set("DAV", classes)
	header.Set("Cache-Control", "private, no-cache, no-transform")
	// The content comes from users, and the origin is webmail's.
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Content-Security-Policy", "default-src 'none'; sandbox")
}

// serve implements httpd.Route.Basic.
func (h *Handler) serve(w http.ResponseWriter, r *http.Request, a directory.Account, mail *mailbox.Account) error {
	start := time.Now()
	h.setHeaders(w.Header())
	q := &request{
		Request: r,
		handler: h,
		user:    &principal{Account: a, mail: mail, store: h.cfg.Open(mail)},
		view:    h.cfg.Views.For(a),
		out:     newResponse(w),
		memory:  allowance{reservation: h.cfg.Memory.Empty()},
	}
	defer q.memory.reservation.Release()
	err := h.dispatch(q)
	if err == nil {
		err = q.out.finish()
	}
	rejected := rejectionOf(err, q.target)
	h.metrics.observe(q, err, rejected, time.Since(start))
	switch {
	case err == nil:
		return nil
	case q.out.started:
		if !q.abandoned() {
			h.cfg.Logger.Warn("aborted a DAV response", "account", a.Address.String(), "err", err)
		}
		panic(http.ErrAbortHandler)
	}
	w.Header().Del("ETag")
	if rejected == nil {
		return err
	}
	if rejected.status == http.StatusMethodNotAllowed {
		w.Header().Set("Allow", allowHeader(q.target, r.Method))
	}
	rejected.send(w)
	return nil
}

func (h *Handler) dispatch(q *request) (err error) {
	q.target = parsePath(q.URL.EscapedPath())
	if _, err := q.ownerOf(q.target); err != nil {
		return err
	}
	if q.Method == http.MethodOptions {
		q.out.Header().Set("Allow", allowHeader(q.target, ""))
		return nil
	}
	m := methods[q.Method]
	if !q.target.is(m.levels) || misplacedPost(q.Method, q.target) {
		return reject(http.StatusMethodNotAllowed, "the method is not allowed here")
	}
	if err := feature.Collections.Require(h.cfg.Level()); err != nil {
		return err // the address book would look empty, because nothing is converted yet
	}
	release, ok := h.running.Acquire(q.Context(), q.user.ID)
	if !ok {
		return covey.Errorf(covey.Limit, "the account has too many requests in progress")
	}
	defer release()
	if err := q.memory.keep(q.Context(), baseMemory); err != nil {
		return err
	}
	q.ifLists, err = parseIf(q)
	if err != nil {
		return err
	}
	q.out.startClock()
	return m.serve(q)
}
