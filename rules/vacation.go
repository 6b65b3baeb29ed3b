package rules

import (
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// Limits of a vacation reply, in octets.
const (
	MaxReplySubject = 200
	MaxReplyText    = 10_000
)

// Silence is how long somebody who got a reply gets no other. RFC 3834 section 2 speaks of
// several days, seven if nobody says otherwise.
const Silence = 7 * 24 * time.Hour

// A Vacation is the reply that those get who write to somebody who is away.
type Vacation struct {
	On          bool
	From, Until time.Time // what comes before From, or at Until and later, gets none; zero: no such bound
	Subject     string    // empty: that of the message, with Auto: in front
	Text        string
}

// Away reports whether messages that come at a time are answered.
func (v *Vacation) Away(at time.Time) bool {
	return v.On && (v.From.IsZero() || !at.Before(v.From)) && (v.Until.IsZero() || at.Before(v.Until))
}

// Check returns what is wrong with the reply, in words for its user.
func (v *Vacation) Check() error {
	switch {
	case v.On && strings.TrimSpace(v.Text) == "":
		return covey.Errorf(covey.Invalid, "%w", covey.Boundf("write what the reply is to say"))
	case len(v.Text) > MaxReplyText:
		return covey.Errorf(covey.TooBig, "%w", tooLong("the reply", MaxReplyText))
	case len(v.Subject) > MaxReplySubject:
		return covey.Errorf(covey.TooBig, "%w", tooLong("the subject", MaxReplySubject))
	case !v.From.IsZero() && !v.Until.IsZero() && !v.From.Before(v.Until):
		return covey.Errorf(covey.Invalid, "%w", covey.Boundf("the last day is before the first"))
	}
	return nil
}

// tooLong explains a limit on a text. The limits count bytes, because earlier versions treat a
// record with a longer text as corrupt.
func tooLong(what string, limit int) error {
	return covey.Boundf("%s is too long: at most %d bytes, and a character outside ASCII takes two to four", what, limit)
}

const vacationVersion = 1

// Encode returns the value of the record: an octet version; On; From and Until in Unix seconds,
// 0 for none; the strings subject and text. The error says what is wrong with the reply.
func (v *Vacation) Encode() ([]byte, error) {
	if err := v.Check(); err != nil {
		return nil, err
	}
	b := wire.AppendBool([]byte{vacationVersion}, v.On)
	for _, t := range []time.Time{v.From, v.Until} {
		seconds := int64(0)
		if !t.IsZero() {
			seconds = t.Unix()
		}
		b = wire.AppendInt(b, seconds)
	}
	return wire.AppendBytes(wire.AppendBytes(b, v.Subject), v.Text), nil
}

// DecodeVacation reads what Encode wrote. What breaks the form or a limit is covey.Corrupt.
func DecodeVacation(b []byte) (Vacation, error) {
	r := wire.NewReader(b)
	if r.Byte() != vacationVersion {
		r.Fail("unknown version of a vacation reply")
	}
	v := Vacation{On: r.Bool()}
	for _, t := range []*time.Time{&v.From, &v.Until} {
		if seconds := r.Int(); seconds != 0 {
			*t = time.Unix(seconds, 0).UTC()
		}
	}
	v.Subject, v.Text = r.String(), r.String()
	if err := r.End(); err != nil {
		return Vacation{}, err
	}
	if err := v.Check(); err != nil {
		return Vacation{}, covey.Errorf(covey.Corrupt, "stored vacation reply: %v", err)
	}
	return v, nil
}
