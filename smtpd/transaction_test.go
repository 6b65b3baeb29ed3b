package smtpd

import (
	"testing"

	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/mailbox"
)

// Without memory a message is deferred before its data is read, and the session stays usable.
func TestMessageIsDeferredWithoutMemory(t *testing.T) {
	const (
		deferred = "< 452 4.3.1\n"
		message  = "> DATA\n< 354\n> Subject: x\n> .\n< 250\n"
		spell    = "= \"RSET\\r\\nQUIT\"\n" // 10 bytes of data that look like commands
	)
	for _, test := range []struct {
		name          string
		kind          Kind
		before, after string // while there is no memory, and when there is
	}{
		{"DATA, then RSET", MX, "> DATA\n" + deferred, "> RSET\n< 250\n" + opening + message},
		{"DATA, then MAIL", MX, "> DATA\n" + deferred, opening + message},
		{"DATA again", MX, "> DATA\n" + deferred, message},
		{"LMTP DATA", LMTP, "> RCPT TO:<alice@example.org>\n< 250\n> DATA\n" + deferred, opening + message},
		{"BDAT", MX, "> BDAT 10 LAST\n" + spell + deferred, opening + message},
		{"later chunks", MX, "> BDAT 10\n" + spell + deferred, "> BDAT 10 LAST\n" + spell + deferred + opening + message},
		{"DATA after a lost chunk", MX, "> BDAT 10\n" + spell + deferred, "> DATA\n< 503\n> RSET\n< 250\n" + opening + message},
		{"LMTP BDAT", LMTP, "> RCPT TO:<alice@example.org>\n< 250\n> BDAT 10 LAST\n" + spell + deferred + deferred, opening + message},
	} {
		t.Run(test.name, func(t *testing.T) {
			budget := memory.New(1<<20, 0)
			all, err := budget.Reserve(t.Context(), 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			r := newRig(t)
			r.srv.svc.Admit = mailbox.New(mailbox.Config{UploadMemory: budget}).Admit
			c := r.ready(test.kind)
			c.run(opening + test.before)
			all.Release()
			c.run(test.after + "> NOOP\n< 250")
			if got := len(r.mail.messages()); got != 1 {
				t.Errorf("%d messages accepted, want 1", got)
			}
			if used := budget.Stats().Used; used != 0 {
				t.Errorf("%d bytes are still reserved", used)
			}
		})
	}
}
