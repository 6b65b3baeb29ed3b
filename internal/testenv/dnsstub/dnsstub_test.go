package dnsstub

import (
	"testing"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestAnswersChange(t *testing.T) {
	s := Start(t, time.Minute)
	ask := func(network, name string) *dns.Msg {
		t.Helper()
		c := dns.Client{Net: network, Timeout: 10 * time.Second}
		reply, _, err := c.ExchangeContext(t.Context(), new(dns.Msg).SetQuestion(name, dns.TypeA), s.Addr())
		if err != nil {
			t.Fatal(err)
		}
		return reply
	}
	if got := ask("udp", "a.example."); got.Rcode != dns.RcodeNameError || len(got.Ns) != 1 {
		t.Errorf("nothing set: %v", got)
	}
	s.Set("a.example", "CNAME", "b.example.")
	s.Set("b.example", "A", "192.0.2.1", "192.0.2.2")
	if got := ask("udp", "A.example."); len(got.Answer) != 3 || got.Answer[2].Header().Ttl != 60 {
		t.Errorf("an alias: %v", got)
	}
	s.Fail("a.example", "A", Truncate)
	if got := ask("udp", "a.example."); !got.Truncated || len(got.Answer) != 0 {
		t.Errorf("cut off: %v", got)
	}
	if got := ask("tcp", "a.example."); got.Truncated || len(got.Answer) != 3 {
		t.Errorf("cut off, over TCP: %v", got)
	}
	s.Set("b.example", "A")
	s.Fail("a.example", "A", None)
	if got := ask("udp", "a.example."); got.Rcode != dns.RcodeSuccess || len(got.Answer) != 1 || len(got.Ns) != 1 {
		t.Errorf("an alias of nothing: %v", got)
	}
	if n := s.Queries("a.example", "A"); n != 5 {
		t.Errorf("asked %d times, want 5", n)
	}
}
