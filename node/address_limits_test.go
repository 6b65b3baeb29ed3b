package node

import (
	"bufio"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

// officeConfig puts a node behind one host that is both a load balancer and an HTTP proxy.
func officeConfig(t *testing.T) Config {
	cfg := config(t.TempDir())
	cfg.Listen.HTTP = []string{"127.0.0.1:0"}
	cfg.Listen.HTTPS = []string{"127.0.0.1:0"}
	cfg.Listen.ManageSieve = []string{"127.0.0.1:0"}
	cfg.Listen.ProxyProtocol = []string{"127.0.0.1/32"}
	cfg.Limits.HTTPProxies = []string{"127.0.0.1/32"}
	return cfg
}

// converse runs a script, and leaves the connection open until the test ends. A step is "TLS", "<" and
// the start of a line to wait for, or a line to send, in which {rest} is the rest of the awaited line.
func converse(t *testing.T, address, user, from string, script []string) error {
	raw, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	t.Cleanup(func() { raw.Close() })
	_ = raw.SetDeadline(time.Now().Add(3 * time.Minute))
	family := "TCP4"
	if strings.Contains(from, ":") {
		family = "TCP6"
	}
	form := "password=secret&user=" + user
	fill := strings.NewReplacer("{user}", user, "{from}", from,
		"{proxy}", fmt.Sprintf("PROXY %s %s %s 1 2", family, from, from),
		"{plain}", base64.StdEncoding.EncodeToString([]byte("\x00"+user+"\x00secret")),
		"{form}", fmt.Sprintf("Content-Type: application/x-www-form-urlencoded\r\nContent-Length: %d\r\n\r\n%s", len(form), form))
	conn := raw
	lines := bufio.NewScanner(conn)
	var rest string
	for _, step := range script {
		switch {
		case step == "TLS":
			conn = tls.Client(raw, &tls.Config{InsecureSkipVerify: true})
			lines = bufio.NewScanner(conn)
		case step[0] == '<':
			for found := false; !found; {
				if !lines.Scan() {
					return fmt.Errorf("%s: got %q, %v; want %q", user, rest, lines.Err(), step[1:])
				}
				rest, found = strings.CutPrefix(lines.Text(), step[1:])
			}
		default:
			_, _ = io.WriteString(conn, strings.ReplaceAll(fill.Replace(step), "{rest}", rest)+"\r\n") // the next read fails too
		}
	}
	return nil
}

const forwardedRequest = " HTTP/1.1\r\nHost: mail.example.org\r\nX-Forwarded-Proto: https\r\nX-Forwarded-For: {from}\r\n"

// checkOffice connects everyone simultaneously, for each limit by IP address that an office can reach.
// docs/reference/limits.md also lists those that apply only to servers and administrators.
func checkOffice(t *testing.T, cfg Config, people int, account admin.UserRequest, addrFormat string) {
	n := withUsers(t, cfg)
	user := func(i int) string { return fmt.Sprintf("u%d@example.org", i%people) }
	for i := range people {
		account.Address = user(i)
		call(t, n, ops.UserAdd, account)
	}
	events := []string{"POST /login" + forwardedRequest + "{form}", "<Set-Cookie: ", "GET /events" + forwardedRequest + "Cookie: {rest}\r\n", "<retry: 1000"}
	for _, row := range []struct {
		limit, service string
		perPerson      int
		script         []string
	}{
		{"IMAP connections and pending logins", "imaps", 5, []string{"{proxy}", "TLS", "a LOGIN {user} secret", "<a OK"}},
		{"POP3 connections", "pop3s", 1, []string{"{proxy}", "TLS", "AUTH PLAIN {plain}", "<+OK 0 messages"}},
		{"submission connections", "submissions", 5, []string{"{proxy}", "TLS", "<220", "EHLO pc", "<250 ", "AUTH PLAIN {plain}", "<235"}},
		{"ManageSieve connections", "managesieve", 5, []string{"{proxy}", "<OK", "STARTTLS", "<OK", "TLS", "<OK", `AUTHENTICATE "PLAIN" "{plain}"`, "<OK"}},
		{"webmail connections", "https", 5, append([]string{"{proxy}", "TLS"}, events...)},
		{"webmail requests through a proxy", "http", 5, events},
		{"login pages", "https", 5, []string{"{proxy}", "TLS", "GET /login" + forwardedRequest, "<HTTP/1.1 200"}},
	} {
		t.Run(row.limit, func(t *testing.T) {
			_, address := addr(t, n, row.service)
			var clients sync.WaitGroup
			var report sync.Once
			for i := range people * row.perPerson {
				clients.Go(func() {
					from := strings.ReplaceAll(addrFormat, "*", fmt.Sprint(i+1))
					if err := converse(t, address, user(i), from, row.script); err != nil {
						report.Do(func() { t.Error(err) })
					}
				})
			}
			clients.Wait()
		})
	}
}

func TestLimitsByAddressAdmitAnOffice(t *testing.T) {
	t.Parallel()
	cfg := officeConfig(t)
	cfg.Limits.PerAddress = 2
	checkOffice(t, cfg, 3, admin.UserRequest{Hash: new(cheapPassword)}, "2001:db8::*")
}

func TestDefaultLimitsAdmitALargeOffice(t *testing.T) {
	servertest.TakesLong(t)
	checkOffice(t, officeConfig(t), 300, admin.UserRequest{Password: new("secret")}, "192.0.2.1")
}

func TestLimitsThatRemainBehindOneAddress(t *testing.T) {
	t.Parallel()
	cfg := officeConfig(t)
	cfg.Limits.PerAddress = 1
	cfg.Limits.SessionsPerUser = 1
	n := withUsers(t, cfg)
	shareWithBob(t, n, true, false)
	for _, row := range []struct {
		service, user   string
		script, replies []string // one connection per reply
	}{
		{"smtp", "", []string{"{proxy}"}, []string{"220", "421"}},
		{"submissions", aliceAddr, []string{"{proxy}", "TLS", "<220", "EHLO pc", "<250 ", "AUTH PLAIN {plain}"}, []string{"235", "421 4.7.0"}},
		{"pop3s", bobForAlice, []string{"{proxy}", "TLS", "AUTH PLAIN {plain}"}, []string{"+OK 0", "-ERR [IN-USE]"}},
		// The client behind the PROXY header is no proxy, so it cannot claim to have used TLS.
		{"http", aliceAddr, []string{"{proxy}", "POST /login" + forwardedRequest + "{form}"}, []string{"HTTP/1.1 403"}},
	} {
		_, address := addr(t, n, row.service)
		for _, reply := range row.replies {
			if err := converse(t, address, row.user, "192.0.2.1", append(row.script, "<"+reply)); err != nil {
				t.Errorf("%s: %v", row.service, err)
			}
		}
	}
	_, address := addr(t, n, "imap")
	if converse(t, address, "", "", []string{"a NOOP", "<* OK"}) == nil {
		t.Error("IMAP accepted a connection without a PROXY header")
	}
}
