package inbound

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/virus"
)

// DefaultTimeout is the default for Config.Timeout.
const DefaultTimeout = 10 * time.Second

// ErrRejected is the error for a message that is rejected because of Config.RejectDMARC.
var ErrRejected = covey.Errorf(covey.Denied, "DMARC failed and the domain's policy is reject")

// ErrScannerDown is wrapped by the error of a Scan that defers a message because an external
// scanner did not respond.
var ErrScannerDown = errors.New("spam scanner unavailable")

// Config configures a Service.
type Config struct {
	Checks  []Check
	Trusted []netip.Prefix // clients whose mail is not checked

	// AuthservID returns the name in the cluster's Authentication-Results fields. It is required.
	AuthservID func() string

	// Hostname is this node's name. Incoming fields with this name are removed too, because nodes
	// use it until the cluster has a common name.
	Hostname string

	Timeout     time.Duration // how long Scans may take after the end of the message
	RejectDMARC bool          // reject mail that fails DMARC under p=reject instead of filing it
	Metrics     *Metrics      // optional
}

// A Service runs the checks on incoming mail. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service. It does no I/O.
func New(cfg Config) *Service {
	cfg.Timeout = cmp.Or(cfg.Timeout, DefaultTimeout)
	cfg.Metrics = cmp.Or(cfg.Metrics, NewMetrics())
	return &Service{cfg: cfg}
}

// Trusts reports whether mail from a client is exempt from checks. A client on a Unix socket has no
// address, and is trusted.
func (s *Service) Trusts(client netip.Addr) bool {
	client = client.Unmap().WithZone("")
	return !client.IsValid() || slices.ContainsFunc(s.cfg.Trusted, func(p netip.Prefix) bool { return p.Contains(client) })
}

// A Transaction is the checking of one message, from MAIL to the reply. It is not safe for
// concurrent use.
type Transaction struct {
	s        *Service
	envelope Envelope
	scans    []Scan
	cancel   context.CancelFunc
	verdict  Verdict
	spamFlag string // the field with which a gateway marked the message, or ""
	source   io.Reader
	stripper *stripper // nil until Read, and for a message without a header
	err      error     // from Envelope.Reserve
}

// Begin starts the checks for a transaction. The caller must call Close.
func (s *Service) Begin(ctx context.Context, e Envelope) *Transaction {
	t := &Transaction{s: s, envelope: e, scans: make([]Scan, 0, len(s.cfg.Checks))}
	t.envelope.Client = e.Client.Unmap().WithZone("")
	ctx, t.cancel = context.WithCancel(ctx)
	for _, c := range s.cfg.Checks {
		if scan := c.Begin(ctx, &t.envelope); scan != nil {
			t.scans = append(t.scans, scan)
		}
	}
	return t
}

// Data describes the message of a Transaction.
type Data struct {
	Source      io.Reader // the message as received; it must keep returning its first error
	Recipients  []covey.Address
	Reserve     func(n int64) error // see Envelope.Reserve; required
	LocalSender bool                // see Verdict.LocalSender
	NoHeader    bool                // the message is all body, so nothing is removed from it

	// GatewayHeader is the start of the message if the fields that Service.Upstream reads count in
	// addition to the checks.
	GatewayHeader []byte
}

// Read returns the message to store: d.Source without the header fields that claim to be ours.
// Reading it passes the original bytes to the checks.
func (t *Transaction) Read(d Data) io.Reader {
	t.source, t.envelope.Recipients = d.Source, d.Recipients
	t.envelope.Reserve = func(n int64) error {
		err := d.Reserve(n)
		t.err = cmp.Or(t.err, err)
		return err
	}
	t.verdict.AuthservID, t.verdict.LocalSender = t.s.cfg.AuthservID(), d.LocalSender
	if d.NoHeader {
		// Lines that look like fields are stored as text, so a signature among them must not count.
		for _, scan := range t.scans {
			scan.Write([]byte("\r\n"))
		}
		return scanReader{t}
	}
	t.spamFlag = findSpamFlag(d.GatewayHeader)
	t.stripper = newStripper(scanReader{t}, t.verdict.AuthservID, t.s.cfg.Hostname)
	return t.stripper
}

// A scanReader passes what is read from the message to the Scans.
type scanReader struct{ t *Transaction }

func (r scanReader) Read(p []byte) (int, error) {
	t := r.t
	if t.err != nil {
		return 0, t.err
	}
	n, err := t.source.Read(p)
	if n > 0 {
		for _, scan := range t.scans {
			scan.Write(p[:n])
		}
	}
	return n, err
}

// Finish waits for the checks, once the whole message has been read. After an error the message
// must not be stored.
func (t *Transaction) Finish(ctx context.Context) (*Verdict, error) {
	cfg, started := &t.s.cfg, time.Now()
	limited, cancel := context.WithTimeout(ctx, cfg.Timeout)
	defer cancel()
	for _, scan := range t.scans {
		switch err := scan.Finish(limited, &t.verdict); {
		case errors.As(err, new(*virus.Error)):
			return nil, err
		case err != nil:
			return nil, covey.Errorf(covey.Unavailable, "check message: %w", err)
		}
	}
	if err := cmp.Or(t.err, ctx.Err()); err != nil { // the checks did not have their chance
		return nil, err
	}
	cfg.Metrics.Seconds.Observe(time.Since(started).Seconds())
	if t.stripper != nil && t.stripper.removed > 0 {
		cfg.Metrics.Removed.Add(float64(t.stripper.removed))
	}
	if t.spamFlag != "" && !t.verdict.Content.Spam {
		t.verdict.Content = Content{Source: ReasonGateway, Spam: true, Detail: t.spamFlag}
	}
	cfg.Metrics.count(&t.verdict)
	if d := t.verdict.DMARC; cfg.RejectDMARC && d.Result == Fail && d.Policy == PolicyReject && !t.mayBeExempt() {
		return nil, ErrRejected
	}
	return &t.verdict, nil
}

// mayBeExempt reports whether the message comes from an exempt forwarder or a gateway, or is a delivery report,
// which only the recipient's shard can judge and which its sender cannot report as lost. Anyone can
// give a forgery the form of a report, so it must not claim to be from a person.
func (t *Transaction) mayBeExempt() bool {
	if e := &t.envelope; e.From.IsZero() && e.Summary != nil && e.Summary.IsDeliveryReport() {
		if name := strings.ToLower(e.Summary.Author().Local); name == "mailer-daemon" || name == "postmaster" {
			return true
		}
	}
	return t.verdict.Forwarder != "" || t.envelope.Relayed
}

// Parsed passes the stored message's Summary to the checks. It is called before Finish, and does
// nothing on a nil Transaction.
func (t *Transaction) Parsed(s *message.Summary) {
	if t != nil {
		t.envelope.Summary = s
	}
}

// Close ends the transaction and its lookups. It does nothing on a nil Transaction.
func (t *Transaction) Close() {
	if t == nil {
		return
	}
	t.cancel()
	if t.stripper != nil {
		t.stripper.release()
		t.stripper = nil
	}
}
