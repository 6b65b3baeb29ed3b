package smtpd

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/emersion/go-smtp"
)

// maxHold is how far ahead a message can be scheduled (RFC 4865).
const maxHold = 30 * 24 * time.Hour

// A hold is the delivery delay that a user requested. At most one field is set.
type hold struct {
	wait  time.Duration // HOLDFOR
	until time.Time     // HOLDUNTIL
}

func (h *hold) requested() bool { return *h != hold{} }

// parseParam parses the HOLDFOR or HOLDUNTIL parameter of MAIL. They are mutually exclusive.
func (h *hold) parseParam(key, value string) *smtp.SMTPError {
	if h.requested() {
		return replyBadParam
	}
	if key == "HOLDFOR" {
		n, err := strconv.ParseUint(value, 10, 30) // nine digits at most
		if err != nil || n == 0 {
			return replyBadParam
		}
		h.wait = time.Duration(n) * time.Second
		return nil
	}
	t, err := time.Parse(time.RFC3339, strings.ToUpper(value))
	if err != nil {
		return replyBadParam
	}
	h.until = t
	return nil
}

// releaseTime returns when a message should be sent, given the current time. It returns zero,
// meaning immediately, if no hold was requested or the requested time has already passed.
func (h *hold) releaseTime(now time.Time) (time.Time, *smtp.SMTPError) {
	until := h.until
	if h.wait > 0 {
		until = now.Add(h.wait)
	}
	switch {
	case until.After(now.Add(maxHold)):
		return until, newReply(501, 5, 5, 4, fmt.Sprintf("Requested hold time is too long (limit %d days)", maxHold/(24*time.Hour)))
	case !until.After(now):
		return time.Time{}, nil
	}
	return until, nil
}

// futureReleaseLine returns the EHLO line for FUTURERELEASE, which go-smtp does not support (RFC
// 4865 section 3).
func futureReleaseLine(now time.Time) string {
	return fmt.Sprintf("250-FUTURERELEASE %d %s\r\n", maxHold/time.Second, now.Add(maxHold).UTC().Format(time.RFC3339))
}
