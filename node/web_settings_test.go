package node

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base32"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func TestWebSettings(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	call(t, n, ops.UserSet, admin.UserRequest{Address: "alice@example.org", Info: map[string]string{"room": "7"}})
	call(t, n, ops.AliasAdd, admin.Alias{Address: "sales@example.org", Targets: []string{"alice@example.org"}})
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	f := b.get("/settings").expect(t, "sales@example.org", "<dt>room</dt><dd>7</dd>").form(t, "phone")
	f.Set("name", "Alice Övik")
	f.Set("phone", "+358 1")
	b.post("/settings", f).expect(t, "Profile saved.", `value="Alice Övik"`)
	if u := call(t, n, ops.UserShow, admin.Name{Name: "alice@example.org"}); u.Info["name"] != "Alice Övik" || u.Info["room"] != "7" {
		t.Errorf("the operator sees %v", u.Info)
	}
	b.get("/write").expect(t, "Alice Övik")

	send(t, n, "Late")
	f = b.get("/settings/mail").expect(t, `placeholder="Alice Övik"`).form(t, "zone")
	if f.Get("conversations") == "" {
		t.Errorf("as usual: %v", f)
	}
	f.Set("signature", "Alice\n\n")
	f.Set("zone", "Pacific/Kiritimati")
	f.Set("language", "sv")
	f.Set("undo", "30")
	f.Del("conversations")
	p := b.post("/settings/mail", f).expect(t, "Settings saved.", `data-zone="Pacific/Kiritimati" data-language="sv"`, `<option value="30" selected>`, `<option value="sv" lang="sv" selected>`)
	if f := p.form(t, "zone"); f.Get("signature") != "Alice" || f.Get("conversations") != "" {
		t.Errorf("afterwards: %q", f)
	}
	b.get("/").expect(t, "Late", "data-zone")
	for field, bad := range map[string]string{"zone": "Nowhere/Land", "undo": "61", "language": "xx", "signature": strings.Repeat("x", 5000)} {
		f := p.form(t, "zone")
		f.Set("undo", "30")
		f.Set("language", "")
		f.Set(field, bad)
		if p := b.post("/settings/mail", f); p.status != http.StatusBadRequest && p.status != http.StatusRequestEntityTooLarge {
			t.Errorf("%s: %d", field, p.status)
		}
	}
}

// Another password counts at once, for programs too; other browsers are out, and this one stays.
func TestWebPassword(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b, other := browse(t, n, "http"), browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	other.logIn("alice@example.org", "secret")
	mail := imap(t, n, "imap")
	const next = "{SSHA}is no hash"
	change := func(old, to, again string) webPage {
		return b.post("/settings/password", url.Values{"do": {"password"}, "old": {old}, "new": {to}, "again": {again}})
	}
	change("secret", "short", "short").expect(t, "The password is too short: use at least 8 characters.")
	change("secret", "Password1!", "Password1!").expect(t, "The password is too common")
	change("secret", "Alice2026", "Alice2026").expect(t, "The password is too similar")
	change("secret", next, next+"x").expect(t, "The new passwords do not match.")
	change("wrong", next, next).expect(t, "Incorrect password.")
	change("secret", next, next).expect(t, "Your password has been changed.")
	if p := other.get("/"); p.at.Path != "/login" {
		t.Errorf("another browser is at %s", p.at)
	}
	mail.expect("* BYE")
	dial(t, n, "imap").say(`a1 LOGIN alice@example.org secret`, "a1 NO", `a2 LOGIN alice@example.org "`+next+`"`, "a2 OK")
	b.get("/").expect(t, "Your inbox is empty.")
}

// TestWebAppPasswords has programs log in by their own passwords, with and without a second factor.
func TestWebAppPasswords(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	secret := regexp.MustCompile(`class="secret">([a-z2-7]{5}(?:-[a-z2-7]{5,6}){4})<`)
	add := func(name string, protocols ...string) string {
		t.Helper()
		p := b.post("/settings/password", url.Values{"do": {"add"}, "name": {name}, "for": protocols, "old": {"secret"}}).expect(t, "App password “"+name+"”")
		found := secret.FindStringSubmatch(p.text)
		if found == nil {
			t.Fatalf("no secret:\n%s", p.text)
		}
		return found[1]
	}
	phone, robot := add("Phone", "imap", "submission"), add("Robot", "pop3")
	b.post("/settings/password", url.Values{"do": {"add"}, "name": {"Phone"}, "for": {"imap"}, "old": {"secret"}}).expect(t, "An app password with that name already exists.")
	b.post("/settings/password", url.Values{"do": {"add"}, "name": {"x"}, "for": {"imap"}, "old": {"wrong"}}).expect(t, "Incorrect password.")
	if text := b.get("/settings/password").expect(t, "Phone", "IMAP, SMTP", "not used yet").text; strings.Contains(text, phone) {
		t.Error("the secret is shown again")
	}

	mail := dial(t, n, "imap")
	mail.say("a1 LOGIN alice@example.org "+phone, "a1 OK")
	dial(t, n, "submission").say("EHLO client.example.net", "250 ",
		"AUTH PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00alice@example.org\x00"+phone)), "235", "QUIT", "221")
	dial(t, n, "pop3").say("USER alice", "+OK", "PASS "+phone, "-ERR [AUTH]", "USER alice", "+OK", "PASS "+robot, "+OK")
	b.get("/settings/logins").expect(t, "using app password “Phone”", "this browser")
	b.get("/settings/password").expect(t, "last used")

	b.post("/settings/password", url.Values{"do": {"remove"}, "name": {"Phone"}}).expect(t, "App password revoked.")
	mail.expect("* BYE")
	dial(t, n, "imap").say("a1 LOGIN alice@example.org "+phone, "a1 NO", "a2 LOGIN alice@example.org secret", "a2 OK")
	if u := call(t, n, ops.UserSet, admin.UserRequest{Address: "alice@example.org", NoAppPasswords: true}); len(u.AppPasswords) != 0 {
		t.Errorf("app passwords %v", u.AppPasswords)
	}
	dial(t, n, "pop3").say("USER alice", "+OK", "PASS "+robot, "-ERR [AUTH]")
}

// With a second factor a browser asks for a code, programs do not take the password, and an operator
// can take it off.
func TestWebSecondFactor(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b, other := browse(t, n, "http"), browse(t, n, "https")
	b.logIn("alice@example.org", "secret")
	other.logIn("alice@example.org", "secret")
	page := b.get("/settings/password/factor").expect(t, "<svg", `<path d="M`)
	f := page.form(t, "code")
	f.Set("code", "000000")
	f.Set("old", "secret")
	if again := b.post("/settings/password/factor", f).expect(t, "That code is incorrect").form(t, "code"); again.Get("secret") != f.Get("secret") {
		t.Error("the picture has changed")
	}
	f.Set("code", oneTimeCode(t, f.Get("secret")))
	f.Set("old", "wrong")
	b.post("/settings/password/factor", f).expect(t, "Incorrect password.")
	f.Set("old", "secret")
	done := b.post("/settings/password/factor", f).expect(t, "Two-factor authentication is on")
	recovery := regexp.MustCompile(`[a-z2-7]{4}(-[a-z2-7]{4}){3}`).FindAllString(done.text, -1)
	if len(recovery) != 10 {
		t.Fatalf("recovery codes %v", recovery)
	}
	b.get("/").expect(t, "Your inbox is empty.") // this browser stays
	if p := other.get("/"); p.at.Path != "/login" {
		t.Errorf("another browser is at %s", p.at)
	}
	dial(t, n, "imap").say("a1 LOGIN alice@example.org secret", "a1 NO")

	ask := other.post("/login", url.Values{"user": {"alice@example.org"}, "password": {"secret"}, "next": {"/settings"}}).expect(t, "Code from your authenticator app").form(t, "code")
	if p := other.get("/"); p.at.Path != "/login" {
		t.Errorf("with the password alone, at %s", p.at)
	}
	ask.Set("code", f.Get("code"))
	ask = other.post("/login", ask).expect(t, "That code is incorrect or has already been used.").form(t, "code")
	ask.Set("recovery", recovery[0])
	if p := other.post("/login", ask).expect(t, "Profile"); p.at.Path != "/settings" {
		t.Errorf("with a recovery code, at %s", p.at)
	}
	other.get("/settings/password").expect(t, "Recovery codes left: 9.")

	if u := call(t, n, ops.UserShow, admin.Name{Name: "alice@example.org"}); !u.SecondFactor {
		t.Errorf("the operator sees %+v", u)
	}
	call(t, n, ops.UserSet, admin.UserRequest{Address: "alice@example.org", NoSecondFactor: true})
	browse(t, n, "http").logIn("alice@example.org", "secret").expect(t, "Your inbox is empty.")
	imap(t, n, "imap")
}

// Whoever is logged in sees from where else, and ends any of it, at another node too.
func TestWebLogins(t *testing.T) {
	t.Parallel()
	a, b, _ := twoNodes(t, func(cfg *Config) { *cfg = onTheWeb(*cfg) })
	addUsers(t, a)
	me, other := browse(t, a, "http"), browse(t, b, "http")
	me.logIn("alice@example.org", "secret")
	other.logIn("alice@example.org", "secret")
	here, there := imap(t, a, "imap"), imap(t, b, "imap")
	dial(t, b, "imap").say("a1 LOGIN alice@example.org wrong", "a1 NO")
	page := me.get("/settings/logins").expect(t, "this browser", "IMAP", "wrong password")
	sessions := regexp.MustCompile(`name="session" value="([^"]+)"`).FindAllStringSubmatch(page.text, -1)
	if len(sessions) != 4 { // two programs, a browser, all others
		t.Fatalf("sessions %v", sessions)
	}
	for _, s := range sessions {
		if strings.HasPrefix(s[1], b.dataDir.ID.String()+" ") || !strings.Contains(s[1], " ") && s[1] != "others" {
			me.post("/settings/logins", url.Values{"session": {s[1]}}).expect(t, "The session has been logged out.")
			me.post("/settings/logins", url.Values{"session": {s[1]}}).expect(t, "The session has been logged out.")
		}
	}
	there.expect("* BYE")
	here.say("a5 NOOP", "a5 OK")
	if p := other.get("/"); p.at.Path != "/login" {
		t.Errorf("the other browser is at %s", p.at)
	}
	me.post("/settings/logins", url.Values{"session": {"others"}}).expect(t, "All other sessions have been logged out.")
	here.expect("* BYE")
	me.get("/").expect(t, "Your inbox is empty.")
	if p := me.post("/settings/logins", url.Values{"session": {"x y"}}); p.status != http.StatusBadRequest {
		t.Errorf("no session: %d", p.status)
	}
}

// oneTimeCode is what a device with a secret shows (RFC 6238).
func oneTimeCode(t *testing.T, secret string) string {
	t.Helper()
	key, err := base32.StdEncoding.DecodeString(strings.ReplaceAll(secret, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	mac := hmac.New(sha1.New, key)
	_ = binary.Write(mac, binary.BigEndian, time.Now().Unix()/30) // never fails
	sum := mac.Sum(nil)
	return fmt.Sprintf("%06d", binary.BigEndian.Uint32(sum[sum[19]&15:])&0x7fffffff%1_000_000)
}
