package node

import (
	"fmt"
	"net/textproto"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/node/admin"
)

// BenchmarkDeliveryWithRules sends 8 KiB messages by SMTP from a trusted client to a mailbox. No rule
// matches, so all are tried. The CPU time is that of the whole process, including the client.
func BenchmarkDeliveryWithRules(b *testing.B) {
	for _, count := range []int{0, 100} {
		b.Run(fmt.Sprint("rules=", count), func(b *testing.B) {
			n := benchmarkNode(b)
			for i := range count {
				if err := (directory.MailRules{Directory: n.engine.directory}).Set(b.Context(), directory.SetMailRule{Rule: benchmarkRule(i)}); err != nil {
					b.Fatal(err)
				}
			}
			benchmarkDeliveries(b, n)
		})
	}
}

// benchmarkRule returns a rule with 100 values. Its kind depends on i.
func benchmarkRule(i int) mailrule.Rule {
	values := func(format string) (list []string) {
		for j := range 100 {
			list = append(list, fmt.Sprintf(format, i, j))
		}
		return list
	}
	kinds := []mailrule.Conditions{
		{Clients: values("10.%d.%d.0/24")},
		{HELO: values("*.host%d-%d.example")},
		{Senders: values("*@spam%d-%d.example")},
		{Senders: values("user%d.%d@mail.example")},
		{Recipients: values("former%d.%d@example.org")},
		{Headers: values("Subject: *you have won %d-%d*")},
		{Headers: values("From: *@phish%d-%d.example*")},
		{Attachments: values("*.x%d-%d")},
	}
	return mailrule.Rule{Name: fmt.Sprint("rule", i), Direction: mailrule.Both, Conditions: kinds[i%len(kinds)], Action: mailrule.Reject, Text: "No"}
}

func benchmarkNode(b *testing.B) *Node {
	n, err := StartOn(b.Context(), onlySMTP(config(b.TempDir())), realSystem())
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = n.Stop() })
	c := admin.NewClient(n.cfg.Node.Data)
	defer c.Close()
	if _, err := ops.DomainAdd.Call(b.Context(), c, admin.Name{Name: "example.org"}); err != nil {
		b.Fatal(err)
	}
	if _, err := ops.UserAdd.Call(b.Context(), c, admin.UserRequest{Address: aliceAddr, Hash: new(cheapPassword)}); err != nil {
		b.Fatal(err)
	}
	return n
}

func benchmarkDeliveries(b *testing.B, n *Node) {
	listening := n.Listening()
	c, err := textproto.Dial("tcp", listening[slices.IndexFunc(listening, func(l Listening) bool { return l.Service == "smtp" })].Address)
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	ask := func(line string, want int) {
		_ = c.PrintfLine("%s", line) // the read fails too
		if _, _, err := c.ReadResponse(want); err != nil {
			b.Fatal(err)
		}
	}
	if _, _, err := c.ReadResponse(220); err != nil {
		b.Fatal(err)
	}
	ask("EHLO mail.outside.example", 250)
	text := "From: Carol Example <carol@outside.example>\r\nTo: Alice <alice@example.org>\r\nSubject: The quarterly report you asked for\r\n" +
		"Date: Mon, 4 Jan 2027 10:00:00 +0000\r\nMIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nHello\r\n" +
		"--b\r\nContent-Type: application/pdf; name=report.pdf\r\n\r\n" + strings.Repeat(strings.Repeat("x", 78)+"\r\n", 98) + "--b--\r\n."
	deliver := func(i int) {
		ask("MAIL FROM:<carol@outside.example>", 250)
		ask("RCPT TO:<"+aliceAddr+">", 250)
		ask("DATA", 354)
		ask(fmt.Sprintf("Message-ID: <%d@outside.example>\r\n%s", i, text), 250)
	}
	deliver(0) // it compiles the rules
	b.ReportAllocs()
	start, sent := processTime(b), 0
	for b.Loop() {
		sent++
		deliver(sent)
	}
	b.ReportMetric(float64(processTime(b)-start)/float64(sent), "cpu-ns/op")
}

func processTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
