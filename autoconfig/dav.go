package autoconfig

import (
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// DAV describes the built-in CalDAV and CardDAV server. The zero value offers neither.
type DAV struct {
	Calendars, Contacts bool

	Path   string // the context path (RFC 6764 section 4), such as "/dav/"
	Origin string // the scheme and host of a proxy; if empty, clients connect to the HTTPS port
}

// DAVURL returns the URL of the calendar and contacts server, or "" if there is none or it is unknown.
func (s Settings) DAVURL() string {
	switch {
	case !s.DAV.Calendars && !s.DAV.Contacts:
		return ""
	case s.DAV.Origin != "":
		return s.DAV.Origin + s.DAV.Path
	case s.Ports.HTTPS == 0:
		return ""
	}
	host := net.JoinHostPort(s.Host, strconv.Itoa(s.Ports.HTTPS))
	return "https://" + strings.TrimSuffix(host, ":443") + s.DAV.Path
}

// A DAVServer is where clients reach CalDAV or CardDAV over TLS.
type DAVServer struct {
	Protocol Protocol
	Host     string
	Port     int
}

// DAVServers returns the DAV services that clients can be set up for automatically.
func (s Settings) DAVServers() (list []DAVServer) {
	u, err := url.Parse(s.DAVURL())
	if err != nil || u.Scheme != "https" {
		return nil
	}
	port, err := strconv.Atoi(u.Port())
	if err != nil {
		port = 443
	}
	if s.DAV.Calendars {
		list = append(list, DAVServer{CalDAV, u.Hostname(), port})
	}
	if s.DAV.Contacts {
		list = append(list, DAVServer{CardDAV, u.Hostname(), port})
	}
	return list
}

// davRoutes returns the routes that redirect a service's well-known URI to the server at target, or else
// to the built-in one (RFC 6764 section 5). They accept every method: clients usually begin with PROPFIND.
func (s Site) davRoutes(service, target string) []Route {
	redirect := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-cache") // or a client would remember the 301 after the setting has changed
		switch {
		case target != "":
			http.Redirect(w, r, target, http.StatusMovedPermanently)
		case s.DAVPath == "":
			http.NotFound(w, r)
		case r.Method == http.MethodGet || r.Method == http.MethodHead:
			http.Redirect(w, r, s.DAVPath, http.StatusMovedPermanently)
		default: // after a 301, some HTTP libraries drop the body or switch to GET
			http.Redirect(w, r, s.DAVPath, http.StatusTemporaryRedirect)
		}
	}
	path := "/.well-known/" + service
	return []Route{{Pattern: path, Handler: redirect, AllowHTTP: true}, {Pattern: path + "/{$}", Handler: redirect, AllowHTTP: true}}
}

// davRootRoutes returns the route for clients that look for their principal at "/". There is none if a
// service is external, because only the well-known URIs show which service a client wants.
func (s Site) davRootRoutes() []Route {
	if s.DAVPath == "" || s.CalDAV != "" || s.CardDAV != "" {
		return nil
	}
	return []Route{{Pattern: "PROPFIND /{$}", Handler: http.RedirectHandler(s.DAVPath, http.StatusTemporaryRedirect).ServeHTTP}}
}
