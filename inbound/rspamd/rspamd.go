// Package rspamd is an inbound.Check that sends each message to rspamd's /checkv2 endpoint.
//
// rspamd allows 60 s for a whole request, and an SMTP client may take much longer. A message is
// therefore spooled until it is complete, in memory if it is small and otherwise in a temporary file.
package rspamd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/spool"
)

const (
	defaultTimeout = 30 * time.Second
	maxResponse    = 1 << 20  // bytes
	requestMemory  = 64 << 10 // the buffers of one message and its request, and a typical response
)

// Config configures a Client.
type Config struct {
	URL  string // of rspamd's normal worker, such as http://127.0.0.1:11333
	Pass bool   // accept mail unscanned if rspamd is down, instead of deferring it

	// Timeout limits each write to rspamd, and the wait for its response. The default is 30 s.
	Timeout time.Duration
	Logger  *slog.Logger // optional

	// SpoolDir holds large messages while they arrive. The default is the system's temporary directory.
	SpoolDir string
}

// A Client asks rspamd about messages. It is safe for concurrent use.
type Client struct {
	cfg       Config
	endpoint  string
	transport *http.Transport
	failures  prometheus.Counter
	viruses   prometheus.Counter
}

// New returns a Client. It does no I/O.
func New(cfg Config) (*Client, error) {
	u, err := url.Parse(cfg.URL)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil {
		return nil, covey.Errorf(covey.Invalid, "expected a URL without a password, such as http://127.0.0.1:11333")
	}
	if !strings.HasSuffix(u.Path, "/checkv2") {
		u = u.JoinPath("checkv2")
	}
	cfg.Timeout = cmp.Or(cfg.Timeout, defaultTimeout)
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	return &Client{
		cfg: cfg, endpoint: u.String(),
		// A request is not repeated, so it must not meet a connection that has gone stale.
		transport: &http.Transport{DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10},
		failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_inbound_rspamd_failures_total", Help: "Messages that rspamd did not scan because of an error or a timeout.",
		}),
		viruses: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_inbound_rspamd_viruses_total", Help: "Messages that were rejected because rspamd reported a virus.",
		}),
	}, nil
}

// Collectors returns the Client's metrics, which should be registered once.
func (c *Client) Collectors() []prometheus.Collector {
	return []prometheus.Collector{c.failures, c.viruses}
}

// Begin implements inbound.Check.
func (c *Client) Begin(ctx context.Context, e *inbound.Envelope) inbound.Scan {
	s := &scan{c: c, envelope: e, ctx: ctx, message: spool.Spool{Dir: c.cfg.SpoolDir}}
	context.AfterFunc(ctx, s.message.Close)
	return s
}

// A scan collects one message, and then makes one request.
type scan struct {
	c        *Client
	envelope *inbound.Envelope
	ctx      context.Context // of the transaction
	message  spool.Spool
	started  bool
	err      error // why the message is incomplete
}

// A response is the part of rspamd's result that Covey uses.
type response struct {
	Action  string  `json:"action"`
	Score   float64 `json:"score"`
	Skipped bool    `json:"is_skipped"`

	Symbols map[string]symbol `json:"symbols"`
}

var errTimeout = errors.New("timeout")

// Write implements inbound.Scan.
func (s *scan) Write(p []byte) {
	if !s.started {
		s.started, s.err = true, s.envelope.Reserve(requestMemory)
	}
	if s.err == nil {
		s.err = s.message.Append(p)
	}
}

// Finish implements inbound.Scan. It has its own timeout, because a DNS outage can use up the shared
// deadline, and rspamd must not count as down for that.
func (s *scan) Finish(_ context.Context, v *inbound.Verdict) error {
	defer s.message.Close()
	if !s.started {
		return nil // the message is empty
	}
	if s.err != nil {
		return s.failed(fmt.Errorf("spool the message: %w", s.err))
	}
	result, err := s.c.post(s.ctx, requestHeader(s.envelope, v.IPRev), &s.message)
	if err != nil {
		return s.failed(err)
	}
	if err := result.infection(); err != nil {
		s.c.viruses.Inc()
		return err
	}
	content := inbound.Content{Source: inbound.ReasonRspamd, Score: result.Score, Detail: result.Action}
	switch result.Action {
	case "no action", "greylist":
		if result.Skipped {
			return nil
		}
		content.Detail = ""
	case "add header", "rewrite subject", "reject", "quarantine", "discard":
		content.Spam = true
	case "soft reject":
		return errors.New("rspamd's action is soft reject")
	default:
		return s.failed(fmt.Errorf("unknown action %.40q", result.Action))
	}
	v.Content = content
	return nil
}

// failed handles a message that rspamd did not scan.
func (s *scan) failed(err error) error {
	s.c.failures.Inc()
	if !s.c.cfg.Pass {
		return fmt.Errorf("%w: rspamd: %v", inbound.ErrScannerDown, err)
	}
	s.c.cfg.Logger.Warn("not scanned by rspamd", "txn", s.envelope.ID, "from", s.envelope.From.String(), "err", err)
	return nil
}

// A progressReader reports each read.
type progressReader struct {
	io.Reader
	progress func()
}

func (r progressReader) Read(p []byte) (int, error) {
	r.progress()
	return r.Reader.Read(p)
}

func (c *Client) post(ctx context.Context, header http.Header, message *spool.Spool) (r response, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(c.cfg.Timeout, func() { cancel(errTimeout) })
	defer timer.Stop()
	body, size := message.Reader()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.endpoint, progressReader{body, func() { timer.Reset(c.cfg.Timeout) }})
	if err != nil {
		return r, err
	}
	req.Header, req.ContentLength = header, size
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return r, cmp.Or(context.Cause(ctx), err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return r, fmt.Errorf("HTTP status %d", resp.StatusCode)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxResponse)).Decode(&r); err != nil {
		return r, fmt.Errorf("read response: %w", err)
	}
	return r, nil
}

// requestHeader describes the envelope to rspamd. Control characters are removed, because a sender
// who could make the request fail would escape the scan.
func requestHeader(e *inbound.Envelope, reverse inbound.IPRev) http.Header {
	h := make(http.Header)
	add := func(name, value string) {
		h.Add(name, strings.Map(func(r rune) rune {
			if unicode.IsControl(r) {
				return -1
			}
			return r
		}, value))
	}
	if e.Client.IsValid() { // otherwise rspamd tries the first Received field
		add("IP", e.Client.String())
		// rspamd before 3.10 does not look the name up, and adds points if it has none. An address in
		// brackets is how an MTA says that the client has no confirmed name.
		add("Hostname", cmp.Or(reverse.Name, "["+e.Client.String()+"]"))
	}
	add("Helo", e.Helo)
	add("From", "<"+e.From.String()+">")
	add("Queue-Id", e.ID)
	for _, to := range e.Recipients {
		add("Rcpt", "<"+to.String()+">")
	}
	return h
}
