package main

import (
	"context"
	crand "crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/emersion/go-msgauth/dkim"
	"github.com/miekg/dns"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/thirdparty"
)

var inboundRow = row{
	name: "inbound",
	what: "intake rate of signed 8 KiB mail with all checks and a warm DNS cache, relative to a trusted sender and to Postfix, rspamd and Dovecot",
	run:  runInbound,
}

const signingDomain = "sender.example"

func runInbound(ctx context.Context, l *lab) ([]figure, error) {
	accounts := thirdparty.Accounts("user", l.fullOrShort(1000, 20))
	key, err := rsa.GenerateKey(crand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	resolver, err := l.serveSenderDNS(&key.PublicKey)
	if err != nil {
		return nil, err
	}
	load := signedLoad{accounts: accounts, conns: l.numConns(64)}
	if load.messages, err = signedMessages(key, l.fullOrShort(2000, 100)); err != nil {
		return nil, err
	}
	checked, err := l.covey(ctx, accounts, "COVEY_INBOUND_TRUSTED=", "COVEY_OUTBOUND_RESOLVER="+resolver)
	if err != nil {
		return nil, err
	}
	trusted, err := l.covey(ctx, accounts)
	if err != nil {
		return nil, err
	}
	servers := []string{checked.Addr["smtp"], trusted.Addr["smtp"]}
	rates := make([][]float64, len(servers))
	for round := range l.numRounds(5) {
		for i := range servers {
			if round%2 == 1 {
				i = len(servers) - 1 - i
			}
			rate, err := load.run(ctx, servers[i], l.loadDuration(10*time.Second, time.Second))
			if err != nil {
				return nil, err
			}
			rates[i] = append(rates[i], rate)
		}
	}
	if err := checked.checkAuthenticated(ctx); err != nil {
		return nil, err
	}
	// The other stack runs last, because it keeps working on its queue after the load has ended.
	stack, err := l.startScanningStack(ctx, accounts, resolver, load.messages[0])
	if err != nil {
		return nil, err
	}
	other, err := load.run(ctx, stack, l.loadDuration(30*time.Second, time.Second))
	if err != nil {
		return nil, fmt.Errorf("postfix: %w", err)
	}
	return []figure{
		{Name: "checked vs. trusted", Value: medianRatio(rates[0], rates[1]), Goal: 0.5, Note: "RSA 2048; the spam filter is untrained"},
		{Name: "checked vs. Postfix, rspamd and Dovecot", Value: median(rates[0]) / other, Unit: "×", Goal: 10},
		{Name: "Postfix, rspamd and Dovecot", Value: other, Unit: "/s", Note: "accepted into the queue; SPF, DKIM, DMARC and the stock rules, without Bayes"},
		{Name: "checked", Value: median(rates[0]), Unit: "/s", Note: listValues(rates[0])},
		{Name: "trusted", Value: median(rates[1]), Unit: "/s", Note: listValues(rates[1])},
	}, nil
}

// checkAuthenticated verifies that the node's latest mail passed the sender checks.
func (s *server) checkAuthenticated(ctx context.Context) error {
	out, err := s.node.Covey(ctx, "", "trace", "--limit", "5")
	if err == nil && !strings.Contains(out, "spf=pass dkim=pass dmarc=pass") {
		err = fmt.Errorf("the messages did not pass the checks:\n%s", out)
	}
	return err
}

// startScanningStack starts Postfix with rspamd as its milter and Dovecot as its mail store, and
// returns the SMTP address. It verifies that rspamd authenticates the sample message.
func (l *lab) startScanningStack(ctx context.Context, accounts []thirdparty.Account, resolver, sample string) (string, error) {
	front, scan := filepath.Join(l.dir, "postfix"), filepath.Join(l.dir, "rspamd")
	if err := errors.Join(os.Mkdir(front, 0o755), os.Mkdir(scan, 0o755), os.Chmod(l.dir, 0o755)); err != nil {
		return "", err
	}
	rspamd, err := l.track(peerServer(thirdparty.StartRspamd(ctx, l.prefix, scan, resolver)))
	if err != nil {
		return "", err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+rspamd.Addr["http"]+"/checkv2", strings.NewReader(strings.TrimSuffix(sample, ".")))
	if err != nil {
		return "", err
	}
	req.Header = http.Header{"Ip": {"127.0.0.1"}, "From": {"news@" + signingDomain}}
	resp, err := new(http.Transport).RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	result, err := io.ReadAll(resp.Body)
	for _, symbol := range []string{"R_SPF_ALLOW", "R_DKIM_ALLOW", "DMARC_POLICY_ALLOW"} {
		if !strings.Contains(string(result), symbol) {
			return "", errors.Join(err, fmt.Errorf("rspamd did not report %s: %s", symbol, result))
		}
	}
	dovecot, err := l.track(peerServer(thirdparty.StartDovecot(ctx, filepath.Join(l.dir, "dovecot"), accounts)))
	if err != nil {
		return "", err
	}
	// All mail is for the accounts, so the sink is never used.
	setup := thirdparty.Postfix{Sink: dovecot.Addr["lmtp"], Conns: 20, LMTP: dovecot.Addr["lmtp"], Milter: rspamd.Addr["milter"]}
	postfix, err := l.track(peerServer(thirdparty.StartPostfix(ctx, l.prefix, front, setup)))
	if err != nil {
		return "", err
	}
	return postfix.Addr["smtp"], nil
}

// serveSenderDNS serves the records of signingDomain until the row ends, and returns the address.
func (l *lab) serveSenderDNS(key *rsa.PublicKey) (string, error) {
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		return "", err
	}
	public := base64.StdEncoding.EncodeToString(der)
	var zone []dns.RR
	for _, line := range []string{
		". SOA ns.example. root.example. 1 3600 3600 3600 3600",
		signingDomain + `. TXT "v=spf1 ip4:127.0.0.0/8 -all"`,
		"_dmarc." + signingDomain + `. TXT "v=DMARC1; p=reject"`,
		"s._domainkey." + signingDomain + `. TXT "v=DKIM1; p=` + public[:200] + `" "` + public[200:] + `"`,
		"1.0.0.127.in-addr.arpa. PTR mail." + signingDomain + ".",
		"mail." + signingDomain + ". A 127.0.0.1",
	} {
		rr, err := dns.NewRR(line) // with a TTL of one hour
		if err != nil {
			return "", err
		}
		zone = append(zone, rr)
	}
	socket, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	l.stops = append(l.stops, func() { _ = socket.Close() })
	go dns.ActivateAndServe(nil, socket, dns.HandlerFunc(func(w dns.ResponseWriter, m *dns.Msg) { // ends when the socket is closed
		reply, q := new(dns.Msg).SetReply(m), m.Question[0]
		reply.RecursionAvailable, reply.Compress = true, true
		for _, rr := range zone {
			if h := rr.Header(); strings.EqualFold(h.Name, q.Name) && h.Rrtype == q.Qtype {
				reply.Answer = append(reply.Answer, rr)
			}
		}
		if reply.Answer == nil {
			reply.Ns = zone[:1]
		}
		_ = w.WriteMsg(reply) // the resolver retries
	}))
	return socket.LocalAddr().String(), nil
}

// signedMessages returns n different messages, each followed by the final dot. They are signed in
// advance, because signing costs more than verifying.
func signedMessages(key *rsa.PrivateKey, n int) ([]string, error) {
	options := &dkim.SignOptions{
		Domain: signingDomain, Selector: "s", Signer: key, HeaderCanonicalization: dkim.CanonicalizationRelaxed, BodyCanonicalization: dkim.CanonicalizationRelaxed,
	}
	list := make([]string, n)
	for i := range list {
		text := fmt.Appendf(nil, "From: news@%s\r\nTo: list@%[1]s\r\nSubject: Issue %d\r\nMessage-ID: <%[2]d@%[1]s>\r\nDate: %[3]s\r\n\r\n",
			signingDomain, i, time.Now().Format(time.RFC1123Z))
		for len(text) < messageSize {
			for range 10 {
				for range 2 + rand.IntN(7) {
					text = append(text, byte('a'+rand.IntN(26)))
				}
				text = append(text, ' ')
			}
			text = append(text[:len(text)-1], "\r\n"...)
		}
		var signed strings.Builder
		if err := dkim.Sign(&signed, strings.NewReader(string(text)), options); err != nil {
			return nil, err
		}
		list[i] = signed.String() + "."
	}
	return list, nil
}

// A signedLoad sends prepared messages to random accounts as fast as the server accepts them.
type signedLoad struct {
	accounts []thirdparty.Account
	messages []string
	conns    int
}

// run returns the number of messages accepted per second.
func (s *signedLoad) run(ctx context.Context, addr string, d time.Duration) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	var sent atomic.Int64
	var wg sync.WaitGroup
	errs, began := make([]error, s.conns), time.Now()
	for i := range errs {
		wg.Go(func() {
			c, err := mailclient.Server{Addr: addr}.Connect()
			if errs[i] = err; err != nil {
				return
			}
			defer c.Close()
			for _, errs[i] = c.Ask("EHLO mail." + signingDomain); errs[i] == nil && ctx.Err() == nil; {
				to, text := s.accounts[rand.IntN(len(s.accounts))].Address, s.messages[int(sent.Add(1))%len(s.messages)]
				_, errs[i] = c.Ask("MAIL FROM:<news@"+signingDomain+">", "RCPT TO:<"+to+">", "DATA", text)
			}
		})
	}
	wg.Wait()
	return float64(sent.Load()) / time.Since(began).Seconds(), errors.Join(errs...)
}
