package smtpd

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

func readConverted(f framing) (string, error) {
	b := &body{frame: f, limit: 1 << 30, drainLimit: 1 << 30}
	b.convertNewlines()
	msg, _ := io.ReadAll(b) // finish returns the error
	return string(msg), b.finish()
}

// convertedData reads DATA that arrives step bytes at a time, from a client that then waits.
func convertedData(wire string, step int) (msg, rest string, err error) {
	r := strings.NewReader(wire)
	f := newDotFraming(bufio.NewReaderSize(&stepReader{r: r, n: step}, 16))
	f.isSilent = func() bool { return r.Len() == 0 }
	msg, err = readConverted(f)
	left, _ := io.ReadAll(f.in)
	return msg, string(left), err
}

// convertedChunks reads BDAT chunks of step bytes, and an empty last one.
func convertedChunks(data string, step int) (string, error) {
	left := len(data)
	return readConverted(&chunkFraming{in: bufio.NewReaderSize(strings.NewReader(data), 16), more: func() (chunk, error) {
		size := min(step, left)
		left -= size
		return chunk{size: int64(size), last: size == 0}, nil
	}})
}

func TestNewlinesAreConvertedAcrossChunks(t *testing.T) {
	const want = "A: 1\r\nB: 2\r\n\r\nx\r\n\r\n.\r\n"
	for _, data := range []string{
		want,
		"A: 1\nB: 2\n\nx\n\n.\n",
		"A: 1\rB: 2\r\rx\r\r.\r",
		"A: 1\r\r\nB: 2\r\r\n\r\r\nx\r\r\n\r\r\n.\r\r\n",
		"A: 1\r\nB: 2\n\rx\r\r\n.",
	} {
		for i := range len(data) {
			if got, err := convertedChunks(data, i+1); got != want || err != nil {
				t.Errorf("%q in chunks of %d: got %q, %v", data, i+1, got, err)
			}
		}
	}
}

func TestDotsNextToBareNewlines(t *testing.T) {
	for _, tt := range []struct {
		wire, want string
		err        error
	}{
		{"a\n.\nb\r.\rc\r\n.\r\n", "a\r\n.\r\nb\r\n.\r\nc\r\n", nil},
		{".\na\r\n.\rb\r\n..\n.\r\n.\r\n", ".\r\na\r\n.\r\nb\r\n.\r\n.\r\n", nil},
		{"a\r\r\n..b\r\r\n.\r\n", "a\r\n.b\r\n", nil},
		{"a\r\r\n.\r\nb\r\n.\r\n", "a\r\n.\r\nb\r\n", nil},
		{"a\r\r\n.\r\nhalf", "", errBareNewline},
		{"a\n.\n", "", io.ErrUnexpectedEOF},
	} {
		for i := range len(tt.wire) {
			got, _, err := convertedData(tt.wire, i+1)
			if !errors.Is(err, tt.err) || err == nil && got != tt.want {
				t.Errorf("%q in reads of %d: got %q, %v, want %q, %v", tt.wire, i+1, got, err, tt.want, tt.err)
			}
		}
	}
}

const aliceToBob = "> MAIL FROM:<alice@example.org>\n< 250\n> RCPT TO:<bob@example.org>\n< 250\n"

func TestChecksSeeConvertedMessage(t *testing.T) {
	r := newRig(t, func(c *Config) { c.MaxMessageBytes = 1000 })
	for data, reply := range map[string]string{
		"Subject: scan\nFrom: alice@example.org\n\nx\r\n":   "250",
		"Subject: scan\nFrom: bob@example.org\n\nx\r\n":     "550 5.7.1",
		"Subject: scan\rFrom: bob@example.org\r\rx\r\n":     "550 5.7.1",
		"Subject: scan\r\r\nFrom: bob@example.org\n\nx\r\n": "550 5.7.1",
		strings.Repeat("\n", 499) + "\r\n":                  "250",
		strings.Repeat("\n", 500) + "\r\n":                  "552 5.3.4",
		strings.Repeat("\n", 990) + "\r\n":                  "552 5.3.4",
	} {
		c := r.loggedIn(Submissions)
		c.run(aliceToBob + fmt.Sprintf("> DATA\n< 354\n= %q\n> .\n< %s", data, reply))
		c.run(aliceToBob + fmt.Sprintf("> BDAT %d LAST\n= %q\n< %s\n> QUIT\n< 221", len(data), data, reply))
	}
}

func TestNothingIsSmuggledAfterDoubledCRAndPause(t *testing.T) {
	t.Parallel()
	c := newRig(t).loggedIn(Submissions)
	c.run(aliceToBob + "> DATA\n< 354")
	c.send("Subject: scan\r\r\n\r\r\nx\r\r\n.\r\n")
	c.run("< 250\n> MAIL FROM:<>\n< 421 4.7.0\n<EOF")
}

func FuzzNewlines(f *testing.F) {
	for _, d := range deceptions {
		f.Add("a"+d.end+"b\r\n.\r\nQUIT\r\n", uint8(0))
	}
	toCRLF := strings.NewReplacer("\r\n", "\r\n", "\r", "\r\n", "\n", "\r\n")
	text := strings.NewReplacer("\r", "", "\n", "", ".", "")
	f.Fuzz(func(t *testing.T, wire string, n uint8) {
		step := int(n%17) + 1
		wire = strings.ReplaceAll(wire, "\x00", "0") + "x\r\n.\r\n"
		got, err := convertedChunks(wire, step)
		if err != nil || !strings.Contains(wire, "\r\r\n") && got != toCRLF.Replace(wire) {
			t.Fatalf("BDAT %q: got %q, %v", wire, got, err)
		}
		raw, wantRest, _ := slowDots([]byte(wire))
		got, rest, err := convertedData(wire, step)
		if err != nil || rest != string(wantRest) {
			t.Fatalf("%q: rest %q, %v, want %q as without a login", wire, rest, err, wantRest)
		}
		whole, _, _ := convertedData(wire, len(wire))
		if got != whole || !clean([]byte(got)) || text.Replace(got) != text.Replace(string(raw)) {
			t.Fatalf("%q: got %q, and %q in larger reads", wire, got, whole)
		}
	})
}
