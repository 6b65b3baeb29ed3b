package sso

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/sso/ssotest"
)

var webmail = Site{Name: "webmail", TLS: true}

// A cluster is two nodes and their provider.
type cluster struct {
	*ssotest.Provider
	t       testing.TB
	dir     *directory.Service
	secrets []peer.Secret
	now     time.Time
	nodes   [2]*Service
}

func newCluster(t testing.TB) *cluster {
	c := &cluster{Provider: ssotest.New(t), t: t, dir: directorytest.New(t), now: time.Now()}
	c.addSecret()
	for i := range c.nodes {
		c.nodes[i] = New(Config{Directory: c.dir, Secrets: func() []peer.Secret { return c.secrets }, Now: func() time.Time { return c.now }})
	}
	if err := c.nodes[0].Set(t.Context(), Settings{Issuer: c.URL, ClientID: ssotest.ClientID}, ssotest.ClientSecret); err != nil {
		t.Fatal(err)
	}
	c.SetUser(ssotest.Claims{"sub": "1", "email": "ann@example.org"})
	return c
}

func (c *cluster) addSecret() {
	secret, err := peer.NewSecret(rand.Reader)
	if err != nil {
		c.t.Fatal(err)
	}
	c.secrets = append([]peer.Secret{secret}, c.secrets...)
}

// callback starts a login on the first node, and returns the browser's request for the callback.
func (c *cluster) callback() *http.Request {
	c.t.Helper()
	w := httptest.NewRecorder()
	if err := c.nodes[0].Start(w, httptest.NewRequest(http.MethodGet, "https://mail.example.org"+StartPath, nil), webmail, "/next"); err != nil {
		c.t.Fatal(err)
	}
	provider := httptest.NewRecorder()
	c.Config.Handler.ServeHTTP(provider, httptest.NewRequest(http.MethodGet, w.Header().Get("Location"), nil))
	r := httptest.NewRequest(http.MethodGet, provider.Header().Get("Location"), nil)
	r.AddCookie(w.Result().Cookies()[0])
	return r
}

// expect finishes a login on the second node.
func (c *cluster) expect(what string, r *http.Request, want error) {
	c.t.Helper()
	u, next, err := c.nodes[1].Finish(httptest.NewRecorder(), r, webmail)
	if !errors.Is(err, want) || err == nil && (next != "/next" || u != User{directory.Identity{Issuer: c.URL, Subject: "1"}, "ann@example.org"}) {
		c.t.Errorf("%s: %+v, %q, %v; want %v", what, u, next, err, want)
	}
}

func TestCallbackBelongsToOneLogin(t *testing.T) {
	c := newCluster(t)
	r := c.callback()
	c.expect("a correct login", r, nil)
	c.expect("a replay", r, covey.Denied)

	r = c.callback()
	if _, _, err := c.nodes[1].Finish(httptest.NewRecorder(), r, Site{Name: "console", TLS: true}); !errors.Is(err, ErrExpired) {
		t.Errorf("another site: %v", err)
	}
	other := c.callback()
	other.URL = r.URL
	c.expect("another browser's state", other, ErrExpired)

	other = c.callback()
	other.URL.RawQuery = "code=" + r.FormValue("code") + "&state=" + other.FormValue("state")
	c.expect("another browser's code", other, covey.Denied)

	r = c.callback()
	r.URL.RawQuery += "&iss=https://other.invalid"
	c.expect("another issuer", r, covey.Denied)

	r = c.callback()
	c.now = c.now.Add(tokenTTL)
	c.expect("a slow user", r, ErrExpired)

	r = c.callback()
	c.Close()
	c.expect("an outage", r, covey.Unavailable)
}

func TestInvalidIDTokens(t *testing.T) {
	c := newCluster(t)
	for claim, value := range (ssotest.Claims{"iss": "https://other.invalid", "aud": "other", "azp": "other", "nonce": "other", "exp": 1, "sub": ""}) {
		claims := ssotest.Claims{"sub": "1"}
		claims[claim] = value
		c.SetUser(claims)
		c.expect("wrong "+claim, c.callback(), covey.Denied)
	}
	c.SetUser(ssotest.Claims{"sub": "1", "aud": []string{ssotest.ClientID, "other"}})
	c.expect("a second audience", c.callback(), covey.Denied)
	c.SetUser(ssotest.Claims{"sub": "1"})
	c.UseUnpublishedKey()
	c.expect("wrong signature", c.callback(), covey.Denied)
}

func TestClientSecretSurvivesRotation(t *testing.T) {
	c := newCluster(t)
	if text := c.dir.Text(textName); strings.Contains(text, ssotest.ClientSecret) || strings.Contains(text, base64.StdEncoding.EncodeToString([]byte(ssotest.ClientSecret))) {
		t.Errorf("stored: %s", text)
	}
	c.addSecret()
	if err := c.nodes[0].Reseal(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.secrets = c.secrets[:1]
	c.expect("after the rotation", c.callback(), nil)
}

func TestResealKeepsConcurrentRemoval(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.addSecret()
	resealing := New(Config{Directory: c.dir, Secrets: func() []peer.Secret { // called after the settings are read
		if err := c.nodes[1].Remove(t.Context()); err != nil {
			t.Error(err)
		}
		return c.secrets
	}})
	if err := resealing.Reseal(t.Context()); err != nil {
		t.Fatal(err)
	}
	if settings, err := resealing.Settings(); !errors.Is(err, ErrNotConfigured) {
		t.Errorf("the removed provider is back: %+v, %v", settings, err)
	}
}

func TestSetRejects(t *testing.T) {
	s := newCluster(t).nodes[0]
	for _, issuer := range []string{"", "login.invalid", "http://login.invalid", "https://a:b@login.invalid", "https://login.invalid/?a"} {
		if err := s.Set(t.Context(), Settings{Issuer: issuer, ClientID: "covey"}, ""); !errors.Is(err, covey.Invalid) {
			t.Errorf("issuer %q: %v", issuer, err)
		}
	}
	old, _ := directorytest.AtLevel(t, directory.LevelAdmin-1)
	if err := New(Config{Directory: old}).Set(t.Context(), Settings{Issuer: "https://login.invalid", ClientID: "covey"}, ""); !errors.Is(err, covey.Unavailable) {
		t.Errorf("during an upgrade: %v", err)
	}
}

func FuzzParseLink(f *testing.F) {
	s := newCluster(f).nodes[0]
	other, _ := newToken(s, attemptLabel(webmail), User{})
	f.Add(other)
	f.Add("AA")
	f.Fuzz(func(t *testing.T, token string) {
		if link, _ := s.ParseLink(token); link != nil {
			t.Errorf("accepted %q", token)
		}
	})
}

func TestClaimsOfUnexpectedType(t *testing.T) {
	c := newCluster(t)
	for _, extra := range []ssotest.Claims{
		{"email": []string{"ann@example.org", "a.lee@example.org"}},
		{"sub": 1},
		{"azp": []string{ssotest.ClientID}},
		{"iat": "today", "at_hash": 5, "email_verified": "yes", "_claim_names": []string{}, "_claim_sources": "", "nonCe": 1, "eMail": true},
	} {
		claims := ssotest.Claims{"sub": "1", "email": "ann@example.org"}
		maps.Copy(claims, extra)
		c.SetUser(claims)
		c.expect(fmt.Sprint(extra), c.callback(), nil)
	}
	for _, claims := range []ssotest.Claims{{"email": nil}, {"email": 7}, {"email": []int{}}, {"email": ssotest.Claims{"a": "b"}}} {
		claims["sub"] = "1"
		c.SetUser(claims)
		if u, _, err := c.nodes[1].Finish(httptest.NewRecorder(), c.callback(), webmail); err != nil || u.Email != "" {
			t.Errorf("%v: %+v, %v", claims, u, err)
		}
	}
	for _, claims := range []ssotest.Claims{{"sub": []string{"1"}}, {"sub": 1.5}, {"sub": "1", "azp": []string{"other"}}, {"sub": "1", "azp": 5}} {
		c.SetUser(claims)
		c.expect(fmt.Sprint(claims), c.callback(), covey.Denied)
	}
}

func TestSigningAlgorithms(t *testing.T) {
	c := newCluster(t)
	for _, tt := range []struct {
		key          string
		algorithms   []string
		check, login error
	}{
		{ssotest.ClientSecret, []string{"HS256"}, nil, nil},
		{ssotest.ClientSecret, []string{"RS256", "HS256"}, nil, nil},
		{"another secret", []string{"HS256"}, nil, covey.Denied},
		{ssotest.ClientSecret, []string{"ES256"}, nil, covey.Denied},
		{ssotest.ClientSecret, []string{"none", "ES256K"}, covey.Invalid, covey.Denied},
	} {
		c.UseSharedKey(tt.key, tt.algorithms...)
		c.nodes[1].provider.Store(nil)
		if err := c.nodes[1].Check(t.Context()); !errors.Is(err, tt.check) {
			t.Errorf("%+v: %v", tt, err)
		}
		c.expect(fmt.Sprint(tt), c.callback(), tt.login)
	}

	c.UseSharedKey("", "HS256")
	settings := Settings{Issuer: c.URL, ClientID: ssotest.ClientID}
	if err := c.nodes[0].TryClient(t.Context(), settings, ""); !strings.Contains(fmt.Sprint(err), "select a signing key") {
		t.Errorf("a public client: %v", err)
	}
	p, err := c.nodes[0].discover(t.Context(), settings)
	if err != nil {
		t.Fatal(err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	input := encode([]byte(`{"alg":"HS256"}`)) + "." + encode(fmt.Appendf(nil, `{"iss":%q,"aud":"covey","sub":"1","exp":99999999999}`, c.URL))
	for secret, valid := range map[string]bool{"": false, "s": true} {
		mac := hmac.New(sha256.New, []byte(secret))
		mac.Write([]byte(input))
		if _, err := p.verify(t.Context(), input+"."+encode(mac.Sum(nil)), secret, time.Now); (err == nil) != valid {
			t.Errorf("signed with the secret %q: %v", secret, err)
		}
	}
}

// The test runs again in a child process, because net/http reads the environment only once.
func TestProviderIsReachedThroughProxy(t *testing.T) {
	if os.Getenv("COVEY_TEST_CHILD") != "" {
		_ = New(Config{}).Try(t.Context(), Settings{Issuer: "https://login.invalid"}) // the proxy refuses
		return
	}
	var asked atomic.Bool
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked.Store(r.Method == http.MethodConnect && r.Host == "login.invalid:443")
		w.WriteHeader(http.StatusForbidden)
	}))
	defer proxy.Close()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), "COVEY_TEST_CHILD=1", "HTTPS_PROXY="+proxy.URL, "NO_PROXY=", "no_proxy=")
	if out, err := child.CombinedOutput(); err != nil || !asked.Load() {
		t.Errorf("the proxy got no request: %v\n%s", err, out)
	}
}

func FuzzNormalizeClaims(f *testing.F) {
	f.Add([]byte(`{"sub":4711,"azp":["a"],"email":[null,"a@example.org"]}`))
	f.Fuzz(func(t *testing.T, payload []byte) {
		var claims struct{ Email string }
		if normal, err := normalizeClaims(payload); err == nil && json.Unmarshal(normal, &claims) != nil {
			t.Errorf("%s became %s", payload, normal)
		}
	})
}
