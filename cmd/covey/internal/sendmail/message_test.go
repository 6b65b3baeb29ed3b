package sendmail

import (
	"bufio"
	"errors"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/drop"
)

func TestEndOfText(t *testing.T) {
	t.Parallel()
	const buffer = "0123456789abcdef"
	for _, c := range []struct {
		ending   ending
		in, want string
		err      error
	}{
		{atDotOrEOF, "a\r\n.\r\nb", "a\r\n", nil},
		{atDotOrEOF, buffer + ".\nb", buffer + ".\r\nb\r\n", nil},
		{atEOF, buffer[1:] + "\rb", buffer[1:] + "\rb\r\n", nil},
		{atDot, ".a\n.\nb", "a\r\n", nil},
		{atCRLFDot, ".\na\r\n.\r\n", "\r\na\r\n", nil},
		{atCRLFDot, buffer[1:] + "\r\n.\r\n", buffer[1:] + "\r\n", nil},
		{atCRLFDot, "a\r\n", "a\r\n", io.ErrUnexpectedEOF},
	} {
		got, err := io.ReadAll(newTextReader(bufio.NewReaderSize(strings.NewReader(c.in), len(buffer)), c.ending))
		if string(got) != c.want || !errors.Is(err, c.err) {
			t.Errorf("%q: got %q, %v; want %q, %v", c.in, got, err, c.want, c.err)
		}
	}
}

func TestWhereTheHeaderEnds(t *testing.T) {
	t.Parallel()
	cases := []string{
		"To: a\r\n|word", "To: a\r\n|: b", "To: a\r\n|b c: d", "To: a\r\n|ö: b", "To: a\r\n!~\t: b\r\n|",
		"From : a\r\nTo: b\r\n|", "|hello\r\nTo: a", "| indented\r\nTo: a",
	}
	for name := range strings.FieldsSeq("From To Cc Bcc Subject Date Reply-To Message-ID Received Resent-To MIME-Version Content-Type X-Cron") {
		cases = append(cases, "Other: a\r\n"+name+": b\r\n|")
	}
	for _, want := range cases {
		m, err := readMessage(strings.NewReader(strings.Replace(want, "|", "", 1)))
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(m.body)
		if got := string(m.header) + "|" + string(body); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestHeaderLimit(t *testing.T) {
	t.Parallel()
	for end, want := range map[string]error{
		"\r\n": nil, "text\r\n": nil, strings.Repeat("x", 998): nil,
		"": drop.ErrTooLarge, strings.Repeat("x", 997): drop.ErrTooLarge,
	} {
		text := "To:" + strings.Repeat("x", 256<<10-len("To:\r\n"+end)) + "\r\n" + end
		if _, err := readMessage(strings.NewReader(text + ": more")); !errors.Is(err, want) {
			t.Errorf("%d bytes between the header and the limit: got %v, want %v", len(end), err, want)
		}
	}
}

func TestAddedFieldsHaveAnASCIIDomain(t *testing.T) {
	t.Parallel()
	got, _ := io.ReadAll(message{body: strings.NewReader("")}.complete("", "host@bücher.test"))
	if strings.Count(string(got), "@xn--bcher-kva.test>") != 2 {
		t.Errorf("got %q", got)
	}
}

func TestVerbosePrintsOnlyAStoredID(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{"To: a": `^Queued as [0-9a-f]{16}-\w{26}\n$`, "To:": `^$`} {
		if r := invoke(t, strings.NewReader(in), "-tv"); !regexp.MustCompile(want).MatchString(r.out) {
			t.Errorf("%s: got %q, want %s", in, r.out, want)
		}
	}
}
