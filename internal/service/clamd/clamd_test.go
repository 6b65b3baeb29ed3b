package clamd

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/internal/virus"
)

const cleanMessage = "Subject: Lunch\r\n\r\nSee you at noon.\r\n"

func TestAddresses(t *testing.T) {
	for addr, want := range map[string]Client{
		"127.0.0.1:3310":        {"tcp", "127.0.0.1:3310"},
		"[::1]:3310":            {"tcp", "[::1]:3310"},
		"clamav:3310":           {"tcp", "clamav:3310"},
		"unix:/run/clamd.ctl":   {"unix", "/run/clamd.ctl"},
		"/run/clamd.ctl":        {"unix", "/run/clamd.ctl"},
		"":                      {},
		"localhost":             {},
		"localhost:0":           {},
		":3310":                 {},
		"unix:clamd.ctl":        {},
		"tcp://127.0.0.1:3310/": {},
	} {
		if got, err := NewClient(addr); got != want || (err != nil) != (want == Client{}) {
			t.Errorf("%q: got %v, %v, want %v", addr, got, err, want)
		}
	}
}

var replies = map[string]string{
	"stream: OK\x00":                                            resultClean,
	"stream: Win.Test.EICAR_HDB-1 FOUND\x00":                    resultVirus,
	"stream: OK FOUND\x00":                                      resultVirus,
	"stream: a\r\n250 \xff FOUND\x00":                           resultVirus,
	"stream: Heuristics.Encrypted.Zip FOUND\x00":                resultVirus,
	"stream: Heuristics.Phishing.Email.SpoofedDomain FOUND\x00": resultClean,
	"stream: Heuristics.Limits.Exceeded.MaxFiles FOUND\x00":     resultOverLimit,
	"INSTREAM size limit exceeded. ERROR\x00":                   resultOverLimit,
	"stream: Can't allocate memory ERROR\x00":                   resultFailed,
	"UNKNOWN COMMAND\x00":                                       resultFailed,
	"stream:  FOUND\x00":                                        resultFailed,
	"stream: OK":                                                resultFailed,
	"OK\x00":                                                    resultFailed,
	"":                                                          resultFailed,
	"stream: " + strings.Repeat("x", maxReply) + " FOUND\x00": resultFailed,
}

func interpret(raw string) error {
	reply, err := readReply(strings.NewReader(raw))
	if err != nil {
		return err
	}
	return parseResult(reply)
}

func TestReplies(t *testing.T) {
	for raw, want := range replies {
		if err := interpret(raw); resultOf(err) != want {
			t.Errorf("%q: got %v, want %s", raw, err, want)
		}
	}
}

func FuzzReply(f *testing.F) {
	for raw := range replies {
		f.Add(raw)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		if !parseDate(raw).IsZero() && !strings.Contains(raw, ":") {
			t.Errorf("%q has a date", raw)
		}
		err := interpret(raw)
		if err == nil && !strings.HasPrefix(raw, "stream: OK\x00") && !strings.HasPrefix(raw, "stream: Heuristics.Phishing.") {
			t.Errorf("%q counts as clean", raw)
		}
		if err != nil && strings.ContainsAny(err.Error(), "\r\n\x00") {
			t.Errorf("%q is not one line", err)
		}
		if found, ok := errors.AsType[*virus.Error](err); ok && (found.Name == "" || len(found.Name) > 100) {
			t.Errorf("%q has the name %q", raw, found.Name)
		}
	})
}

func TestSignatureDate(t *testing.T) {
	for reply, want := range map[string]time.Time{
		"ClamAV 1.4.3/27790/Mon Oct  6 09:31:07 2025": time.Date(2025, 10, 6, 9, 31, 7, 0, time.UTC),
		"ClamAV 1.4.3":        {},
		"COMMAND UNAVAILABLE": {},
	} {
		if got := parseDate(reply); !got.Equal(want) {
			t.Errorf("%q: got %v, want %v", reply, got, want)
		}
	}
}

// begin gives a message to a Check without finishing the scan.
func begin(t *testing.T, c *Check, message io.Reader, reserveErr error) inbound.Scan {
	t.Helper()
	text, err := io.ReadAll(message)
	if err != nil {
		t.Fatal(err)
	}
	s := c.Begin(t.Context(), &inbound.Envelope{ID: "1", Reserve: func(int64) error { return reserveErr }})
	s.Write(text)
	return s
}

func check(t *testing.T, c *Check, message io.Reader) error {
	t.Helper()
	return begin(t, c, message, nil).Finish(t.Context(), nil)
}

func startClamd(t *testing.T, dir string, settings ...string) *thirdparty.Server {
	t.Helper()
	if !thirdparty.Executable(thirdparty.Clamd) {
		t.Skip("needs Debian's clamav-daemon")
	}
	server, err := thirdparty.StartClamd(t.Context(), dir, settings...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Stop() })
	return server
}

func TestDebianClamd(t *testing.T) {
	t.Parallel()
	dir, spoolDir := t.TempDir(), t.TempDir()
	server := startClamd(t, dir, "StreamMaxLength 2M", "MaxFileSize 1M", "AlertExceedsMax yes")
	for _, client := range []Client{{"tcp", server.Addr["clamd"]}, {"unix", filepath.Join(dir, "clamd.sock")}} {
		for _, pass := range []bool{false, true} {
			c := NewCheck(Config{Client: client, Pass: pass, SpoolDir: spoolDir})
			if err := check(t, c, strings.NewReader(cleanMessage)); err != nil {
				t.Errorf("%v: clean message: %v", client, err)
			}
			for _, size := range []int64{0, 200_000} {
				err := check(t, c, virus.TestMessage(size))
				if found, ok := errors.AsType[*virus.Error](err); !ok || found.Name != thirdparty.ClamdSignature || covey.KindOf(err).Temporary() {
					t.Errorf("%v: virus after %d bytes: %v", client, size, err)
				}
			}
			for _, size := range []int64{3 << 19, 16 << 20} { // above MaxFileSize, and above StreamMaxLength
				err := check(t, c, virus.TestMessage(size))
				if pass && err != nil || !pass && !(errors.Is(err, virus.ErrOverLimit) && errors.Is(err, covey.Unavailable)) || c.Failure() != nil {
					t.Errorf("%v, pass %v: %d bytes: %v; failure %v", client, pass, size, err, c.Failure())
				}
			}
		}
	}
	if files, _ := os.ReadDir(spoolDir); len(files) > 0 {
		t.Errorf("left behind: %v", files)
	}
}

func TestOutage(t *testing.T) {
	t.Parallel()
	server := startClamd(t, t.TempDir())
	server.Stop()
	var log bytes.Buffer
	client := Client{"tcp", server.Addr["clamd"]}
	deferring := NewCheck(Config{Client: client})
	passing := NewCheck(Config{Client: client, Pass: true, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err := check(t, deferring, strings.NewReader(cleanMessage)); !errors.Is(err, virus.ErrScannerDown) || !errors.Is(err, covey.Unavailable) || deferring.Failure() == nil {
		t.Errorf("got %v and the failure %v, want a deferral", err, deferring.Failure())
	}
	if err := check(t, passing, strings.NewReader(cleanMessage)); err != nil || passing.Failure() == nil || !strings.Contains(log.String(), "not scanned") {
		t.Errorf("got %v and the log %q, want the message to pass", err, &log)
	}

	if passing.Recheck(t.Context()) == nil {
		t.Error("the failure was forgotten while clamd is down")
	}

	// Slow senders, who began while clamd was down, have used neither a connection nor a slot.
	var slow []inbound.Scan
	for range maxScans + 1 {
		slow = append(slow, begin(t, deferring, strings.NewReader(cleanMessage), nil))
	}
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, s := range slow {
		if err := s.Finish(t.Context(), nil); err != nil || deferring.Failure() != nil {
			t.Errorf("after the restart: %v, failure %v", err, deferring.Failure())
		}
	}
	servertest.WaitFor(t, "an idle check notices the restart", func() bool { return passing.Recheck(t.Context()) == nil })
}

// A sender must not get past the scanner by exhausting the node's memory or disk.
func TestLocalFailureDefersDespitePass(t *testing.T) {
	c := NewCheck(Config{Pass: true, SpoolDir: filepath.Join(t.TempDir(), "missing")})
	if err := begin(t, c, virus.TestMessage(0), memory.ErrExhausted).Finish(t.Context(), nil); !errors.Is(err, memory.ErrExhausted) {
		t.Errorf("without memory: %v", err)
	}
	if err := check(t, c, virus.TestMessage(100_000)); !errors.Is(err, covey.Unavailable) {
		t.Errorf("without a spool directory: %v", err)
	}
}

func TestWaitForSlotTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCheck(Config{})
		for range maxScans {
			c.slots <- struct{}{}
		}
		if err := check(t, c, strings.NewReader(cleanMessage)); !errors.Is(err, virus.ErrScannerDown) || c.Failure() != errTimeout {
			t.Errorf("got %v and the failure %v", err, c.Failure())
		}
	})
}

// stub returns a Client for a server that calls serve for one connection.
func stub(t *testing.T, serve func(net.Conn)) Client {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		if conn, err := l.Accept(); err == nil {
			defer conn.Close()
			serve(conn)
		}
	}()
	return Client{"tcp", l.Addr().String()}
}

func TestStalledScannerIsInterrupted(t *testing.T) {
	for _, size := range []int64{0, 1 << 30} { // stalls the read, and the write
		ctx, cancel := context.WithCancelCause(t.Context())
		client := stub(t, func(conn net.Conn) {
			conn.Read(make([]byte, 1))
			cancel(errTimeout)
			<-t.Context().Done()
		})
		if err := client.Scan(ctx, virus.TestMessage(size)); err != errTimeout {
			t.Errorf("%d bytes: got %v", size, err)
		}
	}
}

func TestIncompleteMessageIsNotClean(t *testing.T) {
	early := stub(t, func(conn net.Conn) { io.WriteString(conn, "stream: OK\x00") })
	if err := early.Scan(t.Context(), virus.TestMessage(1<<30)); resultOf(err) != resultFailed {
		t.Errorf("OK before the end of the message: got %v", err)
	}
	waiting := stub(t, func(conn net.Conn) { io.Copy(io.Discard, conn) })
	if err := waiting.Scan(t.Context(), iotest.ErrReader(os.ErrClosed)); !errors.Is(err, os.ErrClosed) {
		t.Errorf("unreadable message: got %v", err)
	}
}
