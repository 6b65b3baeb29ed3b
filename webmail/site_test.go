package webmail

import (
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base32"
	"encoding/binary"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/logon/history"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

// secretHash is a hash of "secret" that is cheap to verify.
const secretHash = "{SSHA}OC76xgPyh87jKnXdYKPimTVjW9Rb+ZHA"

// A site is a Server with mail in memory, and a browser of alice, whose password is "secret".
type site struct {
	*Server
	t      testing.TB
	mail   *mailboxtest.Cluster
	alice  directory.Account
	cookie *http.Cookie
}

func newSite(t *testing.T) *site {
	t.Helper()
	return newSiteWith(t, mailboxtest.New(t, directorytest.Shards), nil)
}

func newSiteWith(t testing.TB, mail *mailboxtest.Cluster, nodes Nodes) *site {
	t.Helper()
	return newSiteIn(t, directorytest.New(t), mail, nodes)
}

func newSiteIn(t testing.TB, dir *directory.Service, mail *mailboxtest.Cluster, nodes Nodes) *site {
	t.Helper()
	directorytest.Add(t, dir, "alice@example.org", secretHash)
	gate, err := logon.New(logon.Config{Directory: dir, Delay: -1})
	if err != nil {
		t.Fatal(err)
	}
	s := &site{t: t, mail: mail}
	s.Server, err = New(Config{Logon: gate, Directory: dir, Mailboxes: s.mail.Service, Delivery: delivery.New(delivery.Config{}), Now: s.mail.Now, Nodes: nodes})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Shutdown(context.Background()) }) // it has served nothing
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "https://mail.example.org/login", nil)
	if s.alice, err = gate.Password(t.Context(), s.http.LogonConn(s.http.Client(r)), "alice", "secret"); err == nil {
		err = s.http.LogIn(t.Context(), w, r, s.alice)
	}
	if err != nil {
		t.Fatal(err)
	}
	s.cookie = w.Result().Cookies()[0]
	return s
}

// do has the browser send a request, with a form if there is one.
func (s *site) do(path string, form url.Values) *httptest.ResponseRecorder {
	s.t.Helper()
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	r := httptest.NewRequestWithContext(s.t.Context(), method, "https://mail.example.org"+path, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.AddCookie(s.cookie)
	w := httptest.NewRecorder()
	s.http.Handler().ServeHTTP(w, r)
	return w
}

// account is alice's mail.
func (s *site) account() *mailbox.Account {
	return s.mail.Service.Account(s.alice.ID, s.alice.Shard, 0)
}

// keep puts a message into one of alice's folders.
func (s *site) keep(folder, text string) covey.UID {
	s.t.Helper()
	at, err := s.account().Append(s.t.Context(), folder, mailbox.AppendMessage{}, strings.NewReader(strings.ReplaceAll(text, "\n", "\r\n")))
	if err != nil {
		s.t.Fatal(err)
	}
	return at.UID
}

// shows returns a page, which has to have some texts and may not have those that begin with a hyphen.
func (s *site) shows(path string, texts ...string) string {
	s.t.Helper()
	w := s.do(path, nil)
	page := w.Body.String()
	for _, text := range texts {
		if not, is := strings.CutPrefix(text, "-"); is && strings.Contains(page, not) || !is && !strings.Contains(page, text) {
			s.t.Errorf("%s: status %d, and want %q in\n%s", path, w.Code, text, page)
		}
	}
	return page
}

// What was done is told, also if the shard fails right after.
func TestPasswordsWhileTheShardFails(t *testing.T) {
	s := newSite(t)
	s.mail.Fail(func(covey.ShardID, storage.Command) error { return covey.Errorf(covey.Unavailable, "no leader") })
	secret := logon.NewFactorSecret()
	w := s.do("/settings/password/factor", url.Values{"secret": {secret}, "code": {codeOf30(t, secret)}, "old": {"secret"}})
	if text := w.Body.String(); strings.Count(text, `<li><code class="secret">`) != 10 || !strings.Contains(text, "Other browsers may still be logged in") {
		t.Errorf("the second factor: status %d, %s", w.Code, text)
	}
	w = s.do("/settings/password", url.Values{"do": {"password"}, "old": {"secret"}, "new": {"another one"}, "again": {"another one"}})
	if text := w.Body.String(); !strings.Contains(text, "Your password has been changed.") {
		t.Errorf("another password: status %d, %s", w.Code, text)
	}
}

// A form that ends its own session may come again when a node dies with the answer. Then it was not in vain.
func TestPasswordChangeComesTwice(t *testing.T) {
	s := newSite(t)
	f := url.Values{"do": {"password"}, "old": {"secret"}, "new": {"another one"}, "again": {"another one"}}
	if w := s.do("/settings/password", f); w.Code != http.StatusSeeOther {
		t.Fatalf("status %d: %s", w.Code, w.Body)
	}
	if text := s.do("/settings/password", f).Body.String(); !strings.Contains(text, "may have been saved") || strings.Contains(text, "nothing was changed") {
		t.Error(text)
	}
}

// codeOf30 returns what a device with a secret shows now (RFC 6238).
func codeOf30(t *testing.T, secret string) string {
	t.Helper()
	key, err := base32.StdEncoding.WithPadding(base32.NoPadding).DecodeString(secret)
	if err != nil {
		t.Fatal(err)
	}
	mac := hmac.New(sha1.New, key)
	mac.Write(binary.BigEndian.AppendUint64(nil, uint64(time.Now().Unix()/30)))
	sum := mac.Sum(nil)
	return fmt.Sprintf("%06d", binary.BigEndian.Uint32(sum[sum[19]&15:])&0x7fffffff%1_000_000)
}

// olderNode is Logins of a node whose program does not number its sessions.
type olderNode struct{ noLogins }

func (olderNode) Logins(context.Context, covey.AccountID) (map[covey.NodeID]history.Logons, int) {
	return map[covey.NodeID]history.Logons{2: {Open: []history.Logon{{Client: history.Client{Protocol: "imap"}, Times: 1}}}}, 0
}

func TestLoginsOfOlderNodes(t *testing.T) {
	s := newSite(t)
	s.cfg.Logins = olderNode{}
	text := s.do("/settings/logins", nil).Body.String()
	if !strings.Contains(text, "IMAP") || strings.Count(text, `name="session"`) != 1 { // that for all others
		t.Error(text)
	}
}

// A list is quick to come over a slow line: most of all the first one, with the files of the page.
func TestPagesAreSmall(t *testing.T) {
	for _, lang := range i18n.All() {
		t.Run(lang.Tag(), func(t *testing.T) { checkPageSize(t, lang) })
	}
}

func checkPageSize(t *testing.T, lang *i18n.Language) {
	s := newSite(t)
	for i := range 2 * pageRows {
		s.keep("INBOX", fmt.Sprintf("From: Person %x of the office <person%[1]d@department%[1]d.example.net>\nTo: alice@example.org\nSubject: Re: Figures for the report number %[2]x that the board has asked for\n"+
			"Message-ID: <%[1]d@x>\nReferences: <%[3]d@x>\n\nDear Alice, here are the figures that you wanted: %[2]x and %[4]x. Let me know what is missing, please, before Friday at %[1]d o'clock.\n",
			i, uint32(i+1)*2654435761, i-i%2, uint32(i+1)*40503))
	}
	get := func(path string) *httptest.ResponseRecorder {
		t.Helper()
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://mail.example.org"+path, http.NoBody)
		r.Header.Set("Accept-Encoding", "gzip")
		r.Header.Set("Accept-Language", lang.Tag())
		r.AddCookie(s.cookie)
		w := httptest.NewRecorder()
		s.http.Handler().ServeHTTP(w, r)
		if w.Code != http.StatusOK {
			t.Fatalf("%s: status %d", path, w.Code)
		}
		return w
	}
	warm := get("/").Body.Len()
	cold := warm
	for _, m := range regexp.MustCompile(`"(/static/[^"]+)"`).FindAllStringSubmatch(s.do("/", nil).Body.String(), -1) {
		w := get(m[1])
		if cold += w.Body.Len(); w.Header().Get("Content-Encoding") != "gzip" || !strings.Contains(w.Header().Get("Cache-Control"), "immutable") {
			t.Errorf("%s: %v", m[1], w.Header())
		}
	}
	if warm > 30_000 || cold > 60_000 {
		t.Errorf("%d octets with cached files, %d without", warm, cold)
	}
	t.Logf("%d octets with cached files, %d without", warm, cold)
}

// Browsers keep a file for good only as the program has it that made the page.
func TestAssets(t *testing.T) {
	s := newSite(t)
	_, after, _ := strings.Cut(s.do("/login", nil).Body.String(), `rel="stylesheet" href="`)
	own, _, _ := strings.Cut(after, `"`)
	for path, want := range map[string]string{own: "immutable", assetPath + "style.css?1": "no-store", "/assets/style.css?1": "no-store"} {
		if w := s.do(path, nil); w.Code != http.StatusOK || !strings.Contains(w.Header().Get("Cache-Control"), want) || !strings.HasPrefix(w.Header().Get("Content-Type"), "text/css") {
			t.Errorf("%s: status %d, %v", path, w.Code, w.Header())
		}
	}
	asked := ""
	home := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { asked = r.URL.String() }))
	defer home.Close()
	s = newSiteWith(t, mailboxtest.New(t, directorytest.Shards), remoteLeader(home.Listener.Addr().String()))
	if s.do(own, nil); asked != "" {
		t.Errorf("another node is asked for %s", asked)
	}
	if s.do(assetPath+"style.css?1", nil); asked != assetPath+"style.css?1" {
		t.Errorf("the node that made the page is asked for %q", asked)
	}
}

// remoteLeader implements Nodes for a cluster in which the node at this address leads every shard.
type remoteLeader string

func (remoteLeader) Leader(context.Context, covey.ShardID) (covey.NodeID, error) { return 2, nil }

func (l remoteLeader) Dial(ctx context.Context, _ covey.NodeID) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", string(l))
}
