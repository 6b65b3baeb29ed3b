package smtpd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

func TestBadLines(t *testing.T) {
	// Each is one command: one reply, and the next is to the NOOP.
	const sync = "\n< 500 5.5.2\n> NOOP\n< 250 2.0.0 I have\n> QUIT\n< 221\n<EOF"
	rows := []row{
		{"bare LF between commands", MX, `= "MAIL FROM:<a@b.example>\nRCPT TO:<bob@example.org>\r\n"`, 0},
		{"bare CR between commands", MX, `= "MAIL FROM:<a@b.example>\rRCPT TO:<bob@example.org>\r\n"`, 0},
		{"bare LF, more than two", MX, `= "NOOP\nNOOP\nNOOP\r\n"`, 0},
		{"CR CR LF", MX, `= "NOOP\r\r\n"`, 0},
		{"LF CR LF", MX, `= "NOOP\n\r\n"`, 0},
		{"in a path", MX, `= "MAIL FROM:<a\n@b.example>\r\n"`, 0},
		{"NUL", MX, `= "NO\x00OP\r\n"`, 0},
		{"NUL in a path", MX, `= "MAIL FROM:<a\x00@b.example>\r\n"`, 0},
		{"other control character", MX, `= "NOOP \x1b[0m\r\n"`, 0},
		{"invalid UTF-8", MX, `= "MAIL FROM:<\xff@b.example> SMTPUTF8\r\n"`, 0},
	}
	for i := range rows {
		rows[i].script += sync
	}
	play(t, rows)
}

func TestLongLine(t *testing.T) {
	r := newRig(t)
	c := r.ready(MX)
	at := "NOOP " + strings.Repeat("x", maxCommand-7) + "\r\n"
	c.send(at)
	c.expect("250")
	c.send("NOOP x" + strings.TrimPrefix(at, "NOOP "))
	c.expect("500 5.5.2 Command too long")
	// 10 MB: one reply, no memory, and in sync.
	half := []byte(strings.Repeat("x", 5<<20))
	before := allocated()
	c.write(half)
	c.expect("500 5.5.2 Command too long")
	c.write(half)
	c.run("= \"\\r\\n\"\n> NOOP\n< 250 2.0.0")
	if used := allocated() - before; used > 64<<10 {
		t.Errorf("%d octets allocated on the way", used)
	}
	// Without end: cut.
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 8 {
			c.write(half)
		}
	}()
	c.expect("500 5.5.2 Command too long")
	c.expectClosed()
	<-done
}

func TestArguments(t *testing.T) {
	long := func(n int) string { return strings.Repeat("x", n) }
	label := strings.Repeat(long(62)+".", 4)
	rcpt := "> MAIL FROM:<a@b.example>\n< 250\n> RCPT TO:"
	play(t, []row{
		{"sender: local part of 64", MX, "> MAIL FROM:<" + long(64) + "@b.example>\n< 250", 0},
		{"sender: local part of 200", MX, "> MAIL FROM:<" + long(200) + "@b.example>\n< 250", 0},
		{"sender: path of 401", MX, "> MAIL FROM:<" + long(391) + "@b.example>\n< 501 5.1.7", 0},
		{"sender with two dots", MX, "> MAIL FROM:<a..b@b.example>\n< 250", 0},
		{"no brackets", MX, "> MAIL FROM: a@b.example SIZE=10\n< 250\n> RCPT TO:bob@example.org\n< 250", 0},
		{"sender: domain of 256", MX, "> MAIL FROM:<a@" + label + "xxxx>\n< 501 5.1.7", 0},
		{"recipient: local part of 65", MX, rcpt + "<" + long(65) + "@example.org>\n< 501 5.1.3", 0},
		{"recipient: domain of 256", MX, rcpt + "<a@" + label + "xxxx>\n< 501 5.1.3", 0},
		{"recipient: path of 257", MX, rcpt + "<" + long(60) + "@" + label[:194] + ">\n< 501 5.1.3", 0},
		{"SIZE over the limit", MX, "> MAIL FROM:<a@b.example> SIZE=100001\n< 552 5.3.4", 0},
		{"SIZE at the limit", MX, "> MAIL FROM:<a@b.example> SIZE=100000\n< 250", 0},
		{"SIZE=abc", MX, "> MAIL FROM:<a@b.example> SIZE=abc\n< 501 5.5.4", 0},
		{"SIZE=-1", MX, "> MAIL FROM:<a@b.example> SIZE=-1\n< 501 5.5.4", 0},
		{"SIZE of 65 bits", MX, "> MAIL FROM:<a@b.example> SIZE=18446744073709551616\n< 552 5.3.4", 0},
		{"SIZE of 64 bits", MX, "> MAIL FROM:<a@b.example> SIZE=18446744073709551615\n< 552 5.3.4", 0},
		{"SIZE twice", MX, "> MAIL FROM:<a@b.example> SIZE=1 size=1\n< 501 5.5.4", 0},
		{"SIZE without value", MX, "> MAIL FROM:<a@b.example> SIZE\n< 501 5.5.4", 0},
		{"unknown at MAIL", MX, "> MAIL FROM:<a@b.example> XYZZY=1\n< 555 5.5.4", 0},
		{"unknown at RCPT", MX, rcpt + "<bob@example.org> XYZZY\n< 555 5.5.4", 0},
		{"malformed", MX, "> MAIL FROM:<a@b.example> =\n< 501 5.5.4", 0},
		{"BODY", MX, "> MAIL FROM:<a@b.example> BODY=8BITMIME\n< 250\n> RSET\n< 250\n> MAIL FROM:<> body=7bit\n< 250", 0},
		{"BODY not offered", MX, "> MAIL FROM:<a@b.example> BODY=BINARYMIME\n< 501 5.5.4", 0},
		{"AUTH on MX", MX, "> MAIL FROM:<a@b.example> AUTH=<>\n< 555 5.5.4", 0},
		{"RET", MX, "> MAIL FROM:<a@b.example> RET=FULL\n< 555 5.5.4", 0},
		{"RET bad", MX, "> MAIL FROM:<a@b.example> RET=X\n< 555 5.5.4", 0},
		{"ENVID", MX, "> MAIL FROM:<a@b.example> ENVID=" + long(1000) + "\n< 555 5.5.4", 0},
		{"ENVID of 10 KB", MX, "> MAIL FROM:<a@b.example> ENVID=" + long(10000) + "\n< 500 5.5.2", 0},
		{"NOTIFY", MX, rcpt + "<bob@example.org> NOTIFY=NEVER,FAILURE\n< 555 5.5.4", 0},
		{"ORCPT", MX, rcpt + "<bob@example.org> ORCPT=rfc822;+ZZ\n< 555 5.5.4", 0},
	})
}

func TestTooManyRecipients(t *testing.T) {
	play(t, []row{{"the fourth of three", MX, "> MAIL FROM:<a@b.example>\n< 250\n" +
		"> RCPT TO:<bob@example.org>\n< 250\n> RCPT TO:<alice@example.org>\n< 250\n> RCPT TO:<bob@example.org>\n< 250\n" +
		"> RCPT TO:<carol@example.org>\n< 452 4.5.3 Too many recipients (limit 3);\n> DATA\n< 354\n> .\n< 250", 1}},
		func(c *Config) { c.MaxRecipients = 3 })
	r := newRig(t)
	c := r.ready(MX)
	c.run("> MAIL FROM:<a@b.example>\n< 250")
	for i := range 100 {
		c.run(fmt.Sprintf("> RCPT TO:<u%d@any.example>\n< 250", i))
	}
	c.run("> RCPT TO:<u100@any.example>\n< 452 4.5.3")
}

func TestSequence(t *testing.T) {
	play(t, []row{
		{"RCPT before MAIL", MX, "> RCPT TO:<bob@example.org>\n< 503 5.5.1", 0},
		{"nested MAIL", MX, opening + "> MAIL FROM:<a@b.example>\n< 503 5.5.1\n> DATA\n< 354\n> .\n< 250", 1},
		{"DATA before MAIL", MX, "> DATA\n< 503 5.5.1", 0},
		{"DATA before RCPT", MX, "> MAIL FROM:<a@b.example>\n< 250\n> DATA\n< 503 5.5.1", 0},
		{"DATA with all RCPT refused", MX, "> MAIL FROM:<a@b.example>\n< 250\n> RCPT TO:<x@example.org>\n< 550\n> DATA\n< 503 5.5.1", 0},
		{"DATA with argument", MX, opening + "> DATA now\n< 501 5.5.4", 0},
		{"after RSET", MX, opening + "> RSET\n< 250\n> DATA\n< 503\n> RCPT TO:<bob@example.org>\n< 503", 0},
		{"after EHLO", MX, opening + "> EHLO again.example\n< 250\n> DATA\n< 503\n> RCPT TO:<bob@example.org>\n< 503", 0},
		{"after the message", MX, opening + "> DATA\n< 354\n> .\n< 250\n> DATA\n< 503\n> RCPT TO:<bob@example.org>\n< 503", 1},
		{"two messages", MX, opening + "> DATA\n< 354\n> .\n< 250\n" + opening + "> DATA\n< 354\n> .\n< 250", 2},
		{"RCPT and DATA after a refusal at the end", MX, opening + "> DATA\n< 354\n= \"a\\nb\\r\\n.\\r\\n\"\n< 550\n" +
			"> RCPT TO:<bob@example.org>\n< 503\n> DATA\n< 503\n> MAIL FROM:<>\n< 250", 0},
	})
	c := newRig(t).dial(MX)
	c.run("< 220\n> MAIL FROM:<a@b.example>\n< 503 5.5.1\n> RCPT TO:<bob@example.org>\n< 503\n> DATA\n< 503\n> HELO x.example\n< 250\n> MAIL FROM:<>\n< 250")
}

// The server says who it is. A user whose computer has an odd name can send all the same.
func TestGreetingReply(t *testing.T) {
	for greeting, want := range map[string]string{
		"EHLO client.example": "250-mx.example.org\r\n", "HELO client.example": "250 mx.example.org\r\n",
		"EHLO Büro-PC": "250-mx.example.org\r\n", "EHLO B\xfcro PC": "250-mx.example.org\r\n", "helo \xc4\xec": "250 mx.example.org\r\n",
	} {
		r := newRig(t)
		c := r.dial(Submission)
		c.expect("220 mx.example.org ")
		c.send(greeting + "\r\n")
		if got := c.expect("250 "); !strings.HasPrefix(got, want) {
			t.Errorf("%q: %q, want %q first", greeting, got, want)
		}
		c.run("> STARTTLS\n< 220\nSTARTTLS")
		c.send(greeting + "\r\n")
		c.expect("250 ")
		c.run("> AUTH PLAIN " + plainIR + "\n< 235 2.7.0\n> MAIL FROM:<alice@example.org>\n< 250\n> RCPT TO:<bob@example.org>\n< 250\n> DATA\n< 354\n> .\n< 250")
		from := "Received: from [127.0.0.1] ([127.0.0.1])\r\n"
		if strings.Contains(greeting, "client.example") {
			from = "Received: from client.example ([127.0.0.1])\r\n"
		}
		if got := r.mail.messages()[0].Header; !strings.HasPrefix(got, from) {
			t.Errorf("%q: the message begins with %q, want %q", greeting, got, from)
		}
	}
	c := newRig(t).dial(Submission)
	c.run("< 220\n> EHLO\n< 501 5.5.4")
}

func TestGreeting(t *testing.T) {
	for _, bad := range []string{"", strings.Repeat("x", 300), "<script>", "a b", "a\\r\\nb", "bücher.example", "[256.1.1.1]",
		"[1.2.3]", "-x.example", "a..b", "%0d%0a", "x\tb", "(comment)", "."} {
		c := newRig(t).dial(MX)
		c.expect("220")
		c.send("EHLO " + bad + "\r\n")
		c.expect("501 5.5.4")
		c.run("> MAIL FROM:<a@b.example>\n< 503")
	}
	for _, good := range []string{"localhost", "user_pc", "[127.0.0.1]", "[IPv6:::1]", "example.org.", "XN--BCHER-KVA.example"} {
		c := newRig(t).dial(MX)
		c.expect("220")
		c.send("EHLO " + good + "\r\n")
		c.expect("250")
	}
}

func TestRecipients(t *testing.T) {
	for to, want := range map[string]string{
		// Relaying
		"victim@remote.example": "550 5.7.1", "a%victim@example.org": "550 5.1.1", "@example.org:u@remote.example": "550 5.7.1",
		"@x.example,@y.example:bob@example.org": "250", `"u@remote.example"@example.org`: "550 5.1.1", "u@remote.example@example.org": "501 5.1.3",
		"remote.example!u": "501 5.1.3", "v!u@example.org": "550 5.1.1", "u@[192.0.2.1]": "550 5.7.1", "bob@example.org.": "501 5.1.3",
		"bob@EXAMPLE.org": "250", "Bob@example.org": "250", "u@xn--bcher-kva.example": "550 5.7.1", "u@bücher.example": "553 5.6.7",
		"@remote.example": "501", "@:u@v": "501", "bob+x@example.org": "250", "postmaster": "250", "PostMaster": "250", "Postmaster@MX.example.org": "250", "alice@mx.example.org": "550 5.7.1", "": "501 5.1.3",
		// Unknown
		"nobody@example.org": "550 5.1.1", "root": "501 5.1.3",
		// Payloads
		"x'or'1=1--@example.org": "550 5.1.1", `"x' OR 1=1--"@example.org`: "550 5.1.1", `"*)(uid=*"@example.org`: "550 5.1.1",
		`"../../etc/passwd"@example.org`: "550 5.1.1", "%n@example.org": "550 5.1.1", "${x}@example.org": "550 5.1.1",
	} {
		t.Run("S-32_S-33_S-48/"+to, func(t *testing.T) {
			r := newRig(t)
			c := r.ready(MX)
			c.run("> MAIL FROM:<>\n< 250")
			c.send("RCPT TO:<" + to + ">\r\n")
			if got := c.expect(want); strings.Contains(got, "secret") {
				t.Errorf("reply shows the error's text: %q", got)
			}
		})
	}
}

func TestVRFY(t *testing.T) {
	c := newRig(t).ready(MX)
	var replies []string
	for _, cmd := range []string{"VRFY alice@example.org", "VRFY nobody@example.org", "VRFY alice", "VRFY"} {
		c.send(cmd + "\r\n")
		replies = append(replies, c.expect("252"))
	}
	for _, r := range replies {
		if r != replies[0] {
			t.Errorf("replies differ: %q", replies)
		}
	}
	c.run("> EXPN alice\n< 502 5.5.1\n> EXPN nobody\n< 502 5.5.1\n> HELP\n< 214 2.0.0\n> HELP MAIL\n< 214 2.0.0")
}

func TestSMTPUTF8(t *testing.T) {
	play(t, []row{
		{"sender without SMTPUTF8", MX, "> MAIL FROM:<jürgen@b.example>\n< 553 5.6.7", 0},
		{"sender with SMTPUTF8", MX, "> MAIL FROM:<jürgen@b.example> SMTPUTF8\n< 250\n> RCPT TO:<jürgen@any.example>\n< 250\n> DATA\n< 354\n> .\n< 250", 1},
		{"recipient without SMTPUTF8", MX, "> MAIL FROM:<a@b.example>\n< 250\n> RCPT TO:<jürgen@any.example>\n< 553 5.6.7", 0},
		{"LMTP without SMTPUTF8, as Postfix passes it on", LMTP, "> MAIL FROM:<jürgen@b.example>\n< 250\n> RCPT TO:<jürgen@any.example>\n< 250\n> DATA\n< 354\n> .\n< 250", 1},
		{"8 bit without BODY", MX, opening + "> DATA\n< 354\n= \"Subject: \\xfc\\r\\n\\r\\n\\xff\\r\\n.\\r\\n\"\n< 250", 1},
	})
}

func TestPaths(t *testing.T) {
	for _, arg := range []string{
		`<"a\r\nDATA"@example.org`, `"a"@`, "<bob@example.org> SIZE=1", "<bob@example.org>SIZE=1", "<(comment)bob@example.org>", "<bob@example.org(comment)>",
		"<bob @example.org>", "< bob@example.org>", `<"bob@example.org>`, `<bob"x"@example.org>`, `<"bob"x@example.org>`, "<.bob@example.org>", "<b..b@example.org>",
		`<""@example.org>`, "<@example.org>", "<bob@>", "<bob@.>", "< >", "<bob@example.org", "bob@example.org>", "bob @example.org", "<<bob@example.org>>", "<bob@example.org>>",
		"<bob@example.org> >", "<" + strings.Repeat(`\`, 1500) + "@example.org>", `<"` + strings.Repeat(`\`, 1500) + `"@example.org>`, "<>", "",
	} {
		t.Run("S-46_S-47/"+clip(arg), func(t *testing.T) {
			r := newRig(t)
			c := r.ready(MX)
			c.run("> MAIL FROM:<a@b.example>\n< 250")
			c.send("RCPT TO:" + arg + "\r\n")
			c.expect("501")
			c.run("> DATA\n< 503")
			if got := r.mail.lookups(); len(got) != 0 {
				t.Errorf("looked up %q", got)
			}
		})
	}
}

func TestErrorsToReplies(t *testing.T) {
	for kind, want := range map[covey.Kind]struct{ rcpt, data string }{
		covey.NotFound:    {"550 5.1.1", "550 5.1.1"},
		covey.Denied:      {"550 5.7.1 Relaying", "550 5.7.1"},
		covey.OverQuota:   {"452 4.2.2", "452 4.2.2"},
		covey.Unavailable: {"451 4.3.0", "451 4.3.0"},
		covey.Unknown:     {"451 4.3.0", "451 4.3.0"},
		covey.DiskFull:    {"452 4.3.1", "452 4.3.1"},
		covey.TooBig:      {"552 5.3.4", "552 5.3.4"},
		covey.Limit:       {"452 4.5.3", "452 4.5.3"},
		covey.Loop:        {"554 5.4.6", "554 5.4.6"},
		covey.Invalid:     {"501 5.1.3", "554 5.6.0"},
		covey.Internal:    {"451 4.3.0", "451 4.3.0"},
		covey.Corrupt:     {"451 4.3.0", "451 4.3.0"},
	} {
		t.Run(""+kind.String(), func(t *testing.T) {
			r := newRig(t)
			r.mail.rcpt["carol"] = covey.Errorf(kind, "secret text")
			r.mail.err = covey.Errorf(kind, "secret text")
			c := r.ready(MX)
			c.run("> MAIL FROM:<>\n< 250\n> RCPT TO:<carol@example.org>\n< " + want.rcpt)
			c.run("> RCPT TO:<bob@example.org>\n< 250\n> DATA\n< 354\n> .\n")
			if got := c.expect(want.data); strings.Contains(got, "secret") {
				t.Errorf("reply %q shows the error's text", got)
			}
			c.run("> MAIL FROM:<>\n< 250")
		})
	}
}

// A node that knows no domain may not tell anyone that a user does not exist.
func TestNoDomainYet(t *testing.T) {
	r := newRig(t)
	r.mail.rcpt["carol"] = fmt.Errorf("resolve: %w", directory.ErrNoDomain)
	r.ready(MX).run("> MAIL FROM:<>\n< 250\n> RCPT TO:<carol@example.org>\n< 451 4.3.5")
}

func TestDiskFull(t *testing.T) {
	r := newRig(t)
	r.mail.room = covey.Errorf(covey.DiskFull, "secret text")
	r.ready(MX).run("> MAIL FROM:<a@b.example>\n< 452 4.3.1\n> RCPT TO:<bob@example.org>\n< 503\n> QUIT\n< 221")
}

// TestSeveralRecipients is that one reply speaks for all only if it is true for
// all.
func TestSeveralRecipients(t *testing.T) {
	temp, perm := covey.Errorf(covey.Unavailable, "secret"), covey.Errorf(covey.Loop, "secret")
	for _, x := range []struct {
		name       string
		bob, alice error
		want       string
	}{
		{"all", nil, nil, "250"},
		{"one later", nil, temp, "451"},
		{"one never", perm, nil, "554 5.4.6"},
		{"one never, one later", perm, temp, "451"},
		{"one later, one never", temp, perm, "451"},
	} {
		t.Run(x.name, func(t *testing.T) {
			r := newRig(t)
			r.mail.outcome["bob"], r.mail.outcome["alice"] = x.bob, x.alice
			r.ready(MX).run(opening + "> RCPT TO:<alice@example.org>\n< 250\n> DATA\n< 354\n> .\n< " + x.want + "\n> NOOP\n< 250")
		})
	}
}
