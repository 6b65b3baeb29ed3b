package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/emersion/go-smtp"

	"github.com/covey-mail/covey/bench"
	"github.com/covey-mail/covey/internal/thirdparty"
)

var largeRow = row{
	name: "large",
	what: "SMTP throughput with 1 MiB messages, relative to the slower of dd and a discarding go-smtp server",
	run:  runLarge,
}

const largeSize = 1 << 20

// A largeTest writes the same amount of data to a discarding server, a file and Covey.
type largeTest struct {
	*lab
	covey, discard *server
	count          int
	file           string               // input file for dd, as large as all the messages together
	rates          map[string][]float64 // MiB/s
	limited        string
}

func runLarge(ctx context.Context, l *lab) ([]figure, error) {
	t := &largeTest{lab: l, count: l.fullOrShort(2048, 64), file: filepath.Join(l.dir, "text"), rates: make(map[string][]float64)}
	if err := writeText(t.file, t.count*largeSize); err != nil {
		return nil, err
	}
	var err error
	if t.discard, err = l.discarding(ctx); err != nil {
		return nil, err
	}
	if t.covey, err = l.covey(ctx, thirdparty.Accounts("user", l.fullOrShort(1000, 100))); err != nil {
		return nil, err
	}
	for range l.numRounds(3) {
		if err := errors.Join(t.send(ctx, t.discard), t.dd(ctx), t.send(ctx, t.covey)); err != nil {
			return nil, err
		}
	}
	return t.figures(), nil
}

func (t *largeTest) figures() []figure {
	covey, sink, disk := median(t.rates["covey"]), median(t.rates["go-smtp"]), median(t.rates["dd"])
	which := "go-smtp"
	if disk < sink {
		which = "dd"
	}
	note := fmt.Sprintf("%s is the slower baseline; medians of %d × %d messages, %d connections", which, len(t.rates["dd"]), t.count, t.numConns(16))
	if t.limited != "" {
		note += "; the generator was the bottleneck: " + t.limited
	}
	return []figure{
		{Name: "Covey vs. the slower baseline", Value: covey / min(sink, disk), Goal: 0.5, Note: note},
		{Name: "Covey", Value: covey, Unit: "MiB/s", Note: listValues(t.rates["covey"])},
		{Name: "go-smtp, discarding", Value: sink, Unit: "MiB/s", Note: listValues(t.rates["go-smtp"])},
		{Name: "dd conv=fdatasync", Value: disk, Unit: "MiB/s", Note: listValues(t.rates["dd"])},
	}
}

func (t *largeTest) send(ctx context.Context, s *server) error {
	res, err := t.load(ctx, bench.Config{
		Protocol: bench.SMTP, Addr: s.Addr["smtp"], Conns: t.numConns(16), Count: int64(t.count), Size: largeSize,
		Users: t.lab.fullOrShort(1000, 100), UserPattern: thirdparty.Pattern, Seed: uint64(time.Now().UnixNano()),
	})
	if err != nil {
		return err
	}
	t.rates[s.Name] = append(t.rates[s.Name], res.MiBRate)
	t.limited = res.Limited // keep only Covey's value; Covey runs last
	return nil
}

// dd copies the file from the page cache to disk.
func (t *largeTest) dd(ctx context.Context) error {
	to := filepath.Join(t.dir, "copy")
	began := time.Now()
	out, err := exec.CommandContext(ctx, "dd", "if="+t.file, "of="+to, "bs=1M", "conv=fdatasync").CombinedOutput()
	took := time.Since(began)
	if err != nil {
		return fmt.Errorf("dd: %w: %s", err, out)
	}
	t.rates["dd"] = append(t.rates["dd"], float64(t.count)/took.Seconds())
	return os.Remove(to)
}

// writeText writes a file of random base64 text, which is as hard to compress as the messages. The
// file remains in the page cache.
func writeText(name string, size int) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	raw := make([]byte, largeSize/4*3)
	random := rand.NewChaCha8([32]byte{})
	for left := size; err == nil && left > 0; left -= largeSize {
		_, _ = random.Read(raw) // never fails
		_, err = f.WriteString(base64.StdEncoding.EncodeToString(raw)[:min(left, largeSize)])
	}
	return errors.Join(err, f.Sync(), f.Close())
}

// discardCommand is the subcommand that runs the discarding server. It is a separate process, so
// that it shares nothing with the generator.
const discardCommand = "discard"

func (l *lab) discarding(ctx context.Context) (*server, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	addr, err := thirdparty.FreeAddr()
	if err != nil {
		return nil, err
	}
	return l.track(peerServer(thirdparty.Launch(ctx, "go-smtp", exec.Command(self, discardCommand, addr), map[string]string{"smtp": addr})))
}

// discard serves on addr until ctx ends.
func discard(ctx context.Context, addr string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	s := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return discardSession{}, nil }))
	s.Domain = "discard.invalid"
	defer context.AfterFunc(ctx, func() { _ = s.Close() })() // Serve reports any error
	if err := s.Serve(l); ctx.Err() == nil {
		return err
	}
	return nil
}

// A discardSession accepts and discards every message.
type discardSession struct{}

func (discardSession) Mail(string, *smtp.MailOptions) error { return nil }

func (discardSession) Rcpt(string, *smtp.RcptOptions) error { return nil }

func (discardSession) Data(r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	return err
}

func (discardSession) Reset() {}

func (discardSession) Logout() error { return nil }
