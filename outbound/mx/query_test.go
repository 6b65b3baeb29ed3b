package mx

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"github.com/covey-mail/covey/internal/testenv/dnsstub"
)

func TestRepliesThatDoNotFitComeOverTCP(t *testing.T) {
	r, s := open(t, Config{})
	s.Set("cut.example", "TXT", "whole")
	s.Fail("cut.example", "TXT", dnsstub.Truncate)
	if got, err := r.TXT(t.Context(), "cut.example"); err != nil || !cmp.Equal(got, []string{"whole"}) {
		t.Errorf("cut off: %q, %v", got, err)
	}
	var long []string
	for i := range 40 {
		long = append(long, fmt.Sprintf("%d-%s", i, strings.Repeat("x", 100)))
	}
	s.Set("long.example", "TXT", long...)
	if got, err := r.TXT(t.Context(), "long.example"); err != nil || !cmp.Equal(got, long) {
		t.Errorf("long: %d records, %v; want %d", len(got), err, len(long))
	}
}

func TestCNAMEs(t *testing.T) {
	r, s := open(t, Config{})
	s.Set("end.example", "TXT", "end")
	s.Set("a0.example", "CNAME", "end.example.")
	for i := range maxCNAMEs {
		s.Set(fmt.Sprintf("a%d.example", i+1), "CNAME", fmt.Sprintf("a%d.example.", i))
	}
	s.Set("circle.example", "CNAME", "elcric.example.")
	s.Set("elcric.example", "CNAME", "circle.example.")
	last := fmt.Sprintf("a%d.example", maxCNAMEs-1)
	for _, f := range []dnsstub.Fault{dnsstub.None, dnsstub.CNAMEOnly} { // all in a reply, or one by one
		for i := range maxCNAMEs {
			s.Fail(fmt.Sprintf("a%d.example", i), "TXT", f)
		}
		if got, err := r.TXT(t.Context(), last); err != nil || !cmp.Equal(got, []string{"end"}) {
			t.Errorf("%d CNAMEs: %q, %v", maxCNAMEs, got, err)
		}
	}
	for _, name := range []string{fmt.Sprintf("a%d.example", maxCNAMEs), "circle.example"} {
		if got, err := r.TXT(t.Context(), name); reasonOf(t, err) != Failed {
			t.Errorf("%s: %q, %v; want a failure", name, got, err)
		}
	}
}

func TestTXT(t *testing.T) {
	r, s := open(t, Config{})
	s.Set("d.example", "TXT", `"v=spf1 " "include:x \"y\" \\ \228\001" "9"`, `""`)
	want := []string{"v=spf1 include:x \"y\" \\ \xe4\x019", ""}
	if got, err := r.TXT(t.Context(), "d.example"); err != nil || !cmp.Equal(got, want) {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
}

func TestPTR(t *testing.T) {
	r, s := open(t, Config{})
	s.Set("1.2.0.192.in-addr.arpa", "CNAME", "1.0-127.2.0.192.in-addr.arpa.") // RFC 2317
	s.Set("1.0-127.2.0.192.in-addr.arpa", "PTR", "MX.example.", `no\032host.example.`)
	s.Set("1."+strings.Repeat("0.", 23)+"8.b.d.0.1.0.0.2.ip6.arpa", "PTR", "six.example.")
	for a, want := range map[string][]string{
		"192.0.2.1": {"mx.example"}, "::ffff:192.0.2.1": {"mx.example"}, "2001:db8::1": {"six.example"}, "192.0.2.2": nil,
	} {
		if got, err := r.PTR(t.Context(), netip.MustParseAddr(a)); err != nil || !cmp.Equal(got, want) {
			t.Errorf("%s: %q, %v; want %q", a, got, err, want)
		}
	}
	if _, err := r.PTR(t.Context(), netip.Addr{}); reasonOf(t, err) != BadName {
		t.Errorf("no address: err = %v", err)
	}
}

func TestAddrsAreNotGuarded(t *testing.T) {
	r, s := open(t, Config{})
	s.Set("d.example", "A", "10.0.0.1")
	if got, err := r.Addrs(t.Context(), "d.example"); err != nil || len(got) != 1 {
		t.Errorf("%v, %v; want the private address", got, err)
	}
	if got, err := r.Addrs(t.Context(), "gone.example"); got != nil || err != nil {
		t.Errorf("%v, %v; want nothing", got, err)
	}
}

// packets answers each question over UDP with what reply makes of it, and returns the
// address.
func packets(t *testing.T, reply func(q *dns.Msg) []*dns.Msg) string {
	t.Helper()
	p, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	t.Cleanup(func() { _ = p.Close(); <-done })
	go func() {
		defer close(done)
		buf := make([]byte, 2048)
		for {
			n, from, err := p.ReadFrom(buf)
			if err != nil {
				return
			}
			q := new(dns.Msg)
			if err := q.Unpack(buf[:n]); err != nil {
				t.Errorf("question: %v", err)
				continue
			}
			for _, m := range reply(q) {
				b, err := m.Pack()
				if err != nil {
					t.Errorf("reply: %v", err)
				}
				_, _ = p.WriteTo(b, from) // it may have gone
			}
		}
	}()
	return p.LocalAddr().String()
}

func TestForgedRepliesArePassedOver(t *testing.T) {
	text := func(q *dns.Msg, s string) *dns.Msg {
		m := new(dns.Msg).SetReply(q)
		m.Answer = []dns.RR{&dns.TXT{Hdr: dns.RR_Header{Name: "d.example.", Rrtype: dns.TypeTXT, Class: dns.ClassINET}, Txt: []string{s}}}
		return m
	}
	addr := packets(t, func(q *dns.Msg) []*dns.Msg {
		id, name := text(q, "another id"), text(q, "another name")
		id.Id++
		name.Question = []dns.Question{{Name: "e.example.", Qtype: dns.TypeTXT, Qclass: dns.ClassINET}}
		return []*dns.Msg{id, name, q, text(q, "right")}
	})
	r := resolver(t, Config{Servers: []string{addr}})
	if got, err := r.TXT(t.Context(), "d.example"); err != nil || !cmp.Equal(got, []string{"right"}) {
		t.Errorf("%q, %v", got, err)
	}
}

// TestAServerThatDoesNotLookUp: what a server says that knows only its own domains is no
// answer about others.
func TestAServerThatDoesNotLookUp(t *testing.T) {
	for name, change := range map[string]func(m *dns.Msg){
		"refers to others":        func(*dns.Msg) {},
		"refuses":                 func(m *dns.Msg) { m.Rcode = dns.RcodeRefused },
		"refuses in fewest words": func(m *dns.Msg) { m.Rcode, m.Question = dns.RcodeRefused, nil },
	} {
		r := resolver(t, Config{Servers: []string{packets(t, func(q *dns.Msg) []*dns.Msg {
			m := new(dns.Msg).SetReply(q)
			change(m)
			return []*dns.Msg{m}
		})}})
		if got, err := r.Hosts(t.Context(), "d.example"); reasonOf(t, err) != Failed || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s: %v, %v; want a failure at once", name, got, err)
		}
	}
}

func TestServersOfResolvConf(t *testing.T) {
	for text, want := range map[string][]string{
		"": {"127.0.0.1:53"},
		"search example.org\nnameserver 192.0.2.1\nnameserver fe80::1%eth0\n":                      {"192.0.2.1:53", "[fe80::1%eth0]:53"},
		"nameserver 192.0.2.1\nnameserver 192.0.2.2\nnameserver 192.0.2.3\nnameserver 192.0.2.4\n": {"192.0.2.1:53", "192.0.2.2:53", "192.0.2.3:53"},
	} {
		conf, err := dns.ClientConfigFromReader(strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		if got := confServers(conf); !slices.Equal(got, want) {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

// FuzzRead follows what any reply says: it comes to an end, and to nothing but records of
// the type that was asked for.
func FuzzRead(f *testing.F) {
	q := new(dns.Msg).SetQuestion("a.example.", dns.TypeMX)
	for _, zone := range [][]string{
		{"a.example. 60 IN MX 10 b.example."},
		{"a.example. 60 IN CNAME b.example.", "b.example. 30 IN MX 0 ."},
		{"a.example. 60 IN CNAME b.example.", "b.example. 60 IN CNAME a.example."},
	} {
		m := new(dns.Msg).SetReply(q)
		for _, line := range zone {
			rr, err := dns.NewRR(line)
			if err != nil {
				f.Fatal(err)
			}
			m.Answer = append(m.Answer, rr)
		}
		b, err := m.Pack()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		m := new(dns.Msg)
		if m.Unpack(b) != nil {
			return
		}
		w := &cnameChain{question: question{"a.example.", dns.TypeMX}, ttl: maxTTL}
		_, _ = w.read(m)
		if w.ttl < 0 || w.ttl > maxTTL || w.cnames > maxCNAMEs+1 {
			t.Errorf("ttl %v, %d CNAMEs", w.ttl, w.cnames)
		}
		for _, rr := range w.records {
			if _, ok := rr.(*dns.MX); !ok {
				t.Errorf("%v is taken for an MX record", rr)
			}
		}
	})
}

// FuzzUnescape holds unescape against what the DNS library makes of text records.
func FuzzUnescape(f *testing.F) {
	f.Add([]byte("v=STSv1; \"id\"=\\1\x00\xff9"))
	f.Fuzz(func(t *testing.T, text []byte) {
		text = text[:min(len(text), 255)]
		b := []byte("\x04text\x00\x00\x10\x00\x01\x00\x00\x00\x00") // up to the length
		b = binary.BigEndian.AppendUint16(b, uint16(len(text)+1))
		b = append(append(b, byte(len(text))), text...)
		rr, _, err := dns.UnpackRR(b, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := unescape(strings.Join(rr.(*dns.TXT).Txt, "")); got != string(text) {
			t.Errorf("got %q, want %q", got, text)
		}
	})
}
