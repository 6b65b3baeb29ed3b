package sendmail

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/drop"
)

func TestSMTPReplies(t *testing.T) {
	t.Parallel()
	const begin = "MAIL FROM:a|RCPT TO:b|"
	for script, want := range map[string]string{
		"NOOP|VRFY a|HELP|":                 "250 252 500 500",
		begin + "MAIL FROM:c":               "250 250 503",
		begin + "RSET|DATA":                 "250 250 250 503",
		begin + "HELO x|DATA":               "250 250 250 503",
		begin + "EHLO x|DATA":               "250 250 250 503",
		begin + "DATA|.|DATA":               "250 250 354 250 503",
		"MAIL TO:a|MAIL FROM:|MAIL FROM:<a": "501 501 501",
		"MAIL FROM:a RET=x|MAIL FROM:a ENVID=+|MAIL FROM:a SIZE=x":                     "501 501 501",
		"MAIL FROM:a SIZE=1048577|MAIL FROM:a size=1048576 BODY=7BIT SMTPUTF8 AUTH=<>": "552 250",
		"MAIL FROM:a|RCPT b|RCPT TO:<>|RCPT TO:b NOTIFY=x|RCPT TO:b X":                 "250 501 501 501 555",
		"MAIL FROM:a ENVID=+00|RCPT TO:b|DATA|.":                                       "250 250 354 554",
		begin + strings.Repeat("RCPT TO:b|", 1000) + "QUIT":                            strings.Repeat("250 ", 1001) + "452 221",
	} {
		r := invoke(t, strings.NewReader(strings.ReplaceAll(script+"|", "|", "\n")), "-bs")
		got := strings.Join(regexp.MustCompile(`(?m)^\d+ `).FindAllString(r.out, -1), "")
		if got != "220 "+want+" " || r.code != 0 {
			t.Errorf("%.80s: got %s, exit %d; want %s", script, got, r.code, want)
		}
	}
}

func TestSessionNoticesThatHostMailWasDisabled(t *testing.T) {
	t.Parallel()
	s := session{Invocation: Invocation{Dir: t.TempDir()}, settings: drop.Settings{Address: "a@x", MaxBytes: sizeLimit}, envelope: envelope("a", "b")}
	if got := s.store(strings.NewReader("")); !strings.HasPrefix(got, "451 4.3.0 host mail is not enabled") {
		t.Errorf("got %q", got)
	}
}

func TestCodesOfSystemErrors(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]string{
		syscall.ENOSPC:     "73 452",
		syscall.EDQUOT:     "73 452",
		syscall.EACCES:     "77 451",
		syscall.EROFS:      "77 451",
		errors.New("a\nb"): "74 451 4.3.0 a b",
	} {
		var s session
		code, _ := s.explain(err)
		got := fmt.Sprint(code, " ", s.failure(err))
		if !strings.HasPrefix(got, want) || strings.Contains(got, "sandboxed") != (code == 77) {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
	for err, want := range map[error]int{nil: 0, covey.Unavailable: 69, covey.Errorf(covey.Denied, "no"): 77} {
		if got := Run(Invocation{Args: []string{"-bp"}, ListQueue: func() error { return err }, Err: io.Discard}); got != want {
			t.Errorf("mailq with %v: got %d, want %d", err, got, want)
		}
	}
}
