package smtpd

import (
	"strings"
	"testing"
	"time"
)

// noon is when these tests play.
var noon = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

func atNoon(c *Config) { c.Now = func() time.Time { return noon } }

func TestHold(t *testing.T) {
	for _, x := range []struct {
		params, reply string
		until         time.Time
	}{
		{" HOLDFOR=3600", "250", noon.Add(time.Hour)},
		{" holduntil=2026-12-24t18:00:00z", "250", time.Date(2026, 12, 24, 18, 0, 0, 0, time.UTC)},
		{" HOLDUNTIL=2026-12-24T18:00:00+01:00", "250", time.Date(2026, 12, 24, 17, 0, 0, 0, time.UTC)},
		{" HOLDUNTIL=2026-12-01T11:59:00Z", "250", time.Time{}}, // it took a while to send
		{" HOLDFOR=2592000", "250", noon.Add(maxHold)},
		{" HOLDFOR=2592001", "501 5.5.4 Requested hold time is too long (limit 30 days)", time.Time{}},
		{" HOLDUNTIL=2027-12-24T18:00:00Z", "501 5.5.4", time.Time{}},
		{" HOLDFOR=99999999999999999999", "501 5.5.4", time.Time{}},
		{" HOLDFOR=0", "501 5.5.4", time.Time{}},
		{" HOLDFOR=-1", "501 5.5.4", time.Time{}},
		{" HOLDFOR", "501 5.5.4", time.Time{}},
		{" HOLDUNTIL=tomorrow", "501 5.5.4", time.Time{}},
		{" HOLDFOR=60 HOLDUNTIL=2026-12-24T18:00:00Z", "501 5.5.4", time.Time{}},
	} {
		r := newRig(t, atNoon)
		c := r.loggedIn(Submission)
		c.run(mailAlice + x.params + "\n< " + x.reply)
		if x.reply != "250" {
			continue
		}
		c.run("> RCPT TO:<bob@example.org>\n< 250" + endData + "< 250")
		if got := r.mail.messages()[0].submission.HoldUntil; !got.Equal(x.until) {
			t.Errorf("%s: until %v, want %v", x.params, got, x.until)
		}
	}
}

// The extension is announced where it can be used, and only there.
func TestHoldIsOffered(t *testing.T) {
	r := newRig(t, atNoon)
	const line = "250-FUTURERELEASE 2592000 2026-12-31T12:00:00Z\r\n"
	offered := func(k Kind) bool {
		c := r.ready(k)
		c.send("EHLO client.example\r\n")
		return strings.Contains(c.expect("250"), line)
	}
	if !offered(Submission) || !offered(Submissions) || offered(MX) {
		t.Error("it is not offered for submission alone")
	}
	r.ready(MX).run("> MAIL FROM:<a@b.example> HOLDFOR=60\n< 555 5.5.4")
	r.mail.old.Store(true)
	if offered(Submission) {
		t.Error("it is offered while messages cannot wait")
	}
	r.loggedIn(Submission).run(mailAlice + " HOLDFOR=60\n< 555 5.5.4")
}
