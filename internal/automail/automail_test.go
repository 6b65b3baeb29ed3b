package automail

import (
	"bytes"
	"io"
	"mime"
	"mime/quotedprintable"
	"net/mail"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/i18n"
)

func TestTranslatedMessageIsSevenBitAndDecodes(t *testing.T) {
	long := strings.Repeat("容量の警告", 40)
	raw := Message{
		Language: i18n.Pseudo, FromName: System, From: "postmaster@example.org", To: covey.Address{Local: "ann", Domain: "example.org"},
		ID: "<1@example.org>", Subject: long, Body: long + "\n\na=b",
	}.Bytes()
	for line := range strings.SplitSeq(string(raw), "\r\n") {
		if !charset.IsASCII(line) || len(line) > 998 || strings.Contains(line, "\n") {
			t.Errorf("invalid line %q", line)
		}
	}
	m, err := mail.ReadMessage(bytes.NewReader(raw))
	if err != nil {
		t.Fatal(err)
	}
	from, err := mail.ParseAddress(m.Header.Get("From"))
	if err != nil {
		t.Fatal(err)
	}
	subject, _ := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
	body, _ := io.ReadAll(quotedprintable.NewReader(m.Body))
	for _, c := range []struct{ got, want string }{
		{from.Name, i18n.Pseudo.T(System)},
		{subject, long},
		{string(body), long + "\r\n\r\na=b\r\n"},
		{m.Header.Get("Content-Language"), "en-XA"},
		{m.Header.Get("Content-Type"), "text/plain; charset=utf-8"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}
