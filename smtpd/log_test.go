package smtpd

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey"
)

// line returns the first line of the log with a message.
func (r *rig) line(msg string) string {
	r.t.Helper()
	var line string
	waitFor(r.t, "a log line "+msg, func() bool {
		_, rest, ok := strings.Cut(r.log.String(), "msg="+msg+" ")
		line, _, _ = strings.Cut(rest, "\n")
		return ok
	})
	return line
}

// What became of a message can be found by its sender, each recipient and its
// Message-ID.
func TestLogOfAMessage(t *testing.T) {
	for kind, to := range map[Kind]string{
		MX:   `to="<bob@example.org>=250 <alice@example.org>=452 <bob@example.org>=250"`,
		LMTP: `to="<bob@example.org>=250 <alice@example.org>=452 <bob@example.org>=250"`,
	} {
		r := newRig(t)
		r.mail.outcome["alice"], r.mail.resent = covey.Errorf(covey.OverQuota, "full"), 2
		c := r.ready(kind)
		c.run(opening + "> RCPT TO:<alice@example.org>\n< 250\n> RCPT TO:<bob@example.org>\n< 250\n> DATA\n< 354\n> .\n< 250|452")
		got := r.line("transaction")
		for _, want := range []string{"from=sender@remote.example", to, "rcpts=3", "message_id=<m@remote.example>", "size=", "code=452", "resent=2", "err="} {
			if !strings.Contains(got, want) {
				t.Errorf("%v: no %s in %s", kind, want, got)
			}
		}
	}
}

// Each refused recipient has a line, up to a bound that a dictionary cannot pass.
func TestLogOfRefusedRecipients(t *testing.T) {
	r := newRig(t)
	c := r.ready(MX)
	c.run("> MAIL FROM:<sender@remote.example>\n< 250\n> RCPT TO:<nobody@example.org>\n< 550\n> RCPT TO:<bad address>\n< 501")
	got := r.line(`"recipient refused"`)
	for _, want := range []string{"from=sender@remote.example", "to=nobody@example.org", "code=550", `reason="No such user here"`} {
		if !strings.Contains(got, want) {
			t.Errorf("no %s in %s", want, got)
		}
	}
	for range 2 * maxLoggedRefusals {
		c.run("> RCPT TO:<nobody@example.org>\n< 550")
	}
	if n := strings.Count(r.log.String(), "recipient refused"); n != maxLoggedRefusals {
		t.Errorf("%d lines, want %d", n, maxLoggedRefusals)
	}
}

// The reply to a temporary failure is the same whatever its cause, so the log has to name it.
func TestLogNamesCauseOfDeferral(t *testing.T) {
	cause := covey.Errorf(covey.Unavailable, "shard 3 has no leader")
	for _, x := range []struct {
		line, script string
		fail         func(*mailroom)
	}{
		{`"sender refused"`, "> MAIL FROM:<a@remote.example>\n< 451", func(m *mailroom) { m.room = cause }},
		{`"recipient refused"`, "> MAIL FROM:<a@remote.example>\n< 250\n> RCPT TO:<bob@example.org>\n< 451", func(m *mailroom) { m.rcpt["bob"] = cause }},
		{"transaction", opening + "> DATA\n< 354\n> .\n< 451", func(m *mailroom) { m.err = cause }},
	} {
		r := newRig(t)
		x.fail(r.mail)
		r.ready(MX).run(x.script)
		if got := r.line(x.line); !strings.Contains(got, "shard 3 has no leader") {
			t.Errorf("no cause in %s %s", x.line, got)
		}
	}
}
