package unattended

import (
	"context"
	"errors"
	"io"
	"net/mail"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/crlf"
)

func ownsShop(_ context.Context, _ covey.AccountID, from covey.Address) (bool, error) {
	return from.String() == "shop@a.test", nil
}

func rewrite(t *testing.T, text string) (string, error) {
	rules := Rules{
		Account:   directory.Account{Address: covey.Address{Local: "host", Domain: "a.test"}},
		MaySendAs: ownsShop, Local: func(string) bool { return false }, Hostnames: []string{"mail.a.test"},
	}
	r, err := rules.Rewrite(t.Context(), crlf.NewReader(iotest.HalfReader(strings.NewReader(text))), "From: host@a.test")
	if err != nil {
		return "", err
	}
	out, err := io.ReadAll(r)
	return string(out), err
}

func TestRewrite(t *testing.T) {
	long := strings.Repeat("x", 2*maxHeader)
	for in, want := range map[string]string{
		"From: root (Cron Daemon)\n\nhi":                  "From: Cron Daemon <host@a.test>\n\nhi\n",
		"From: Shop\n <shop@mail>\nBcc: a,\n b\n\n":       "From: Shop <shop@a.test>\n\n",
		"From: Doe, Jo <boss@a.test>\n":                   "From: \"Doe, Jo\" <host@a.test>\n\n",
		"From: \"a <b>\" <shop@a.test>, boss@a.test\n":    "From: \"a <b>\" <shop@a.test>\n\n",
		"From: =?utf-8?q?Ann?= <>\nfrom : boss@a.test\n":  "From: Ann <host@a.test>\n\n",
		"X: 1\n 2\rFrom: boss@a.test\nSender: b@a.test\n": "X: 1\n 2\nFrom: host@a.test\nSender: host@a.test\n\n",
		"X: 1\nFrom\n : boss@a.test\n":                    "From: host@a.test\nX: 1\n\nFrom\n : boss@a.test\n",
		"From:\n\n10%\r20%\r":                             "From: host@a.test\n\n10%\n20%\n",
		" boss@a.test":                                    "From: host@a.test\n\n boss@a.test\n",
		long:                                              "From: host@a.test\n\n" + long + "\n",
	} {
		got, err := rewrite(t, in)
		if err != nil || got != strings.ReplaceAll(want, "\n", "\r\n") {
			t.Errorf("%.80q: got %.80q, %v; want %.80q", in, got, err, want)
		}
	}
	if _, err := rewrite(t, "X: "+long); !errors.Is(err, covey.TooBig) {
		t.Errorf("long header: %v", err)
	}
}

func FuzzRewrite(f *testing.F) {
	f.Add("From: \"B\\\"oss\" <boss@a.test>\r\nFrom: =?utf-8?q?a=0D=0A?= <shop>\n\nhi")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := rewrite(t, text)
		if err != nil {
			return
		}
		m, err := mail.ReadMessage(strings.NewReader(got))
		if err != nil {
			t.Fatalf("%q: %v", got, err)
		}
		from, err := mail.ParseAddress(m.Header.Get("From"))
		if err != nil || len(m.Header["From"]) != 1 || from.Address != "host@a.test" && from.Address != "shop@a.test" {
			t.Errorf("%q: %v, %v", got, from, err)
		}
	})
}
