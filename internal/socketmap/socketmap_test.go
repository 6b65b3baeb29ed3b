package socketmap

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
)

// table answers as a map of fruit.
func table(_ context.Context, name, key string) (string, error) {
	if name != "fruit" {
		return "", covey.Errorf(covey.Invalid, "secret reason")
	}
	switch key {
	case "apple":
		return "green or red", nil
	case "":
		return "", nil
	case "secret":
		return "", errors.New("secret reason")
	case "late":
		return "", covey.Errorf(covey.Unavailable, "secret reason")
	case "long":
		return strings.Repeat("x", maxString), nil
	}
	return "", covey.Errorf(covey.NotFound, "no %s", key)
}

// duplex reads from in and writes to out.
type duplex struct {
	io.Reader
	io.Writer
}

func TestServe(t *testing.T) {
	long := "fruit " + strings.Repeat("x", maxRequest)
	for _, c := range []struct {
		name, in, want string
		err            error
	}{
		{"nothing", "", "", nil},
		{"one", "11:fruit apple,", "15:OK green or red,", nil},
		{"one after the other", "10:fruit pear,11:fruit apple,", "9:NOTFOUND ,15:OK green or red,", nil},
		{"empty key and value", "6:fruit ,", "3:OK ,", nil},
		{"no key", "5:fruit,", "3:OK ,", nil},
		{"key with spaces", "12:fruit a b, c,", "9:NOTFOUND ,", nil},
		{"fault", "12:fruit secret,", "19:TEMP internal error,", nil},
		{"not now", "10:fruit late,", "16:TEMP unavailable,", nil},
		{"other map", "8:animal x,", "12:PERM invalid,", nil},
		{"long value", "10:fruit long,", "26:PERM the value is too long,", nil},
		{"long key", "4102:" + long + ",11:fruit apple,", "9:NOTFOUND ,15:OK green or red,", nil},
		{"too long", "100001:x", "22:PERM malformed request,", covey.Invalid},
		{"no length", ":,", "22:PERM malformed request,", covey.Invalid},
		{"many digits", "00000000001:x,", "22:PERM malformed request,", covey.Invalid},
		{"another protocol", "GET / HTTP/1.1\r\n", "22:PERM malformed request,", covey.Invalid},
		{"no comma", "11:fruit applex", "22:PERM malformed request,", covey.Invalid},
		{"cut in the length", "1", "", io.ErrUnexpectedEOF},
		{"cut in the text", "11:fruit", "", io.ErrUnexpectedEOF},
		{"cut before the comma", "11:fruit apple", "", io.ErrUnexpectedEOF},
		{"cut in a long text", "5000:fruit", "", io.ErrUnexpectedEOF},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out bytes.Buffer
			err := Serve(t.Context(), duplex{strings.NewReader(c.in), &out}, table)
			if !errors.Is(err, c.err) {
				t.Errorf("error %v, want %v", err, c.err)
			}
			if d := cmp.Diff(c.want, out.String()); d != "" {
				t.Error(d)
			}
		})
	}
}

func TestAsk(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	for _, l := range []struct{ network, listen, prefix string }{{"unix", path, "unix:"}, {"tcp", "127.0.0.1:0", ""}} {
		ln, err := net.Listen(l.network, l.listen)
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		go func() {
			for {
				c, err := ln.Accept()
				if err != nil {
					return
				}
				_ = Serve(t.Context(), c, table)
				_ = c.Close()
			}
		}()
		addr := l.prefix + ln.Addr().String()
		if got, err := Lookup(t.Context(), addr, "fruit", "apple"); got != "green or red" || err != nil {
			t.Errorf("%s: %q, %v", l.network, got, err)
		}
		for key, want := range map[string]covey.Kind{"pear": covey.NotFound, "late": covey.Unavailable, "long": covey.Invalid} {
			if got, err := Lookup(t.Context(), addr, "fruit", key); !errors.Is(err, want) {
				t.Errorf("%s: %s: %q, %v; want %v", l.network, key, got, err, want)
			}
		}
	}
}

// A server that says nothing holds nobody beyond their time.
func TestAskGivesUp(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err := Lookup(ctx, ln.Addr().String(), "fruit", "apple"); !errors.Is(err, covey.Unavailable) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("error %v, want Unavailable", err)
	}
	if _, err := Lookup(t.Context(), "unix:/nowhere", "fruit", "apple"); !errors.Is(err, covey.Unavailable) {
		t.Errorf("nobody listens: %v, want Unavailable", err)
	}
}

func TestLMTP(t *testing.T) {
	for text, want := range map[string]LMTP{
		"lmtp:inet:[192.0.2.7]:24":          {"tcp", "192.0.2.7:24"},
		"lmtp:inet:[mail1.example.org]:24":  {"tcp", "mail1.example.org:24"},
		"lmtp:inet:[ipv6:2001:db8::7]:2424": {"tcp", "[2001:db8::7]:2424"},
		"lmtp:unix:/run/covey/lmtp.sock":    {"unix", "/run/covey/lmtp.sock"},
	} {
		got, err := ParseLMTP(text)
		if got != want || err != nil {
			t.Errorf("%s: %v, %v; want %v", text, got, err, want)
		}
		if got := want.String(); got != text {
			t.Errorf("%v is written %s, want %s", want, got, text)
		}
	}
	for _, bad := range []string{"", "smtp:[192.0.2.7]", "lmtp:inet:192.0.2.7:24", "lmtp:inet:[192.0.2.7]", "lmtp:inet:[]:24", "lmtp:inet:[a]:99999", "lmtp:unix:lmtp.sock"} {
		if got, err := ParseLMTP(bad); !errors.Is(err, covey.Invalid) {
			t.Errorf("%q: %v, %v; want Invalid", bad, got, err)
		}
	}
}

func FuzzServe(f *testing.F) {
	f.Add([]byte("11:fruit apple,10:fruit pear,"))
	f.Add([]byte("4097:x"))
	f.Add([]byte("0:,"))
	f.Add([]byte("99999999999:"))
	f.Fuzz(func(t *testing.T, in []byte) {
		var out bytes.Buffer
		_ = Serve(t.Context(), duplex{bytes.NewReader(in), &out}, table)
		for r := bufio.NewReader(&out); ; { // whatever comes, what is answered can be read
			line, err := read(r, maxString)
			if err == io.EOF {
				return
			}
			if err != nil {
				t.Fatalf("answer %q: %v", out.String(), err)
			}
			_, _ = parse(line)
		}
	})
}

func FuzzParseLMTP(f *testing.F) {
	f.Add("lmtp:inet:[ipv6:2001:db8::7]:24")
	f.Add("lmtp:unix:/run/covey/lmtp.sock")
	f.Add("lmtp:inet:[[]:24")
	f.Add("lmtp:inet:[ipv6:]:24")
	f.Fuzz(func(t *testing.T, s string) {
		l, err := ParseLMTP(s)
		if err != nil {
			return
		}
		if again, err := ParseLMTP(l.String()); again != l || err != nil {
			t.Errorf("%q is %v, and that again %v, %v", s, l, again, err)
		}
	})
}
