package httpd

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// HTTP/2 ends a stream at the deadline for writing, also if nothing waits to be written: then each page
// would begin another one every ten seconds, and look at its mail again.
func TestStreamOutlivesItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h2 http.Protocols
		h2.SetUnencryptedHTTP2(true)
		conns, busy := newConnListener(), new(sync.WaitGroup)
		defer busy.Wait()
		srv := &http.Server{Protocols: &h2, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			out := newStream(w)
			for range 2 {
				_ = out.send(eventChanged) // the browser finds out
				<-time.After(heartbeatInterval)
			}
		})}
		defer srv.Close()
		busy.Go(func() { _ = srv.Serve(conns) })
		browser := &http.Transport{Protocols: &h2, DialContext: func(context.Context, string, string) (net.Conn, error) {
			here, there := net.Pipe()
			busy.Go(func() { conns.add(there) })
			return here, nil
		}}
		defer browser.CloseIdleConnections()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://mail.example.org/events", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := browser.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if text, err := io.ReadAll(resp.Body); err != nil || string(text) != strings.Repeat(eventTexts[eventChanged], 2) {
			t.Errorf("%q, error %v", text, err)
		}
	})
}

// Over HTTP/2 a stream lasts longer than package serve lets a connection be silent, so a browser is to
// answer to something meanwhile.
func TestLongStreamsArePinged(t *testing.T) {
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/events", http.NoBody)
	if got := lifetimeOf(r); got != streamLifetime {
		t.Errorf("%s: %v", r.Proto, got)
	}
	r.ProtoMajor = 2
	if ping := newServer(t, nil).publicServer.HTTP2.SendPingTimeout; lifetimeOf(r) != streamLifetimeHTTP2 || ping <= 0 || ping >= streamLifetime {
		t.Errorf("HTTP/2: %v, pinged after %v", lifetimeOf(r), ping)
	}
}

// A page whose node follows too many others hears so at once, and is told to look by itself.
func TestRelayIsFull(t *testing.T) {
	s := newSite(t)
	here, there := net.Pipe()
	var busy sync.WaitGroup
	defer busy.Wait()
	defer s.Shutdown(context.Background())
	defer here.Close()
	busy.Go(func() { _ = s.ServePeers() }) // until Shutdown
	busy.Go(func() { s.Accept(there) })
	busy.Go(func() {
		_, err := io.WriteString(here, "GET "+relayPath+" HTTP/1.1\r\nHost: node\r\nConnection: Upgrade\r\nUpgrade: "+relayProtocol+"\r\n\r\n")
		for n := uint64(1); n <= maxRelayStreams+1 && err == nil; n++ {
			_, err = io.WriteString(here, relayLine{relayBegin, n, subscriber{client: s.browser, token: s.token}, 0}.String())
		}
		if err != nil {
			t.Error(err)
		}
	})
	in := bufio.NewReader(here)
	if resp, err := http.ReadResponse(in, nil); err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("%+v, error %v", resp, err)
	}
	for lines := relayScanner(in); ; {
		if !lines.Scan() {
			t.Fatalf("the trunk ends: %v", lines.Err())
		}
		l, err := parseRelayLine(lines.Text())
		if err != nil {
			t.Fatal(err)
		}
		if l.kind == eventChanged {
			continue
		}
		if l.kind != eventNotLeader || l.id != maxRelayStreams+1 {
			t.Errorf("%q", lines.Text())
		}
		break
	}
	if e := fallbackEvent(errNotLeader); e != eventChanged {
		t.Errorf("event %c", e)
	}
}

// A page for which there is no stream looks at the mail, and again when its browser comes back.
func TestPageWithoutStream(t *testing.T) {
	s := newSite(t)
	for s.streams.acquire(s.alice.ID) {
	}
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://mail.example.org/events", http.NoBody)
	r.AddCookie(s.token.cookie(s.browser, SessionTTL))
	page := slowPage{httptest.NewRecorder(), func() {}}
	s.serveEvents(page, r)
	if page.Code != http.StatusOK || page.Body.String() != "retry: 60000\ndata: news\n\n" {
		t.Errorf("status %d, %q", page.Code, page.Body)
	}
}

// A panic in a look at a session is one of its request, which is the only one to end.
func TestOnFreshStackPanics(t *testing.T) {
	defer func() {
		if v := recover(); v != "broken" {
			t.Errorf("recovered %v", v)
		}
	}()
	_ = onFreshStack(func() error { panic("broken") })
}

// A longPage remembers the longest part that was written to it.
type longPage struct {
	*httptest.ResponseRecorder
	longest int
}

func (p *longPage) Write(b []byte) (int, error) {
	p.longest = max(p.longest, len(b))
	return p.ResponseRecorder.Write(b)
}

// Pages leave no long buffers behind, and files do not come in crumbs.
func TestChunkWriter(t *testing.T) {
	text := strings.Repeat("0123456789", chunkedPrefix/5)
	for size, longest := range map[int]int{100: 100, chunkSize + 1: chunkSize, chunkedPrefix: chunkSize, len(text): len(text) - chunkedPrefix} {
		page := &longPage{ResponseRecorder: httptest.NewRecorder()}
		n, err := (&chunkWriter{ResponseWriter: page}).Write([]byte(text[:size]))
		if n != size || err != nil || page.Body.String() != text[:size] || page.longest != longest {
			t.Errorf("%d octets: %d came, up to %d at once, want %d; error %v", size, n, page.longest, longest, err)
		}
	}
}
