package webmail

import (
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
)

// logSent writes the line of a letter that was to be delivered, as a transaction of SMTP has one:
// `covey trace` finds it by its addresses, its Message-ID and its delivery.
func (v sendHandler) logSent(t *transaction, began time.Time, err error) {
	code := 250
	if err != nil {
		code = smtpCode(err)
	}
	var to strings.Builder
	for i, r := range t.envelope.Recipients {
		outcome := strconv.Itoa(code)
		if i < len(t.receipt.Outcomes) {
			outcome = "250"
			if why := t.receipt.Outcomes[i]; why != nil {
				outcome = strconv.Itoa(smtpCode(why))
			} else if len(t.receipt.InQueue) > i && t.receipt.InQueue[i] {
				outcome = "queued"
			}
		}
		if i > 0 {
			to.WriteByte(' ')
		}
		to.WriteString("<" + r.Address.String() + ">=" + outcome)
	}
	attrs := []slog.Attr{
		slog.String("txn", t.id), slog.String("listener", Service), slog.String("remote", v.client.Remote.String()),
		slog.String("from", t.envelope.From.String()), slog.String("to", to.String()), slog.Int("rcpts", len(t.envelope.Recipients)),
		slog.String("message_id", t.receipt.MessageID), slog.Int64("size", t.receipt.Size), slog.String("delivery", t.receipt.ID.String()),
		slog.Int("code", code), slog.Duration("took", v.s.cfg.Now().Sub(began)),
	}
	if t.receipt.Queued > 0 {
		attrs = append(attrs, slog.Int("queued", t.receipt.Queued))
	}
	if t.receipt.Resent > 0 {
		attrs = append(attrs, slog.Int("resent", t.receipt.Resent))
	}
	if err != nil {
		attrs = append(attrs, slog.Any("err", err))
	}
	v.s.log.LogAttrs(v.r.Context(), slog.LevelInfo, "transaction", attrs...)
}

// smtpCode returns the code that a client of SMTP would have got, roughly.
func smtpCode(err error) int {
	if covey.KindOf(err).Temporary() {
		return 451
	}
	return 550
}
