package autoconfig

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
)

// A Site serves the documents, without authentication.
type Site struct {
	Local    func(domain string) bool // reports whether a domain belongs to the cluster
	Settings func() Settings
	Policy   func(context.Context) (Policy, error)

	// ProfileSettings, if not nil, replaces Settings for the Apple profile, whose URL the user chooses.
	ProfileSettings func(*http.Request) Settings

	// DomainHost, if not nil, returns the host name that replaces Settings.Host for a domain, or "".
	DomainHost func(domain string) string

	CalDAV, CardDAV string // the URLs of external calendar and contacts servers; empty if there is none
	DAVPath         string // the path of the built-in server, for a service without such a URL; may be empty
}

// A Route is a handler and its http.ServeMux pattern.
type Route struct {
	Pattern   string
	Handler   http.HandlerFunc
	AllowHTTP bool // clients also request it without TLS, and send no credentials
	AnyCase   bool // the pattern is in lower case, and the server should match paths in any case
}

// Routes returns the routes to register.
func (s Site) Routes() []Route {
	routes := slices.Concat(s.davRoutes("caldav", s.CalDAV), s.davRoutes("carddav", s.CardDAV), s.davRootRoutes(), absentRoutes(), []Route{
		{Pattern: "GET /.well-known/mta-sts.txt", Handler: s.servePolicy},
		{Pattern: "GET /mail/config-v1.1.xml", Handler: s.serveThunderbird, AllowHTTP: true},
		{Pattern: "GET /.well-known/autoconfig/mail/config-v1.1.xml", Handler: s.serveThunderbird, AllowHTTP: true},
		{Pattern: "POST /autodiscover/autodiscover.xml", Handler: s.serveOutlook},
		{Pattern: "GET /autodiscover/autodiscover.xml", Handler: s.serveOutlook}, // Outlook looks for a redirect to HTTPS
		{Pattern: "GET /autodiscover/autodiscover.json", Handler: s.serveOutlookURL},
		{Pattern: "GET /autodiscover/autodiscover.json/{$}", Handler: s.serveOutlookURL},
		{Pattern: "GET /autodiscover/autodiscover.json/v1.0/{address...}", Handler: s.serveOutlookURL},
		{Pattern: "GET /mail.mobileconfig", Handler: s.serveProfile},
	})
	for i := range routes {
		routes[i].AnyCase = true
	}
	return append(routes, // the usual spellings, for a server that ignores AnyCase
		Route{Pattern: "POST /Autodiscover/Autodiscover.xml", Handler: s.serveOutlook},
		Route{Pattern: "POST /AutoDiscover/AutoDiscover.xml", Handler: s.serveOutlook},
	)
}

// absentRoutes returns routes that respond with 404 to what clients and crawlers request on their own.
// They would take a login page for the service, or prompt the user for a password.
func absentRoutes() (routes []Route) {
	for _, path := range []string{
		"/.well-known/", "/autodiscover/", "/microsoft-server-activesync/", "/ews/", "/mapi/", "/oab/", "/rpc/", "/principals/",
		"/robots.txt", "/sitemap.xml", "/favicon.ico", "/apple-touch-icon.png", "/apple-touch-icon-precomposed.png", "/apple-app-site-association",
	} {
		routes = append(routes, Route{Pattern: path, Handler: http.NotFound, AllowHTTP: true})
		if bare, ok := strings.CutSuffix(path, "/"); ok {
			routes = append(routes, Route{Pattern: bare, Handler: http.NotFound, AllowHTTP: true})
		}
	}
	return routes
}

const xmlType = "application/xml; charset=utf-8"

func respond(w http.ResponseWriter, contentType string, body []byte) {
	h := w.Header()
	h.Set("Content-Type", contentType)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	_, _ = w.Write(body) // the client may have disconnected
}

// hostOf returns the host name that a request was sent to.
func hostOf(r *http.Request) string {
	return strings.TrimSuffix(strings.ToLower((&url.URL{Host: r.Host}).Hostname()), ".")
}

// addressOf returns the address in a request's query.
func addressOf(r *http.Request) (covey.Address, error) {
	return covey.ParseAddress(r.URL.Query().Get("emailaddress"))
}

func (s Site) forDomain(settings Settings, domain string) Settings {
	if s.DomainHost != nil {
		settings.Host = cmp.Or(s.DomainHost(domain), settings.Host)
	}
	return settings
}

func (s Site) servePolicy(w http.ResponseWriter, r *http.Request) {
	if domain, ok := strings.CutPrefix(hostOf(r), "mta-sts."); !ok || !s.Local(domain) {
		http.Error(w, "the policy is served at mta-sts.DOMAIN, for the domains of this server", http.StatusNotFound)
		return
	}
	p, err := s.Policy(r.Context())
	if err != nil { // senders keep their cached policy
		http.Error(w, "the policy is temporarily unavailable", http.StatusServiceUnavailable)
		return
	}
	respond(w, "text/plain; charset=utf-8", p.Text())
}

func (s Site) serveThunderbird(w http.ResponseWriter, r *http.Request) {
	domain := strings.TrimPrefix(hostOf(r), "autoconfig.")
	if a, err := addressOf(r); err == nil {
		domain = a.Domain
	}
	if !s.Local(domain) {
		http.Error(w, "unknown domain: add ?emailaddress=ADDRESS with a domain of this server", http.StatusNotFound)
		return
	}
	respond(w, xmlType, s.forDomain(s.Settings(), domain).Thunderbird(domain))
}

// serveOutlook reports errors in the document, with status 200, as the protocol requires.
func (s Site) serveOutlook(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxRequest+1))
	var a covey.Address
	if err == nil {
		a, err = parseAutodiscover(body)
	}
	switch {
	case errors.Is(err, errSchema):
		respond(w, xmlType, outlookError(codeUnknownSchema, err.Error()))
	case errors.Is(err, covey.TooBig):
		http.Error(w, err.Error(), http.StatusRequestEntityTooLarge)
	case err != nil:
		respond(w, xmlType, outlookError(codeInvalidRequest, err.Error()))
	case !s.Local(a.Domain):
		respond(w, xmlType, outlookError(codeUnknownAddress, "unknown domain"))
	default:
		respond(w, xmlType, s.forDomain(s.Settings(), a.Domain).Outlook(a.String()))
	}
}

// serveOutlookURL responds to Autodiscover version 2, which asks for the URL of one protocol. The only
// one here is version 1.
func (s Site) serveOutlookURL(w http.ResponseWriter, r *http.Request) {
	const protocol = "AutodiscoverV1"
	query := make(map[string]string)
	for name, values := range r.URL.Query() {
		query[strings.ToLower(name)] = values[0]
	}
	// A plus sign that was not escaped has become a space, so only the domain is parsed.
	address := cmp.Or(strings.TrimSuffix(r.PathValue("address"), "/"), query["email"])
	domain, err := covey.ParseDomain(address[strings.LastIndexByte(address, '@')+1:])
	if err != nil || !s.Local(domain) || !strings.EqualFold(query["protocol"], protocol) {
		http.Error(w, "only Protocol="+protocol+" is supported, for the domains of this server", http.StatusNotFound)
		return
	}
	to := url.URL{Scheme: "https", Host: r.Host, Path: "/autodiscover/autodiscover.xml"}
	if ports := s.Settings().Ports; to.Port() == strconv.Itoa(ports.HTTP) {
		if ports.HTTPS == 0 {
			to.Scheme = "http"
		} else {
			to.Host = net.JoinHostPort(to.Hostname(), strconv.Itoa(ports.HTTPS))
		}
	}
	body, _ := json.Marshal(map[string]string{"Protocol": protocol, "Url": to.String()}) // strings always encode
	respond(w, "application/json", body)
}

func (s Site) serveProfile(w http.ResponseWriter, r *http.Request) {
	switch a, err := addressOf(r); {
	case err != nil:
		http.Error(w, "add ?emailaddress=ADDRESS with your email address", http.StatusBadRequest)
	case !s.Local(a.Domain):
		http.Error(w, "unknown domain", http.StatusNotFound)
	case s.ProfileSettings != nil:
		s.forDomain(s.ProfileSettings(r), a.Domain).ServeProfile(w, a.String(), "")
	default:
		s.forDomain(s.Settings(), a.Domain).ServeProfile(w, a.String(), "")
	}
}
