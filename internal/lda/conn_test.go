package lda

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net/textproto"
	"strings"
	"testing"
	"testing/iotest"
)

// FuzzBody: whatever is on standard input, the node gets one message, the same in any
// portions, with nothing behind the dot that ends it.
func FuzzBody(f *testing.F) {
	f.Add([]byte("A: b\r\n\r\n.\r\n..\n.c\rd\x00e"), uint8(3))
	f.Add([]byte("\r\r\n\r.\r"), uint8(1))
	f.Add([]byte("From x\n.\n"), uint8(0))
	f.Fuzz(func(t *testing.T, in []byte, cut uint8) {
		encode := func(parts ...[]byte) string {
			var out bytes.Buffer
			b := newBodyWriter(&out)
			for _, p := range parts {
				if n, err := b.Write(p); n != len(p) || err != nil {
					t.Fatalf("wrote %d of %d: %v", n, len(p), err)
				}
			}
			if err := b.Close(); err != nil {
				t.Fatal(err)
			}
			return out.String()
		}
		whole, i := encode(in), min(int(cut), len(in))
		if parts := encode(in[:i], in[i:]); parts != whole {
			t.Fatalf("%q in two parts is %q, at once %q", in, parts, whole)
		}
		if strings.Count(whole, "\n") != strings.Count(whole, "\r\n") || strings.Count(whole, "\r") != strings.Count(whole, "\r\n") || strings.Contains(whole, "\x00") {
			t.Fatalf("%q has octets that no server takes", whole)
		}
		r := bufio.NewReader(strings.NewReader(whole + ".\r\nQUIT\r\n"))
		got, err := io.ReadAll(textproto.NewReader(r).DotReader())
		rest, _ := io.ReadAll(r)
		if err != nil || string(rest) != "QUIT\r\n" {
			t.Fatalf("%q: read %q, %v; behind it %q", whole, got, err, rest)
		}
		drop := strings.NewReplacer("\r", "", "\n", "", "\x00", "", " ", "")
		if want := drop.Replace(string(in)); drop.Replace(string(got)) != want {
			t.Fatalf("%q became %q", in, got)
		}
	})
}

// FuzzDotReader: what an MTA sends comes out again, and commands behind it stay commands.
func FuzzDotReader(f *testing.F) {
	f.Add("A: b\r\n\r\n.\r\n.c\r\n")
	f.Add(strings.Repeat("x", maxCommand-1) + "\r\n.\r\n")
	f.Add("a\n.\nb")
	f.Fuzz(func(t *testing.T, msg string) {
		for _, eol := range []string{"\r\n", "\n"} {
			var wire strings.Builder
			for line := range strings.SplitSeq(msg, eol) {
				if strings.HasPrefix(line, ".") {
					wire.WriteByte('.')
				}
				wire.WriteString(line + eol)
			}
			in := bufio.NewReaderSize(iotest.HalfReader(strings.NewReader(wire.String()+"."+eol+"NOOP")), maxCommand)
			got, err := io.ReadAll(&dotReader{in: in, bareLF: eol == "\n"})
			rest, _ := io.ReadAll(in)
			if err != nil || string(got) != msg+eol || string(rest) != "NOOP" {
				t.Fatalf("line end %q: %q became %q, %v, behind it %q", eol, msg, got, err, rest)
			}
			cut := bufio.NewReaderSize(strings.NewReader(wire.String()), maxCommand)
			if _, err := io.ReadAll(&dotReader{in: cut, bareLF: eol == "\n"}); !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Fatalf("without a dot: %v", err)
			}
		}
	})
}

// FuzzSession: whatever an MTA says, it is answered in lines of LMTP, and ends.
func FuzzSession(f *testing.F) {
	f.Add("LHLO x\r\nMAIL FROM:<>\r\nRCPT TO:<bob@example.org>\r\nDATA\r\nQUIT\r\n")
	f.Add("LHLO\nMAIL FROM:\nRCPT TO:<\"a b\"@x> SIZE\nRSET\n")
	f.Fuzz(func(t *testing.T, in string) {
		r := runIn(t.Context(), Invocation{In: strings.NewReader(in), Args: []string{"-l"}}, map[string]string{"COVEY_LISTEN_LMTP": "unix:/nowhere"})
		for line := range strings.Lines(r.out) {
			if len(line) < 6 || line[0] < '2' || line[0] > '5' || !strings.HasSuffix(line, "\r\n") {
				t.Fatalf("%q: answer %q", in, line)
			}
		}
	})
}
