package scenarios

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/test/process"
)

// useDatabase starts a node that takes its accounts from s.
func useDatabase(t *testing.T, s *sqlServer, schema string) *process.Node {
	t.Helper()
	n := node(t)
	if out, err := n.Covey(t.Context(), "url = \""+s.url+"\"\npassword = \"s3cret\"\nschema = \""+schema+"\"\n", "cluster", "accounts", "set", "-"); err != nil {
		t.Fatalf("%v, %s", err, out)
	}
	await(t, "example.org is local", func() bool { return rcpt(t, n, "carol@example.org") == 250 })
	return n
}

// expectUser checks whether a user of example.org logs in to POP3, and what `accounts try` says.
func expectUser(t *testing.T, n *process.Node, user string, pop3 bool, note string) {
	t.Helper()
	if got := logsIn(n, user, "secret"); got != pop3 {
		t.Errorf("%s logs in: %v, want %v", user, got, pop3)
	}
	out, err := n.Covey(t.Context(), "", "cluster", "accounts", "try", user+"@example.org", "--json")
	if err != nil || !strings.Contains(out, note) || note == "" && strings.Contains(out, "notes") {
		t.Errorf("try %s: %v, %s; want the note %q", user, err, out, note)
	}
}

// The tables of postfixadmin 4, in a character set that cannot hold every address.
func TestPostfixadminPolicies(t *testing.T) {
	for name, start := range map[string]func(*testing.T) *sqlServer{
		"MariaDB": func(t *testing.T) *sqlServer {
			s := startMariaDB(t)
			s.do(t, "ALTER DATABASE mail COLLATE latin1_general_ci")
			return s
		},
		"PostgreSQL": startPostgreSQL,
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t)
			for _, q := range postfixadmin {
				s.do(t, q)
			}
			s.do(t, "ALTER TABLE mailbox ADD totp_secret VARCHAR(255), ADD smtp_active BOOLEAN NOT NULL DEFAULT true")
			s.do(t, `INSERT INTO mailbox (username, password, domain, totp_secret, smtp_active) VALUES
 ('plain@example.org', '{MD5}$1$4hz3xiNM$6b80jAlThiPUiNkWIcLXg.', 'example.org', NULL, true),
 ('totp@example.org', '{PLAIN}secret', 'example.org', 'GEZDGNBVGY3TQOJQ', true), ('mute@example.org', '{PLAIN}secret', 'example.org', '', false)`)
			n := useDatabase(t, s, "postfixadmin")
			if got := rcpt(t, n, "иван@example.org"); got != 550 {
				t.Errorf("RCPT of an address outside latin1: %d, want 550", got)
			}
			expectUser(t, n, "plain", true, "")
			expectUser(t, n, "totp", false, "two-factor")
			expectUser(t, n, "mute", true, "sending mail is switched off")
		})
	}
}

func TestMailcowPolicies(t *testing.T) {
	s := startMariaDB(t)
	s.do(t, "ALTER DATABASE mail CHARACTER SET utf8mb4")
	for _, q := range postfixadmin { // mailcow's tables began as these
		s.do(t, q)
	}
	for _, q := range []string{
		"ALTER TABLE mailbox ADD kind VARCHAR(100) NOT NULL DEFAULT '', ADD attributes JSON",
		"CREATE TABLE spamalias (address VARCHAR(255) PRIMARY KEY, goto TEXT NOT NULL, validity INT(11))",
		"CREATE TABLE tfa (username VARCHAR(255), authmech ENUM('yubi_otp', 'u2f', 'hotp', 'totp', 'webauthn'), secret VARCHAR(255), active TINYINT(1))",
		`INSERT INTO mailbox (username, password, domain, attributes) SELECT CONCAT(name, '@example.org'), '{PLAIN}secret', 'example.org', attributes FROM (
 SELECT 'plain' AS name, '{"imap_access": "1", "pop3_access": "1", "force_pw_update": "0"}' AS attributes UNION SELECT 'totp', NULL UNION SELECT 'key', '{}'
 UNION SELECT 'nopop', '{"pop3_access": "0"}' UNION SELECT 'noweb', '{"sogo_access": 0}' UNION SELECT 'reset', '{"force_pw_update": "1"}') u`,
		"INSERT INTO tfa VALUES ('totp@example.org', 'totp', 'GEZDGNBVGY3TQOJQ', 1), ('key@example.org', 'webauthn', NULL, 1), ('plain@example.org', 'totp', 'GEZDGNBVGY3TQOJQ', 0)",
		"INSERT INTO alias (address, goto, domain) VALUES ('@example.org', 'carol@example.org', 'example.org'), ('null@example.org', 'null@localhost', 'example.org')",
	} {
		s.do(t, q)
	}
	n := useDatabase(t, s, "mailcow")
	expectUser(t, n, "plain", true, "")
	expectUser(t, n, "totp", false, "two-factor")
	expectUser(t, n, "key", false, "only TOTP")
	expectUser(t, n, "nopop", false, "POP3 is switched off")
	expectUser(t, n, "noweb", true, "webmail is switched off")
	expectUser(t, n, "reset", false, "IMAP is switched off")
	if null, other := rcpt(t, n, "null@example.org"), rcpt(t, n, "other@example.org"); null != 550 || other != 250 {
		t.Errorf("RCPT of an alias for null@localhost: %d, of the catch-all: %d", null, other)
	}
}
