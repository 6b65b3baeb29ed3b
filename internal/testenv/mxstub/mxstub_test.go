package mxstub

import (
	"net/netip"
	"net/textproto"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var one, two = netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")

// talk sends lines one by one and returns the codes that came back, the greeting's first.
func talk(t *testing.T, s *Server, source netip.Addr, lines ...string) string {
	t.Helper()
	c := textproto.NewConn(s.Connect(source))
	defer c.Close()
	var codes []string
	for _, line := range append([]string{""}, lines...) {
		if line != "" {
			if err := c.PrintfLine("%s", line); err != nil {
				t.Fatal(err)
			}
		}
		reply, err := c.ReadLine()
		if err != nil {
			codes = append(codes, "gone")
			break
		}
		codes = append(codes, reply[:3])
	}
	return strings.Join(codes, " ")
}

var letter = []string{"HELO me", "MAIL FROM:<a@example.com>", "RCPT TO:<b@example.org>", "DATA", "Message-ID: <1>\r\n\r\n..\r\n."}

func TestMailIsKeptAndCopiesAreCounted(t *testing.T) {
	s := New(t, Config{MaxMessages: 2})
	twice := append(letter, letter[1:]...)
	if got := talk(t, s, two, append(twice, letter[1])...); got != "220 250 250 250 354 250 250 250 354 250 421" {
		t.Errorf("got %s", got)
	}
	m := s.Mails()[0]
	if m.Source != two || m.Hello != "me" || m.From != "<a@example.com>" || string(m.Data) != "Message-ID: <1>\r\n\r\n.\r\n" {
		t.Errorf("got %+v", m)
	}
	if n, none := s.Copies("b@example.org", "<1>"), s.Copies("b@example.org", "<2>"); n != 2 || none != 0 {
		t.Errorf("%d and %d copies", n, none)
	}
}

func TestScriptDecidesWhatIsKept(t *testing.T) {
	for _, tt := range []struct {
		step Step
		want string
		kept int
	}{
		{Step{Reply: "451 Later"}, "451", 0},
		{Step{Reply: "250 Yes", Then: HangUp}, "250", 1},
		{Step{Then: HangUp}, "gone", 1},
	} {
		s := New(t, Config{})
		s.Script(func(line string) Step {
			if line == "." {
				return tt.step
			}
			return Step{}
		})
		if got := talk(t, s, one, letter...); got != "220 250 250 250 354 "+tt.want || len(s.Mails()) != tt.kept {
			t.Errorf("%+v: got %s, %d kept", tt.step, got, len(s.Mails()))
		}
	}
}

func TestGreylistKnowsTheSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(t, Config{Greylist: 5 * time.Minute})
		for i, want := range []string{"451", "451", "250", "451"} {
			source := one
			if i == 3 {
				source = two
			}
			if got := talk(t, s, source, letter[:3]...); got != "220 250 250 "+want {
				t.Errorf("try %d: got %s, want %s at its end", i, got, want)
			}
			<-time.After(3 * time.Minute)
		}
	})
}

func TestConnectionsAreLimited(t *testing.T) {
	s := New(t, Config{MaxConns: 1})
	first := s.Connect(one)
	defer first.Close()
	if got := talk(t, s, one); got != "421" {
		t.Errorf("got %s", got)
	}
	if n := s.Connections(); n != 2 {
		t.Errorf("%d connections", n)
	}
}
