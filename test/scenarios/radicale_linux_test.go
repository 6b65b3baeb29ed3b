package scenarios

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/servertest"
)

const (
	davEvent = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:test\r\nBEGIN:VEVENT\r\nUID:one\r\nDTSTAMP:20260101T000000Z\r\nDTSTART:20260102T100000Z\r\n" +
		"SUMMARY:Dentist\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
	davCard        = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:one\r\nFN:Carol Lee\r\nN:Lee;Carol;;;\r\nEND:VCARD\r\n"
	davPrincipal   = `<propfind xmlns="DAV:"><prop><current-user-principal/></prop></propfind>`
	davAddressBook = `<mkcol xmlns="DAV:" xmlns:C="urn:ietf:params:xml:ns:carddav"><set><prop><resourcetype><collection/><C:addressbook/></resourcetype></prop></set></mkcol>`
)

const radicaleCalendar = `<C:mkcalendar xmlns="DAV:" xmlns:C="urn:ietf:params:xml:ns:caldav"><set><prop><displayname>Büro</displayname>
<calendar-color xmlns="http://apple.com/ns/ical/">#112233FF</calendar-color><C:calendar-description>Meetings</C:calendar-description>
<C:supported-calendar-component-set><C:comp name="VEVENT"/><C:comp name="VTODO"/></C:supported-calendar-component-set></prop></set></C:mkcalendar>`

// startRadicale runs Radicale with the files in deploy/radicale. Only the address and the paths are
// overridden, and the trusted proxy is 127.0.0.4. It returns the path of the certificate.
func startRadicale(t *testing.T, addr, socket string) string {
	t.Helper()
	dir := t.TempDir()
	s := httptest.NewTLSServer(nil) // for its certificate, which is valid for 127.0.0.1
	s.Close()
	key, err := x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{
		"cert.pem": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}),
		"key.pem":  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		"local": fmt.Appendf(nil, "[server]\nhosts = %s\ncertificate = %s/cert.pem\nkey = %[2]s/key.pem\n[storage]\nfilesystem_folder = %[2]s/collections\n"+
			"[auth]\ncovey_socket = %s\ncovey_proxies = 127.0.0.4\n", addr, dir, socket),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const shipped = "../../deploy/radicale"
	runUntilCleanup(t, addr, "env", "PYTHONPATH="+shipped, "PYTHONDONTWRITEBYTECODE=1", "radicale", "--config", shipped+"/config:"+dir+"/local")
	return filepath.Join(dir, "cert.pem")
}

// TestRadicale follows docs/guides/calendars.md.
func TestRadicale(t *testing.T) {
	addr, socket := servertest.Address(t), filepath.Join(t.TempDir(), "auth")
	radicale := "https://" + addr
	n := node(t, "COVEY_LISTEN_AUTH=unix:"+socket, "COVEY_LISTEN_HTTP=127.0.0.1:0", "COVEY_CLUSTER_SHARDS=1",
		"COVEY_DAV_CALDAV="+radicale+"/", "COVEY_DAV_CARDDAV="+radicale+"/")
	cert, web := startRadicale(t, addr, socket), "http://"+n.Addr("http")
	// dav sends a request such as "GET url", checks the status, and returns the response.
	dav := func(t *testing.T, status int, user, request string, more ...string) string {
		t.Helper()
		method, url, _ := strings.Cut(request, " ")
		out := command(t, "", "curl", append([]string{"-sS", "--noproxy", "*", "--cacert", cert, "-w", "\n%{http_code}", "-u", user, "-X", method, url}, more...)...)
		if !strings.HasSuffix(out, fmt.Sprint("\n", status)) {
			t.Errorf("%s as %s: want status %d, got\n%s", request, user, status, out)
		}
		return out
	}
	const alice = "alice@example.org:alice"
	home := radicale + "/alice%40example.org/"
	for service, user := range map[string]string{"caldav": alice, "carddav": "Alice@EXAMPLE.org:alice"} {
		out := dav(t, 207, user, "PROPFIND "+web+"/.well-known/"+service, "--location-trusted", "--post301", "--data", davPrincipal)
		if !strings.Contains(out, "<href>/alice%40example.org/</href>") {
			t.Errorf("%s: wrong principal for %s:\n%s", service, user, out)
		}
	}
	dav(t, 201, alice, "MKCALENDAR "+home+"calendar/", "--data", radicaleCalendar)
	dav(t, 201, alice, "MKCOL "+home+"contacts/", "--data", davAddressBook)
	for _, item := range []struct{ path, content, want string }{{"calendar/one.ics", davEvent, "SUMMARY:Dentist"}, {"contacts/one.vcf", davCard, "FN:Carol Lee"}} {
		dav(t, 201, alice, "PUT "+home+item.path, "--data-binary", item.content)
		if out := dav(t, 200, alice, "GET "+home+item.path); !strings.Contains(out, item.want) {
			t.Errorf("%s: got %s", item.path, out)
		}
		dav(t, 403, "bob@example.org:bob", "GET "+home+item.path)
	}
	get := "GET " + home + "calendar/one.ics"

	// The data can be moved and checked while clients are still sent to Radicale.
	stored := filepath.Join(filepath.Dir(cert), "collections")
	if _, err := n.Covey(t.Context(), "", "import", "radicale", stored); err != nil {
		t.Fatal(err)
	}
	exported := t.TempDir()
	if _, err := n.Covey(t.Context(), "", "export", "alice@example.org", exported); err != nil {
		t.Fatal(err)
	}
	for name, pattern := range map[string]string{
		"Büro.ics":            "SUMMARY:Dentist",
		"Büro.ics.covey.json": `(?s)"calendar".*"Meetings".*"#112233FF".*"VEVENT",\s*"VTODO"`,
		"contacts.vcf":        "FN:Carol Lee",
	} {
		if got, err := os.ReadFile(filepath.Join(exported, "calendars-and-contacts", name)); !regexp.MustCompile(pattern).Match(got) {
			t.Errorf("%s: got %q, %v, want %s", name, got, err, pattern)
		}
	}

	// Covey sees the client's address, which only a trusted proxy can override.
	dav(t, 200, alice, get, "--interface", "127.0.0.3", "-H", "X-Forwarded-For: 192.0.2.1")
	dav(t, 200, alice, get, "--interface", "127.0.0.4", "-H", "X-Forwarded-For: 192.0.2.1, 192.0.2.2")
	waitForOutput(t, n, "127.0.0.3", "user", "sessions", "alice@example.org")
	waitForOutput(t, n, "192.0.2.2", "user", "sessions", "alice@example.org")

	cookies := filepath.Join(t.TempDir(), "cookies")
	command(t, "", "curl", "-sS", "--noproxy", "*", "-c", cookies, "-d", "user=alice@example.org&password=alice", web+"/login")
	appPassword := func(protocol string) string {
		page := command(t, "", "curl", "-sS", "--noproxy", "*", "-b", cookies, "-d", "do=add&old=alice&name="+protocol+"&for="+protocol, web+"/settings/password")
		found := regexp.MustCompile(`class="secret"[^>]*>([^<]+)<`).FindStringSubmatch(page)
		if found == nil {
			t.Fatalf("no app password in\n%s", page)
		}
		return "alice@example.org:" + found[1]
	}
	dav(t, 200, appPassword("submission"), get)

	if _, err := n.Covey(t.Context(), "", "user", "share", "alice@example.org", "bob@example.org"); err != nil {
		t.Fatal(err)
	}
	var rejections sync.WaitGroup // concurrent, because Covey delays each by seconds
	for name, user := range map[string]string{
		"wrong password": "alice@example.org:wrong", "app password for IMAP": appPassword("imap"), "delegate": "alice@example.org*bob@example.org:bob",
	} {
		rejections.Go(func() { t.Run(name, func(t *testing.T) { dav(t, 401, user, get) }) })
	}
	rejections.Wait()

	n.Kill()
	dav(t, 500, alice, get)
}
