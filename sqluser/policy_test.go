package sqluser

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/logon"
)

// The secret and a code of RFC 6238 appendix B.
const (
	totpSecret = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"
	totpCode   = "081804"
	totpTime   = 1111111109
)

const aliceAddress = "alice@example.org"

func (s *site) logon() *logon.Service {
	s.t.Helper()
	l, err := logon.New(logon.Config{Directory: s.dir, Delay: -1, PerAddr: 100, Now: func() time.Time { return time.Unix(totpTime, 0) }})
	if err != nil {
		s.t.Fatal(err)
	}
	return l
}

// change runs a statement and returns alice's credentials once the directory has followed it.
func (s *site) change(query string) directory.Credentials {
	s.t.Helper()
	s.exec(query)
	s.pass(cacheTTL + time.Second)
	s.answered(aliceAddress)
	c, err := s.dir.Credentials(s.t.Context(), directorytest.Address(s.t, aliceAddress))
	if err != nil {
		s.t.Fatal(err)
	}
	return c
}

func over(protocol string) logon.Conn { return logon.Conn{Protocol: protocol, Secure: true} }

// expectLogins checks that alice's password works with exactly the given protocols.
func expectLogins(t *testing.T, l *logon.Service, password string, want ...string) {
	t.Helper()
	var got []string
	for _, protocol := range []string{"imap", "pop3", "submission", "web"} {
		if _, err := l.Password(t.Context(), over(protocol), aliceAddress, password); err == nil {
			got = append(got, protocol)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("logs in with %v, want %v", got, want)
	}
}

func TestTwoFactorOfPostfixadmin(t *testing.T) {
	s := newSite(t, postfixadmin+"ALTER TABLE mailbox ADD totp_secret TEXT; UPDATE mailbox SET totp_secret = '"+totpSecret+"';")
	s.set(`schema = "postfixadmin"`)
	l, ctx := s.logon(), t.Context()
	expectLogins(t, l, "secret")

	var half *logon.NeedsCode
	if _, err := l.Password(ctx, over("web"), aliceAddress, "secret"); !errors.As(err, &half) {
		t.Fatalf("webmail: %v, want a request for a code", err)
	}
	for _, tt := range []struct {
		code string
		want error
	}{{"000000", covey.Denied}, {"", covey.Denied}, {totpCode, nil}, {totpCode, covey.Denied}} {
		if _, err := l.Code(ctx, over("web"), half.Proof, tt.code); !errors.Is(err, tt.want) {
			t.Errorf("code %q: %v, want %v", tt.code, err, tt.want)
		}
	}
	s.change("UPDATE mailbox SET totp_secret = 'not base32!'")
	expectLogins(t, l, "secret")
	s.change("UPDATE mailbox SET totp_secret = ''")
	expectLogins(t, l, "secret", "imap", "pop3", "submission", "web")

	session, err := l.Password(ctx, over("imap"), aliceAddress, "secret")
	if err != nil {
		t.Fatal(err)
	}
	app, err := l.AddAppPassword(ctx, session, "phone", logon.AppProtocols())
	if err != nil {
		t.Fatal(err)
	}
	s.change("UPDATE mailbox SET totp_secret = '" + totpSecret + "'")
	if err := l.Allowed(ctx, session); !errors.Is(err, covey.Denied) {
		t.Errorf("a session from before the second factor: %v", err)
	}
	s.change("DROP TABLE mailbox")
	expectLogins(t, l, "secret")
	expectLogins(t, l, app, "imap", "pop3", "submission")

	if _, err := s.dir.AddAccount(ctx, session.Address, hash, 0); err != nil {
		t.Fatal(err)
	}
	expectLogins(t, l, "secret", "imap", "pop3", "submission", "web")
}

func TestProtocolSwitches(t *testing.T) {
	s := newSite(t, `CREATE TABLE u (password, imap_access, pop3_access, smtp_access, webmail_access, smtp_active);
INSERT INTO u (password) VALUES ('`+hash+`');`)
	s.set(`account = "SELECT * FROM u"`)
	if err := s.dir.AddDomain(t.Context(), "example.org"); err != nil {
		t.Fatal(err)
	}
	l := s.logon()
	app, err := l.AddAppPassword(t.Context(), s.change("SELECT 1").Account, "phone", []string{"imap"})
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		set   string
		sends bool
		want  []string
	}{
		{"imap_access = 0", true, []string{"pop3", "submission", "web"}},
		{"pop3_access = 'perhaps', smtp_access = 'N'", true, []string{"imap", "web"}},
		{"webmail_access = 0", true, []string{"imap", "pop3", "submission"}},
		{"smtp_active = 0", false, []string{"imap", "pop3", "web"}},
	} {
		c := s.change("UPDATE u SET imap_access = 1, pop3_access = 1, smtp_access = 1, webmail_access = 1, smtp_active = NULL; UPDATE u SET " + tt.set)
		expectLogins(t, l, "secret", tt.want...)
		if _, err := l.Password(t.Context(), over("imap"), aliceAddress, app); (err == nil) != (tt.want[0] == "imap") {
			t.Errorf("%s: app password for IMAP: %v", tt.set, err)
		}
		if sends, err := s.dir.Owns(t.Context(), c.ID, c.Address); sends != tt.sends || err != nil {
			t.Errorf("%s: may send: %v, %v", tt.set, sends, err)
		}
	}
}

func TestAppPasswordsEndWithTheRow(t *testing.T) {
	s := newSite(t, `CREATE TABLE u (password, active, disabled); INSERT INTO u VALUES ('`+hash+`', 1, 0);`)
	s.set(`account = "SELECT * FROM u"`)
	if err := s.dir.AddDomain(t.Context(), "example.org"); err != nil {
		t.Fatal(err)
	}
	l, before := s.logon(), s.change("SELECT 1")
	for _, end := range []string{"DELETE FROM u", "UPDATE u SET active = 0", "UPDATE u SET disabled = 1"} {
		app, err := l.AddAppPassword(t.Context(), before.Account, "phone", []string{"imap"})
		if err != nil {
			t.Fatal(err)
		}
		expectLogins(t, l, app, "imap")
		s.change(end)
		s.change("DELETE FROM u; INSERT INTO u VALUES ('" + hash + "', 1, 0)")
		expectLogins(t, l, app)
		expectLogins(t, l, "secret", "imap", "pop3", "submission", "web")
	}
}

func TestScramIsNotOfferedWithADatabase(t *testing.T) {
	s := newSite(t, postfixadmin)
	l := s.logon()
	for _, want := range []bool{true, false} {
		if got := l.Mechanisms(over("imap")); slices.Contains(got, "SCRAM-SHA-256") != want {
			t.Errorf("mechanisms %v; want SCRAM: %v", got, want)
		}
		s.set(`schema = "postfixadmin"`)
	}
}

func FuzzParseTOTPSecret(f *testing.F) {
	f.Add(totpSecret)
	f.Add("gezd gnbv gy3t qojq ge======")
	f.Fuzz(func(t *testing.T, text string) {
		if secret, ok := parseTOTPSecret(text); ok && (len(secret) == 0 || len(secret) > directory.MaxTOTPSecret) {
			t.Errorf("%q gives a secret of %d bytes", text, len(secret))
		}
	})
}
