package smtpd

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/outbound/sign"
)

// submit sends a message as alice, expects a reply, and returns the last message that was accepted.
func (r *rig) submit(c *client, msg, reply string) (last string) {
	r.t.Helper()
	c.run(aliceTo)
	c.send(msg + ".\r\n")
	c.expect(reply)
	for _, m := range r.mail.messages() {
		last = m.Header + m.Body
	}
	return last
}

func TestSubmissionRemovesBcc(t *testing.T) {
	const before, after = "From: alice@example.org\r\n", "Subject: x\r\n\r\nBcc: in the body\r\n"
	r := newRig(t)
	c := r.loggedIn(Submission)
	for _, x := range []struct{ msg, want string }{
		{before + "Bcc: secret@example.org,\r\n secret@remote.example\r\n" + after, before + after},
		{"BCC : secret@example.org\r\n" + before + "bcc:\r\n\tsecret@example.org\r\nResent-Bcc: secret@example.org\r\n" + after, before + after},
		{before + "Bcc: " + strings.Repeat("secret@example.org,\r\n ", 3000) + "x@example.org\r\n" + after, before + after},
		{"\ufeff" + before + "Bcc: secret@example.org\r\n" + after, before + after},
		{before + "B\x01cc: secret@example.org\r\n", before},
		{"Bcc: secret@example.org\r\n\r\ntext\r\n", "\r\ntext\r\n"},
	} {
		r.submit(c, x.msg, "250")
		half := len(x.msg) / 2
		c.run(strings.TrimSuffix(aliceTo, "> DATA\n< 354\n"))
		c.send(fmt.Sprintf("BDAT %d\r\n%s", half, x.msg[:half]))
		c.expect("250")
		c.send(fmt.Sprintf("BDAT %d LAST\r\n%s", len(x.msg)-half, x.msg[half:]))
		c.expect("250")
		all := r.mail.messages()
		for _, m := range all[len(all)-2:] {
			if m.Body != x.want {
				t.Errorf("%.80q became %.80q, want %q", x.msg, m.Body, x.want)
			}
		}
	}
}

func TestSubmissionReplacesInvalidFields(t *testing.T) {
	r := newRig(t)
	c := r.loggedIn(Submission)
	for _, x := range []struct {
		name           string
		valid, invalid []string
	}{
		{
			"Message-ID",
			[]string{"<a@b>", "<0001$a.b+c=@[192.0.2.1]> (added by x)", "\r\n <a@b.example>", `<"a b"@c>`, "<ü@bücher.example>"},
			[]string{"", "12345", "abc@host", "<abc>", "<>", "<@>", "<a@b@c>", "<a b@c>", "<a@b> <c@d>", "<<a@b>>", "<\xff@b>", "<" + strings.Repeat("x", 1000) + "@b>"},
		},
		{
			"Date",
			[]string{"Sat, 26 Dec 2020 08:00:00 +0100 (CET)", "6 Dec 20 08:00 GMT", "Sun,  6 Dec 2020\r\n 23:59:60 -0000"},
			[]string{"", "26.12.2020 08:00", "2020-12-26T08:00:00Z", "31 Feb 2020 08:00:00 +0000", "26 Dec 2020 25:00:00 +0000", "26 Dec 2020 08:00:00", "Sa, 26 Dez 2020 08:00:00 +0100"},
		},
	} {
		for i, value := range append(x.valid, x.invalid...) {
			line := x.name + ": " + value + "\r\n"
			got := r.submit(c, "From: alice@example.org\r\n"+line+line+"\r\nx\r\n", "250")
			if kept := strings.Contains(got, line); kept != (i < len(x.valid)) || strings.Count(got, "\n"+x.name+":") != 1 {
				t.Errorf("%.60q became %.400q", line, got)
			}
		}
	}
}

func TestSubmissionAddsFrom(t *testing.T) {
	for path, want := range map[string]string{"alice+scan@example.org": "alice+scan@example.org", "": "alice@example.org"} {
		r := newRig(t)
		r.loggedIn(Submission).run("> MAIL FROM:<" + path + ">\n< 250\n> RCPT TO:<bob@example.org>\n< 250\n> DATA\n< 354\n> Subject: scan\n> .\n< 250")
		m := r.mail.messages()[0]
		sum, err := message.Parse(strings.NewReader(m.Header + m.Body))
		if err != nil {
			t.Fatal(err)
		}
		if from, clear := sum.From(); !clear || from[0].String() != want {
			t.Errorf("MAIL FROM:<%s>: From is %v, want %s", path, from, want)
		}
	}
}

func TestSubmissionRedirect(t *testing.T) {
	const resent, ann = "Resent-From: Alice <alice@example.org>\n", "From: Ann <ann@far.example>\n"
	for _, x := range []struct{ name, header, reply string }{
		{"redirected", resent + ann, "250"},
		{"redirected list mail", resent + ann + "Sender: list@far.example\n", "250"},
		{"redirected twice", resent + "Resent-From: bob@example.org\n" + ann, "250"},
		{"forwarded meeting", ann + "Sender: alice@example.org\n", "250"},
		{"no resender", ann, "550 5.7.1"},
		{"only an earlier resender", "Resent-From: x@far.example\n" + resent + ann, "550 5.7.1"},
		{"one of two resenders", "Resent-From: alice@example.org, x@far.example\n" + ann, "550 5.7.1"},
		{"another user as resender", "Resent-From: bob@example.org\nSender: alice@example.org\n" + ann, "550 5.7.1"},
		{"resender that clients do not show", "Resent-From\x01: alice@example.org\n" + ann, "550"},
		{"resender in a message without header", "Hello\n" + resent + ann, "550 5.7.1"},
		{"external sender", "From: alice@example.org\nSender: x@far.example\n", "550 5.7.1"},
		{"another user as author", resent + "From: bob@example.org\n", "550 5.7.1"},
		{"another user as author, by Sender", "Sender: alice@example.org\nFrom: bob@example.org\n", "550 5.7.1"},
		{"another user as sender", resent + ann + "Sender: bob@example.org\n", "550 5.7.1"},
		{"another hosted domain", resent + "From: nobody@ANY.example\n", "550 5.7.1"},
		{"subdomain", resent + "From: ceo@mail.any.example\n", "550 5.7.1"},
		{"hosted domain in full-width letters", resent + "From: ceo@ａｎｙ.example\n", "550"},
	} {
		t.Run(x.name, func(t *testing.T) {
			r := newRig(t, func(c *Config) { c.Local = func(d string) bool { return d == "example.org" || d == "any.example" } })
			r.submit(r.loggedIn(Submission), strings.ReplaceAll(x.header+"\nx\n", "\n", "\r\n"), x.reply)
		})
	}
}

func TestRedirectWithinOrganization(t *testing.T) {
	const alice, alias, ceo = "alice@example.org", "alice@alias.corp.example", "From: ceo@hr.corp.example\n"
	for _, x := range []struct{ name, path, header, reply string }{
		{"envelope sender", alias, ceo + "Sender: " + alice, "550 5.7.1"},
		{"Sender", alice, ceo + "Sender: " + alias, "550 5.7.1"},
		{"Resent-From", alice, ceo + "Resent-From: " + alias, "550 5.7.1"},
		{"second author", alice, "From: ceo@hr.corp.example, " + alias + "\nSender: " + alice, "550 5.7.1"},
		{"user", "alice@alias.other.test", "From: ceo@hr.example.org\nSender: alice@alias.other.test", "550 5.7.1"},
		{"host name of a null sender", "", "From: ceo@hr.host.test\nSender: " + alice, "550 5.7.1"},
		{"U-label", "alice@alias.xn--bcher-kva.example", "From: ceo@hr.bücher.example\nSender: " + alice, "550 5.7.1"},
		{"below a public suffix", "alice@alias.corp.co.uk", "From: ceo@hr.corp.co.uk\nSender: " + alice, "550 5.7.1"},
		{"same public suffix", "alice@alias.corp.co.uk", "From: ann@far.co.uk\nSender: " + alice, "250"},
		{"unrelated under .example", alias, "From: ann@far.example\nResent-From: " + alias, "250"},
		{"unrelated under .test", "alice@alias.test", "From: ann@far.test\nResent-From: alice@alias.test", "250"},
		{"organization that does not sign", alice, ceo + "Sender: list@corp.example\nResent-From: " + alice, "250"},
		{"host name with an envelope sender", alice, "From: ann@hr.host.test\nSender: " + alice, "250"},
	} {
		t.Run(x.name, func(t *testing.T) {
			c := newRig(t, func(c *Config) { c.Hostname = "mx.host.test" }).loggedIn(Submission)
			c.run(strings.Replace(aliceTo, alice, x.path, 1))
			c.send(strings.ReplaceAll(x.header+"\n\nx\n.\n", "\n", "\r\n"))
			c.expect(x.reply)
		})
	}
}

// Encoding and folding a header for signing must not change what submission has checked.
func FuzzSigningKeepsOriginators(f *testing.F) {
	for _, seed := range [][2]string{
		{"unicode-1-1-utf-7", "From: +ADw-ceo+AEA-ours.example+AD4- +ACg-\xff <me@ours.example>"},
		{"unicode-1-1-utf-7", "X-A: \xff x+AA0ACg-From:+ACA-ceo@ours.example"},
		{"shift_jis", "From: me@ours.example (\x81\\), ceo@ours.example \x81\\( )"},
		{"shift_jis", "Sender: \x83\x81\x81[\x83\x8b <me@ours.example>"},
		{"ucs-2", "From: M\xfcller <me@ours.example>"},
		{"ibm037", "Resent-From: M\xfcller <me@ours.example>\nX-A: \xff\x0d\x25\xc6\x99\x96\x94\x7a"},
		{"", "From: ceo@straẞe.example\nSender: me@maİl.example"},
		{"", "From: =?utf-8?q?Doe, (Jöhn?= <me@ours.example>"},
		{"", `From: <"a>,ü"@far.example>, ü <me@ours.example>`},
		{"", "From: Jörg (Büro) <me@ours.example>,\u00a0"},
		{"", "To: <a@far.example>" + strings.Repeat(" ", 80) + "(ü)\nFrom: me@ours.example"},
		{"", "From: a@far.example" + strings.Repeat("(x)", 327) + `(x\),ceo@ours.example\()`},
		{"", `From: "` + strings.Repeat(`\ `, 497) + `x\"<ceo@ours.example>\"" <me@ours.example>`},
		{"", `From: "` + strings.Repeat(`\ `, 489) + `"<ceo@ours.example.far.example>`},
	} {
		for pad := range uint16(2) {
			f.Add(seed[0], seed[1], pad)
		}
	}
	f.Fuzz(func(t *testing.T, cs, header string, pad uint16) {
		header = strings.Replace(header, "x\\", strings.Repeat("x", int(pad%1024))+"x\\", 1)
		msg := strings.ReplaceAll(header+"\nContent-Type: text/plain; charset=\""+cs+"\"\n\n", "\n", "\r\n")
		want, err := checkedHeader(msg)
		if err != nil || strings.ContainsAny(cs, "\r\n") || strings.Contains(header, "\r") || strings.Contains("\n"+header+"\n", "\n\n") {
			return
		}
		sum, err := message.Parse(strings.NewReader(msg))
		if err != nil {
			t.Fatal(err)
		}
		m, err := sign.Prepare(strings.NewReader(msg), sum)
		if err != nil {
			t.Fatal(err)
		}
		out, err := io.ReadAll(m.Open())
		if err != nil {
			t.Fatal(err)
		}
		got, err := checkedHeader(string(out))
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%q became %q: error %v (-want +got)\n%s", msg, out, err, diff)
		}
	})
}

// checkedHeader lists the field names and the originators of a message as submission reads them.
func checkedHeader(msg string) (list []string, _ error) {
	fields, _ := splitHeader([]byte(msg))
	for _, f := range fields {
		if !isField(f.raw) || len(f.name) > 900 {
			return nil, fmt.Errorf("%q is not a field", f.raw)
		}
		if f.name != "bcc" && f.name != "resent-bcc" {
			list = append(list, f.name)
		}
		if f.name != "from" && f.name != "sender" && f.name != "resent-from" {
			continue
		}
		addresses, err := parseFrom(f.value())
		if err != nil {
			return nil, err
		}
		for _, a := range addresses {
			if name, err := mx.ASCII(a.Domain); err == nil {
				a.Domain = name
			}
			list = append(list, a.String())
		}
	}
	return list, nil
}

func TestLongHeaderNeedsMemory(t *testing.T) {
	for size, want := range map[int]error{maxPeek / 2: nil, 2 * maxPeek: memory.ErrExhausted} {
		msg := strings.NewReader("X: " + strings.Repeat("x", size) + "\r\n\r\n" + strings.Repeat("body", maxPeek))
		_, _, err := readHeader(&headerMeter{r: msg, reserve: func(int64) error { return memory.ErrExhausted }})
		if !errors.Is(err, want) {
			t.Errorf("header of %d bytes: error %v, want %v", size, err, want)
		}
	}
}
