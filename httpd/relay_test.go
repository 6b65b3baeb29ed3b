package httpd

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
)

func TestRelayLine(t *testing.T) {
	who := subscriber{Client{netip.MustParseAddr("2001:db8::7"), true}, newToken(42), 1<<64 - 1}
	for _, l := range []relayLine{
		{kind: eventChanged, id: 1}, {kind: relayEnd, id: 1<<64 - 1}, {relayBegin, 7, who, 0}, {relayBegin, 8, subscriber{token: who.token}, 0},
		{kind: relayCount, id: 9, number: 42}, {kind: eventUnread, id: 9},
	} {
		text, ended := strings.CutSuffix(l.String(), "\n")
		if got, err := parseRelayLine(text); got != l || err != nil || !ended || len(text) >= maxRelayLine {
			t.Errorf("%q came back as %+v, error %v", text, got, err)
		}
	}
	for _, bad := range []string{"", "n", "x1", "n-1", "n1 2", "*1", "u1 x", "u1 2 3", "+1", "+1 1 - x", "+1 1 y " + who.token.String()} {
		if got, err := parseRelayLine(bad); !errors.Is(err, covey.Invalid) {
			t.Errorf("%q: %+v, error %v", bad, got, err)
		}
	}
}

func FuzzRelayLine(f *testing.F) {
	f.Add("n7")
	f.Add("u9 17")
	f.Add(strings.TrimSpace(relayLine{relayBegin, 7, subscriber{token: newToken(42)}, 0}.String()))
	f.Fuzz(func(t *testing.T, s string) {
		l, err := parseRelayLine(s)
		if err != nil {
			return
		}
		if again, err := parseRelayLine(strings.TrimSuffix(l.String(), "\n")); again != l || err != nil {
			t.Errorf("%+v came back as %+v, error %v", l, again, err)
		}
	})
}

// Streams have a bound for each account, and all are counted down again.
func TestStreamCount(t *testing.T) {
	c := streamLimiter{perAccount: make(map[covey.AccountID]int)}
	for i := range maxAccountStreams + 1 {
		if got := c.acquire(1); got != (i < maxAccountStreams) {
			t.Errorf("stream %d: %v", i+1, got)
		}
	}
	if !c.acquire(2) {
		t.Error("one account keeps another out")
	}
	c.release(1)
	if !c.acquire(1) {
		t.Error("a stream that has ended still counts")
	}
	c.release(2)
	if len(c.perAccount) != 1 || c.total != maxAccountStreams {
		t.Errorf("%+v", &c)
	}
}

// An event that a slow page has not taken yet makes no room for a less important one.
func TestRelayKeepsChangeEvent(t *testing.T) {
	sub := &relayStream{events: make(chan event, 1)}
	tr := &relay{subs: map[uint64]*relayStream{1: sub}}
	for _, e := range []event{eventHeartbeat, eventChanged, eventHeartbeat, eventChanged} {
		tr.dispatch(relayLine{kind: e, id: 1})
	}
	if e := <-sub.events; e != eventChanged || len(sub.events) > 0 {
		t.Errorf("event %c, and %d more", e, len(sub.events))
	}
	tr.dispatch(relayLine{kind: eventSessionEnded, id: 1})
	if _, more := <-sub.events; more || sub.err != ErrNoSession {
		t.Errorf("after the end: %v, error %v", more, sub.err)
	}
}
