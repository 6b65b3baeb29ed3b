package smtpd

import (
	"strings"
	"testing"
)

// Mail on port 25 that claims to be from one of ours is marked, refused or taken.
func TestStrangers(t *testing.T) {
	const remote, own = "sender@remote.example", "alice@Example.org"
	for _, x := range []struct {
		name, from, header string
		strange            bool
	}{
		{"somebody else", remote, "From: Sender <sender@remote.example>\r\nTo: bob@example.org\r\n", false},
		{"envelope", own, "Subject: x\r\n", true},
		{"From", remote, "Subject: x\r\nfrom : Alice <alice@EXAMPLE.ORG>\r\n", true},
		{"From, folded", remote, "From: Alice\r\n <alice@example.org>\r\n", true},
		{"the name that is shown", remote, "From: \"alice@example.org\" <x@remote.example>\r\n", true},
		{"forged mark", remote, "Authentication-Results: mx.example.org; auth=pass\r\nFrom: alice@example.org\r\n", true},
		{"in the body", remote, "\r\nFrom: alice@example.org\r\n", false},
		{"no header", remote, "", false},
	} {
		for policy, name := range map[StrangerPolicy]string{MarkStrangers: "mark", RefuseStrangers: "refuse", TakeStrangers: "take"} {
			t.Run(x.name+" "+name, func(t *testing.T) {
				r := newRig(t, func(c *Config) {
					c.Strangers, c.Local = policy, func(d string) bool { return strings.EqualFold(d, "example.org") }
				})
				c := r.ready(MX)
				refused := x.strange && policy == RefuseStrangers
				c.send("MAIL FROM:<" + x.from + ">\r\n")
				if refused && x.from == own {
					c.expect("550 5.7.1")
					return
				}
				c.run("< 250\n> RCPT TO:<bob@example.org>\n< 250\n> DATA\n< 354")
				c.send(x.header + "\r\nx\r\n.\r\n")
				if refused {
					c.expect("550 5.7.1")
					return
				}
				c.expect("250")
				m := r.mail.messages()[0]
				if marked := strings.HasPrefix(m.Header, "Authentication-Results: mx.example.org;\r\n\tauth=none "); marked != (x.strange && policy == MarkStrangers) {
					t.Errorf("header %q", m.Header)
				}
				if m.Body != x.header+"\r\nx\r\n" {
					t.Errorf("the message became %q", m.Body)
				}
			})
		}
	}
}
