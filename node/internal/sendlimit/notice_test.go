package sendlimit

import (
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/i18n"
)

func TestNoticeTranslatesOnlyAutomaticReasons(t *testing.T) {
	var c tally
	c.advance(time.Time{}, start)
	for reason, kept := range map[string]bool{
		c.send(2, directory.SendLimits{Hourly: 1}, start, time.Time{}).reason: false,
		c.send(2, directory.SendLimits{Daily: 1}, start, time.Time{}).reason:  false,
		c.finish(outcomes{Bounced: 5}, 10, 1, start).reason:                   false,
		"odd logins {0}": true,
	} {
		raw := composeNotice(i18n.Pseudo, directory.Account{}, directory.SendHold{Reason: reason})
		text := strings.ReplaceAll(string(raw), "=\r\n", "")
		if strings.Contains(text, reason) != kept {
			t.Errorf("%q is unchanged: %v, want %v", reason, !kept, kept)
		}
	}
}
