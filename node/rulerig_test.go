package node

import (
	"cmp"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net"
	"net/textproto"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
)

const (
	ruleText = "Not wanted here"

	ruleProxy, ruleOldServer = "127.0.0.12", "127.0.0.13"
	ruleRemote               = "198.51.100.7" // a proxy or a relay reports this client
)

// A ruleRig is a signup whose rules a test sets.
type ruleRig struct{ *signup }

func newRuleRig(t *testing.T) ruleRig {
	r := ruleRig{newSignup(t, func(cfg *Config) {
		cfg.Listen.HTTP = []string{"127.0.0.1:0"}
		cfg.Listen.ProxyProtocol = []string{ruleProxy + "/32"}
		cfg.Limits.OutboundRecipients = 0
	})}
	r.dns.Set("outside.example", "TXT", `"v=spf1 ip4:127.0.0.0/24 ip4:`+ruleRemote+` -all"`)
	r.dns.Set("elsewhere.example", "MX", "10 mx.outside.example.")
	r.dns.Set("_dmarc.forged.example", "TXT", `"v=DMARC1; p=quarantine"`)
	r.addAlias("postmaster@firm.test", signupCEO)
	r.addAlias("postmaster@example.org", bobAddr)
	call(t, r.n, ops.DomainAdd, admin.Name{Name: "split.test"})
	oldServer := admin.RouteOptions{Via: r.mx.Listen("127.0.0.1:0").String(), TLS: "none", Clients: []string{ruleOldServer}}
	call(t, r.n, ops.RouteAdd, routeTo("split", "split.test", oldServer))
	call(t, r.n, ops.RouteAdd, routeTo("gateway", signupGateway, admin.RouteOptions{}))
	return r
}

// setRules replaces the table. A rule that rejects gets ruleText.
func (r ruleRig) setRules(list ...mailrule.Rule) {
	r.t.Helper()
	rules := directory.MailRules{Directory: r.n.engine.directory}
	for _, old := range rules.Table().Rules() {
		if err := rules.Remove(r.t.Context(), old.Name); err != nil {
			r.t.Fatal(err)
		}
	}
	for _, rule := range list {
		rule.Direction = cmp.Or(rule.Direction, mailrule.Incoming)
		if rule.Action == mailrule.Reject {
			rule.Text = ruleText
		}
		if err := rules.Set(r.t.Context(), directory.SetMailRule{Rule: rule}); err != nil {
			r.t.Fatal(err)
		}
	}
}

// A ruleMail is a message with an attachment, and the way by which it is sent.
type ruleMail struct {
	service, client string
	from            string // it can be followed by parameters
	to              []string
	subject         string
	header          string // further fields
	spam            bool   // it fails DMARC, and an earlier server has marked it
}

func (m ruleMail) text() string {
	author, _, _ := strings.Cut(m.from, " ")
	header := m.header
	if m.client == signupGateway || m.client == ruleOldServer {
		header = "Received: from client.example.net (client.example.net [" + ruleRemote + "])\n\tby relay.example.net with ESMTP; " +
			time.Now().Format(time.RFC1123Z) + "\n" + header
	}
	if m.spam && !strings.HasSuffix(author, "@example.org") {
		author = "boss@forged.example"
		header += "X-Spam-Flag: YES\n"
	}
	return fmt.Sprintf("%sFrom: <%s>\nTo: <%s>\nDate: %s\nMessage-ID: <%s@client.example.net>\nSubject: =?utf-8?q?Priz=65?= %[5]s\n"+
		"Content-Type: multipart/mixed; boundary=b\n\n--b\n\nHello\n--b\nContent-Type: text/plain; name=run.EXE\n\nMZ\n--b--\n",
		header, author, m.to[0], time.Now().Format(time.RFC1123Z), m.subject)
}

// smtp sends a message, and returns the replies that are failures.
func (r ruleRig) smtp(m ruleMail) (failures string) {
	r.t.Helper()
	network, address := addr(r.t, r.n, m.service)
	var dialer net.Dialer
	if network == "tcp" {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(cmp.Or(m.client, signupStranger))}
	}
	conn, err := dialer.Dial(network, address)
	if err != nil {
		r.t.Fatal(err)
	}
	defer conn.Close()
	if m.client == ruleProxy {
		fmt.Fprintf(conn, "PROXY TCP4 %s 192.0.2.1 4000 25\r\n", ruleRemote)
	}
	if m.service == "submissions" {
		conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true}) // self-signed
	}
	c := textproto.NewConn(conn)
	ask := func(line string) bool {
		if line != "" {
			_ = c.PrintfLine("%s", strings.ReplaceAll(line, "\n", "\r\n")) // the read fails too
		}
		code, text, err := c.ReadResponse(0)
		if err != nil {
			r.t.Fatalf("%s: %v", line, err)
		}
		if code >= 400 {
			failures += fmt.Sprintf("%d %s\n", code, text)
		}
		return code < 400
	}
	ask("")
	if m.service == "lmtp" {
		ask("LHLO client.example.net")
	} else if m.client == signupGateway || m.client == ruleOldServer {
		ask("EHLO relay.example.net")
	} else {
		ask("EHLO client.example.net")
	}
	if strings.HasPrefix(m.service, "submission") {
		ask("AUTH PLAIN " + base64.StdEncoding.EncodeToString([]byte("\x00"+aliceAddr+"\x00secret")))
	}
	from, params, _ := strings.Cut(m.from, " ")
	ask(strings.TrimSpace("MAIL FROM:<" + from + "> " + params))
	accepted := 0
	for _, to := range m.to {
		if ask("RCPT TO:<" + to + ">") {
			accepted++
		}
	}
	if accepted > 0 && ask("DATA") {
		ask(m.text() + ".")
		for i := 1; i < accepted && m.service == "lmtp"; i++ {
			ask("")
		}
	}
	ask("QUIT")
	return failures
}

// folder returns the messages in one of an account's folders.
func (r ruleRig) folder(user, name string) (texts []string) {
	r.t.Helper()
	d := dial(r.t, r.n, "imap")
	defer d.Close()
	d.say("a LOGIN "+user+" secret", "a OK")
	view, err := d.View("EXAMINE", name, mailclient.Texts)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, m := range view.List {
		texts = append(texts, m.Text)
	}
	return texts
}

// relayed returns the recipients and the text of each message that has left the cluster.
func (r ruleRig) relayed() (list []string) {
	for _, m := range r.mx.Mails() {
		list = append(list, strings.Join(m.To, " ")+"\n"+string(m.Data))
	}
	return list
}

// trace returns a line for each entry that covey trace finds.
func (r ruleRig) trace(q admin.TraceRequest) string {
	var lines []string
	for _, e := range call(r.t, r.n, ops.Trace, q).Entries {
		lines = append(lines, fmt.Sprint(e.Event, ": ", e.From, " ", e.To, " ", cmp.Or(e.Reason, e.Reply, e.Verdict)))
	}
	return strings.Join(lines, "\n")
}

func (r ruleRig) awaitEmptyQueue() {
	r.t.Helper()
	waitFor(r.t, "an empty queue", func() bool { return len(r.queued()) == 0 })
}

// findText returns the first text that contains a token, or "".
func findText(texts []string, token string) string {
	for _, text := range texts {
		if strings.Contains(text, token) {
			return text
		}
	}
	return ""
}
