package webmail

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/httpd"
)

// Every route is tried with every kind of access. What is not listed here must be rejected.
func TestRoutesForDelegates(t *testing.T) {
	const (
		reading  = "GET /,GET /open,GET /search,GET /message,GET /frame,GET /file,GET /files,GET /source,GET /text,GET /folders,GET /news,GET /arrivals,GET /alive,GET /scheduled,"
		writing  = "GET /write,GET /picture,GET /people,GET /settings/signature,POST /settings/signature,"
		changing = "POST /act,POST /folders,GET /deleted,POST /deleted,POST /save,POST /keep,POST /settle,POST /attach,POST /discard,POST /undo,"
		sending  = "POST /send,"
		both     = "POST /later,GET /later,POST /schedule,POST /invitation,POST /unsubscribe,"
	)
	s := newSite(t)
	support := directorytest.Add(t, s.cfg.Directory, "support@example.org", secretHash)
	prefix := httpd.SharedPrefix(support.Address)
	for rights, allowed := range map[directory.Rights]string{
		{ReadOnly: true}:               reading,
		{ReadOnly: true, SendAs: true}: reading + writing + sending,
		{}:                             reading + writing + changing,
		{SendAs: true}:                 reading + writing + changing + sending + both,
	} {
		if err := s.cfg.Directory.SetShare(t.Context(), directory.Share{Owner: support.ID, Delegate: s.alice.ID, Rights: rights}); err != nil {
			t.Fatal(err)
		}
		s.do(prefix+httpd.OpenPath, nil)
		for route := range routes {
			method, path, _ := strings.Cut(route, " ")
			var form url.Values
			if method == http.MethodPost {
				form = url.Values{}
			}
			w := s.do(prefix+path, form)
			if got, want := w.Code != http.StatusForbidden, strings.Contains(allowed, route+","); got != want {
				t.Errorf("%s with %+v: status %d", route, rights, w.Code)
			}
			if to := w.Header().Get("Location"); to != "" && !strings.HasPrefix(to, prefix+"/") {
				t.Errorf("%s with %+v redirects to %s", route, rights, to)
			}
		}
	}
	for route := range delegateRoutes {
		if routes[route] == nil {
			t.Errorf("%s is not a route", route)
		}
	}
	for _, path := range []string{"/login", "/static/style.css", "//", "/../settings", "/%2e%2e/settings"} {
		if w := s.do(prefix+path, nil); w.Code != http.StatusNotFound {
			t.Errorf("%s: status %d", path, w.Code)
		}
	}
}

// The response is the same for a mailbox that is not shared and for one that does not exist.
func TestUnsharedMailbox(t *testing.T) {
	s := newSite(t)
	directorytest.Add(t, s.cfg.Directory, "support@example.org", secretHash)
	for _, name := range []string{"support@example.org", "nobody@example.org", "alice@example.org"} {
		if w := s.do("/shared/"+name+"/open", nil); w.Code != http.StatusSeeOther || w.Header().Get("Location") != "/" || w.Header().Get(accessHeader) != "removed" {
			t.Errorf("%s: status %d, %v", name, w.Code, w.Header())
		}
	}
}

func TestPrefixLinks(t *testing.T) {
	for page, want := range map[string]string{
		`<a class="x" href="/?a=b">`:                                    `<a class="x" href="/p/?a=b">`,
		`<form action="/act"><button formaction="/send"><img src="/f">`: `<form action="/p/act"><button formaction="/p/send"><img src="/p/f">`,
		`<a data-own href="/">`:                                         "",
		`<a title="x data-own" href="/">`:                               `<a title="x data-own" href="/p/">`,
		`<p>typed href="/x"</p><input value="/x" data-href="/x">`:       "",
		`<a href="//example.net/"><a href="#x"><a href="/p/x">`:         "",
		`<script src="/static/a.js"></script> > < "`:                    "",
	} {
		if want == "" {
			want = page
		}
		if got := string(prefixLinks([]byte(page), "/p")); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func FuzzPrefixLinks(f *testing.F) {
	f.Add(`<a href="/x" title="y">z</a>`)
	f.Fuzz(func(t *testing.T, page string) {
		const prefix = "\x00"
		if got := string(prefixLinks([]byte(page), prefix)); strings.ReplaceAll(got, prefix, "") != strings.ReplaceAll(page, prefix, "") {
			t.Errorf("%q became %q", page, got)
		}
	})
}
