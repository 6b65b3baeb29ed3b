package bench

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"net"
	"strconv"
	"sync"
	"time"
)

// A sink is a minimal server that discards every message and serves the same mailbox to every
// session. Its throughput is an upper bound for the generator.
type sink struct {
	cfg      Config
	listener net.Listener
	tls      *tls.Config
	envelope []byte // precomputed IMAP and POP3 replies
	body     []byte
	handler  func(*sinkConn) // if set, replaces the handler for cfg.Protocol

	mu      sync.Mutex // guards closed and conns
	closed  bool
	conns   map[net.Conn]struct{}
	serving sync.WaitGroup
}

// startSink starts a sink on the loopback interface, with the protocol and TLS mode of cfg. The
// caller must close it.
func startSink(cfg Config) (*sink, error) {
	s := &sink{cfg: cfg, conns: make(map[net.Conn]struct{})}
	if cfg.TLS != None {
		cert, err := selfSigned()
		if err != nil {
			return nil, err
		}
		s.tls = &tls.Config{Certificates: []tls.Certificate{cert}}
	}
	s.buildReplies()
	var err error
	if s.listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		return nil, fmt.Errorf("listen for the sink: %w", err)
	}
	s.serving.Go(s.accept)
	return s, nil
}

func (s *sink) addr() string { return s.listener.Addr().String() }

// close closes all connections and waits for their goroutines.
func (s *sink) close() {
	s.mu.Lock()
	s.closed = true
	for c := range s.conns {
		_ = c.Close()
	}
	s.mu.Unlock()
	_ = s.listener.Close()
	s.serving.Wait()
}

func (s *sink) accept() {
	for {
		c, err := s.listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // temporary, such as running out of file descriptors
			time.Sleep(10 * time.Millisecond)
			continue
		}
		s.mu.Lock()
		if !s.closed {
			s.conns[c] = struct{}{}
			s.serving.Go(func() { s.serve(c) })
		}
		s.mu.Unlock()
	}
}

func (s *sink) serve(c net.Conn) {
	defer func() {
		_ = c.Close()
		s.mu.Lock()
		delete(s.conns, c)
		s.mu.Unlock()
	}()
	d := &sinkConn{net: c}
	if s.cfg.TLS == Implicit {
		d.net = tls.Server(c, s.tls)
	}
	d.use()
	switch {
	case s.handler != nil:
		s.handler(d)
	case s.cfg.Protocol == POP3:
		s.pop3(d)
	case s.cfg.Protocol == IMAP:
		s.imap(d)
	default:
		s.smtp(d)
	}
}

// A sinkConn is one connection to a sink. Replies are flushed only when no more commands are
// buffered, so pipelined commands are answered in one write.
type sinkConn struct {
	net  net.Conn
	r    *bufio.Reader
	w    *bufio.Writer
	line []byte
}

func (d *sinkConn) use() {
	d.r, d.w = bufio.NewReaderSize(d.net, readBuffer), bufio.NewWriterSize(d.net, writeBuffer)
}

func (d *sinkConn) reply(text string) { _, _ = d.w.WriteString(text) }

// next reads a command and returns its first word.
func (d *sinkConn) next() (verb string, ok bool) {
	if d.r.Buffered() == 0 && d.w.Flush() != nil {
		return "", false
	}
	line, err := readLine(d.r)
	d.line = line
	word, _, _ := bytes.Cut(line, []byte(" "))
	return string(word), err == nil
}

func (d *sinkConn) startTLS(s *sink, reply string) {
	d.reply(reply)
	_ = d.w.Flush()
	d.net = tls.Server(d.net, s.tls)
	d.use()
}

func (s *sink) smtp(d *sinkConn) {
	d.reply("220 sink.invalid ready\r\n")
	for {
		verb, ok := d.next()
		if !ok {
			return
		}
		switch verb {
		case "EHLO", "LHLO":
			d.reply("250-sink.invalid\r\n250-PIPELINING\r\n250 8BITMIME\r\n")
		case "STARTTLS":
			d.startTLS(s, "220 go ahead\r\n")
		case "DATA":
			d.reply("354 go ahead\r\n")
			if d.w.Flush() != nil || !discardMessage(d.r) {
				return
			}
			d.reply("250 2.0.0 discarded\r\n")
		case "QUIT":
			d.reply("221 2.0.0 bye\r\n")
			_ = d.w.Flush()
			return
		default:
			d.reply("250 2.0.0 ok\r\n")
		}
	}
}

// discardMessage reads up to and including the final dot.
func discardMessage(r *bufio.Reader) bool {
	for {
		line, err := readLine(r)
		if err != nil {
			return false
		}
		if len(line) == 1 && line[0] == '.' {
			return true
		}
	}
}

// buildReplies precomputes the replies for the sink's mailbox.
func (s *sink) buildReplies() {
	const envelope = `"Mon, 02 Jan 2006 15:04:05 +0000" "subject" (("Bench" NIL "bench" "example.net")) (("Bench" NIL "bench" "example.net")) ` +
		`(("Bench" NIL "bench" "example.net")) ((NIL NIL "user00001" "example.org")) NIL NIL NIL "<1@bench.invalid>"`
	var body bytes.Buffer
	c := newComposer(s.cfg, newTemplate(s.cfg.Seed), "sink", 0)
	_, _ = c.write(&body, 0, s.cfg.From) // writing to a buffer cannot fail
	s.body = body.Bytes()
	for i := range max(s.cfg.Envelopes, 0) {
		s.envelope = fmt.Appendf(s.envelope, "* %d FETCH (UID %d FLAGS (\\Recent) INTERNALDATE \"02-Jan-2006 15:04:05 +0000\" RFC822.SIZE %d ENVELOPE (%s))\r\n",
			i+1, i+1, len(s.body), envelope)
	}
}

// count returns the size of the sink's mailbox, which is the number of messages a session needs.
func (s *sink) count() string {
	return strconv.Itoa(max(s.cfg.Envelopes, max(s.cfg.Retrieve, 0)+s.cfg.Discard))
}

func (s *sink) pop3(d *sinkConn) {
	d.reply("+OK ready\r\n")
	for {
		verb, ok := d.next()
		if !ok {
			return
		}
		switch verb {
		case "STLS":
			d.startTLS(s, "+OK go ahead\r\n")
		case "STAT":
			d.reply("+OK " + s.count() + " 1000\r\n")
		case "RETR":
			d.reply("+OK\r\n")
			_, _ = d.w.Write(s.body)
			d.reply(".\r\n")
		case "QUIT":
			d.reply("+OK bye\r\n")
			_ = d.w.Flush()
			return
		default:
			d.reply("+OK\r\n")
		}
	}
}

func (s *sink) imap(d *sinkConn) {
	d.reply("* OK ready\r\n")
	for {
		tag, ok := d.next()
		if !ok {
			return
		}
		switch _, command, _ := bytes.Cut(d.line, []byte(" ")); {
		case bytes.HasPrefix(command, []byte("STARTTLS")):
			d.startTLS(s, tag+" OK go ahead\r\n")
			continue
		case bytes.HasPrefix(command, []byte("SELECT")):
			d.reply("* " + s.count() + " EXISTS\r\n* FLAGS (\\Seen)\r\n* OK [UIDVALIDITY 1] ok\r\n")
		case bytes.HasSuffix(command, []byte("ENVELOPE)")):
			_, _ = d.w.Write(s.envelope)
		case bytes.HasSuffix(command, []byte("BODY.PEEK[]")):
			d.reply("* 1 FETCH (BODY[] {" + strconv.Itoa(len(s.body)) + "}\r\n")
			_, _ = d.w.Write(s.body)
			d.reply(")\r\n")
		case bytes.HasPrefix(command, []byte("LOGOUT")):
			d.reply("* BYE bye\r\n" + tag + " OK done\r\n")
			_ = d.w.Flush()
			return
		}
		d.reply(tag + " OK done\r\n")
	}
}

// selfSigned creates a certificate for a sink.
func selfSigned() (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("create a key for the sink: %w", err)
	}
	now := time.Now()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(now.UnixNano()), NotBefore: now.Add(-time.Hour), NotAfter: now.Add(24 * time.Hour),
		DNSNames: []string{"sink.invalid"},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("create a certificate for the sink: %w", err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}

// measureCeiling runs the workload against a sink for cfg.Ceiling and returns the rate reached. It
// always uses a closed loop.
func measureCeiling(ctx context.Context, cfg Config) (float64, error) {
	s, err := startSink(cfg)
	if err != nil {
		return 0, err
	}
	defer s.close()
	cfg.Addr, cfg.Duration, cfg.Count = s.addr(), cfg.Ceiling, 0
	cfg.Rate, cfg.PID, cfg.Verify, cfg.Pace = 0, 0, "", nil
	cfg.Groups, cfg.Only, cfg.Timeline = nil, nil, nil
	cfg.Conns = min(cfg.Conns, ceilingConns)
	var res Result
	t := trial{cfg: cfg, phase: "ceiling", rec: newRecorder(nil, nil), open: sessionFactory(cfg, newRunID())}
	if err := t.measure(ctx, &res); err != nil {
		return 0, err
	}
	return res.Rate, nil
}

// ceilingConns is the connection limit for measureCeiling, enough to saturate any machine. An open
// loop may be configured with more, but only to keep operations from queuing.
const ceilingConns = 64
