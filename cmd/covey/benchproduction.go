package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/covey-mail/covey/bench"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/thirdparty"
)

// What the report says about a server with and without --production.
const (
	productionSettings = "production (Argon2id password hashes, STARTTLS, SPF, DKIM and DMARC checks with a local DNS server, DKIM signing)"
	cheapSettings      = "NOT production (SSHA512 password hashes, no TLS, no sender checks, no DKIM signing; see --production)"
)

// checkAddress is an extra account for verifySenderChecks, which the load does not use.
const checkAddress = "check@" + thirdparty.Domain

// A benchSetup describes a server for covey bench mix to start.
type benchSetup struct {
	nodes      int
	production bool
	accounts   []thirdparty.Account
	smarthost  string
	resolver   string
}

// useProduction selects the production settings, for the server and in cfg.
//
// All accounts share one password and hash, which is quick to create. No login gets cheaper, because
// servers cache passwords by account. Covey adds the SCRAM verifier at each user's first login,
// which happens before the measurement.
func (s *benchSetup) useProduction(ctx context.Context, cfg *bench.MixConfig, sender *benchSender) error {
	s.production = true
	cfg.Password = "benchmark-password"
	cfg.TLS = bench.StartTLS
	cfg.Sign = sender.sign
	cfg.Settings = productionSettings
	hash, err := password.NewHasher(1).Hash(ctx, cfg.Password)
	if err != nil {
		return err
	}
	s.accounts = append(s.accounts, thirdparty.Account{Address: checkAddress})
	for i := range s.accounts {
		s.accounts[i].Hash = hash
	}
	return nil
}

// cacheMissCost measures what Covey does with a password that is not cached: it derives the SCRAM
// verifier. The fastest attempt is the one that other processes disturbed least.
func cacheMissCost(ctx context.Context) (time.Duration, error) {
	hasher := password.NewHasher(1)
	fastest := time.Hour
	for range 5 {
		began := time.Now()
		if _, err := hasher.Scram(ctx, "password"); err != nil {
			return 0, err
		}
		fastest = min(fastest, time.Since(began))
	}
	return fastest, nil
}

// verifySenderChecks sends a signed message and reads the results of the checks from its header, so
// that a server which skips them is never reported as running with production settings.
func verifySenderChecks(ctx context.Context, cfg *bench.MixConfig) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	from := "somebody@" + cfg.Remote
	text := fmt.Sprintf("From: %s\r\nTo: %s\r\nSubject: Check\r\nMessage-ID: <check@%s>\r\nDate: %s\r\n\r\nCheck\r\n",
		from, checkAddress, cfg.Remote, time.Now().Format(time.RFC1123Z))
	signature, err := cfg.Sign([]byte(text))
	if err != nil {
		return err
	}
	replies, err := converse(ctx, cfg.SMTP, "HELO "+benchHelo, "MAIL FROM:<"+from+">", "RCPT TO:<"+checkAddress+">", "DATA", string(signature)+text+".")
	if err != nil {
		return err
	}
	var header string
	for !strings.Contains(header, "Subject: Check") {
		if !ctxtime.Sleep(ctx, 100*time.Millisecond) {
			return fmt.Errorf("the test message was not delivered: %w\n%s", ctx.Err(), replies)
		}
		header, err = converse(ctx, cfg.POP3, "USER "+checkAddress, "PASS "+cfg.Password, "TOP 1 0")
		if err != nil {
			return err
		}
	}
	for _, result := range []string{"spf=pass", "dkim=pass", "dmarc=pass"} {
		if !strings.Contains(header, result) {
			return fmt.Errorf("the test message lacks %s:\n%s", result, header)
		}
	}
	return nil
}

// converse sends SMTP or POP3 commands and QUIT to the first of the addresses, and returns all
// replies. Only the last command may have a reply of several lines.
func converse(ctx context.Context, addrs string, commands ...string) (string, error) {
	const maxReplies = 64 << 10
	addr, _, _ := strings.Cut(addrs, ",")
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	var replies strings.Builder
	commands = append(commands, "QUIT")
	lines := bufio.NewScanner(io.LimitReader(conn, maxReplies))
	for i := 0; err == nil && lines.Scan(); i++ {
		replies.WriteString(lines.Text() + "\n")
		if i < len(commands) {
			_, err = io.WriteString(conn, commands[i]+"\r\n")
		}
	}
	return replies.String(), cmp.Or(ctx.Err(), err, lines.Err())
}
