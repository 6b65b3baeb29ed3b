package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// One of the two nodes forwards alice's pages to the other, which leads her shard.
func TestClientSettingsNameTheOpenedHost(t *testing.T) {
	t.Parallel()
	a := withUsers(t, onTheWeb(config(t.TempDir())))
	cfg := onTheWeb(joining(t, a))
	cfg.Node.Hostname = "second.example.org"
	b := run(t, cfg)
	awaitSettled(t, 1, a, b)
	check := func(n *Node, opened, want string) {
		t.Helper()
		alice := browse(t, n, "https")
		waitFor(t, "alice can log in", func() bool { return alice.logIn("alice@example.org", "secret").status == http.StatusOK })
		get := func(path string) webPage {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, alice.base+path, http.NoBody)
			if err == nil {
				for _, c := range alice.Jar.Cookies(r.URL) { // the jar would look them up by the Host header
					r.AddCookie(c)
				}
				r.Host = opened
			}
			return alice.do(r, err)
		}
		get("/settings/clients").expect(t, fmt.Sprintf("%s<br>Port %d,", want, n.endpoint().Ports.IMAPS))
		get("/settings/clients/profile").expect(t, "<string>"+want+"</string>")
		get("/settings/clients").expect(t, fmt.Sprintf("https://%s:%d/dav/", want, n.endpoint().Ports.HTTPS))
		get("/mail.mobileconfig?emailaddress=alice@example.org").expect(t, "<string>"+want+"</string>")
	}
	for _, n := range []*Node{a, b} {
		check(n, "All.example.org.:8443", "all.example.org")
		check(n, "[::1]:8443", n.cfg.Node.Hostname)
	}
	call(t, a, ops.ClusterSet, admin.Settings{ClientHostname: new("imap.example.org")})
	waitFor(t, "both nodes know the name", func() bool { return b.engine.directory.ClientHostname() != "" })
	check(b, "all.example.org", "imap.example.org")
}

func TestClientProbesNeverReachTheLoginPage(t *testing.T) {
	t.Parallel()
	client := browse(t, withUsers(t, onTheWeb(config(t.TempDir()))), "https")
	body := strings.NewReader("<Autodiscover><Request><EMailAddress>ann@example.org</EMailAddress></Request></Autodiscover>")
	client.do(http.NewRequestWithContext(t.Context(), http.MethodPost, client.base+"/Autodiscover/autodiscover.XML", body)).expect(t, "<LoginName>ann@example.org<")
	client.get("/AutoDiscover/Autodiscover.json/v1.0/Ann@example.org?Protocol=Autodiscoverv1").expect(t, client.base+"/autodiscover/autodiscover.xml")
	client.get("/Mail/Config-v1.1.xml?emailaddress=ann@example.org").expect(t, "<clientConfig")
	for _, path := range []string{"/Autodiscover/Autodiscover.svc", "/autodiscover", "/.well-known/jmap", "/Microsoft-Server-ActiveSync", "/EWS/Exchange.asmx", "/robots.txt"} {
		for _, page := range []webPage{client.get(path), client.post(path, nil)} {
			if page.status != http.StatusNotFound {
				t.Errorf("%s: status %d", path, page.status)
			}
		}
	}
}

func TestFullHostname(t *testing.T) {
	for _, header := range []string{"", "localhost:443", "a.localhost", "192.0.2.1", "[::ffff:192.0.2.1]:443", "a,b.example.org", "[a.example"} {
		if got := fullHostname(header); got != "" {
			t.Errorf("fullHostname(%q) = %q", header, got)
		}
	}
}
