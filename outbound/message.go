package outbound

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/submitter"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/outbound/client"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/outbound/sign"
	"github.com/covey-mail/covey/storage"
)

// A signedMessage is a message that is encoded, signed and ready to transmit.
type signedMessage struct {
	mail     *sign.Mail
	header   []byte // prepended: the trace field of a forward, and the DKIM signature
	size     int64
	from     covey.Address // the envelope sender
	fallback covey.Address // used as the sender if a server rejects <>; zero: no fallback
}

// keyTimeout is how long after submission a message waits for its domain's first DKIM key.
const keyTimeout = time.Minute

// minKeyWait leaves time to create the key for a message that is older, because it was held or deferred.
const minKeyWait = 5 * time.Second

// Messages smaller than smallMessage reserve no memory. maxWorkers already limits their number, and
// stalled transfers of large messages must not block them.
const smallMessage = 32 << 10

// reserve grows a reservation by the memory needed to sign and transmit a message. It keeps waiting
// until ctx is done, because a lack of memory must not count as a failed attempt.
func reserve(ctx context.Context, held *memory.Reservation, summary *message.Summary) error {
	if summary.Size < smallMessage {
		return nil
	}
	const buffers = 128 << 10 // for encoding, hashing and copying
	for {
		err := held.Grow(ctx, mailbox.ContentMemory(summary.Size)+buffers+min(2*summary.HeaderSize(), 2<<20))
		if !errors.Is(err, memory.ErrExhausted) {
			return err
		}
	}
}

// open reads and signs a message, and adds the memory that this needs to the reservation.
func (s *sender) open(ctx context.Context, j *job, held *memory.Reservation) (*signedMessage, error) {
	m := &j.Message
	if m.Recipients[0].IsJournal() {
		return s.openJournal(ctx, j, held)
	}
	stored, summary, err := s.cfg.Mail(ctx, j.Shard, m)
	if err == nil {
		err = reserve(ctx, held, summary)
	}
	if err != nil {
		return nil, err
	}
	sm := &signedMessage{size: summary.Size, from: wireAddress(m.Sender)}
	if sm.mail, err = sign.Prepare(stored, summary); err != nil {
		return nil, err
	}
	if m.Sender == "" && submitter.RelayDomain(m.Key) == "" {
		if sm.fallback, err = s.autoReplyAuthor(stored, summary); err != nil {
			return nil, err
		}
	}
	return sm, s.sign(ctx, j, sm, summary)
}

// sign adds a DKIM signature to sm, if there is a key for it.
func (s *sender) sign(ctx context.Context, j *job, sm *signedMessage, summary *message.Summary) error {
	key, err := s.cfg.signer(ctx, j, summary)
	if err != nil {
		return err
	}
	return sm.sign(key, j.Message.Time)
}

// sign sets the header to a DKIM signature, unless key is nil.
func (sm *signedMessage) sign(key *sign.Signer, submitted time.Time) (err error) {
	if key == nil {
		return nil
	}
	sm.header, sm.size, err = key.Sign(sm.mail.Open(), submitted)
	sm.size += int64(len(sm.header))
	return err
}

// prepend puts trace fields at the top of a message that has been signed.
func (sm *signedMessage) prepend(fields string) {
	sm.header = append([]byte(fields), sm.header...)
	sm.size += int64(len(fields))
}

// autoReplyAuthor returns the local author of a vacation reply, and the zero Address for other
// mail. If a server rejects <>, RFC 3834 section 3.3 allows the author as the envelope sender;
// delivery reports must keep <>. No mail loop can result: the queue still records the sender as <>
// and never bounces the message, and a remote bounce comes from <> and gets no vacation reply.
func (s *sender) autoReplyAuthor(stored io.ReaderAt, summary *message.Summary) (covey.Address, error) {
	authors, unambiguous := summary.From()
	if !unambiguous || len(authors) != 1 || !s.cfg.Local(authors[0].Domain) {
		return covey.Address{}, nil
	}
	src := message.Source{Open: func() (io.ReaderAt, error) { return stored, nil }}
	has := func(field, text string) (bool, error) {
		needle, err := message.NewNeedle(text)
		if err != nil {
			return false, err
		}
		return summary.MatchHeader(src, field, needle)
	}
	if auto, err := has("Auto-Submitted", "auto-replied"); err != nil || !auto {
		return covey.Address{}, err
	}
	if report, err := has("Content-Type", "multipart/report"); err != nil || report {
		return covey.Address{}, err
	}
	return wireAddress(authors[0].String()), nil
}

// signer returns the key that signs a message, or nil if there is none. A message that was accepted
// before its domain had a key is signed with the key that the domain has now or is about to get.
func (c *Config) signer(ctx context.Context, j *job, summary *message.Summary) (*sign.Signer, error) {
	if domain := submitter.RelayDomain(j.Message.Key); domain != "" { // From may be in another customer's domain
		return c.awaitSigner(ctx, j, []covey.Address{{Domain: domain}})
	}
	if _, domain, _ := strings.Cut(j.Message.Key, "@"); c.mayUseKey(domain, &j.Message) {
		if key, err := c.openKey(j.Message.Key); err != nil || key != nil {
			return key, err
		}
	}
	authors, _ := summary.From()
	return c.awaitSigner(ctx, j, append(authors, parseStoredAddress(j.Message.Sender)))
}

// maySign reports whether a domain's keys may sign a message; see submitter.MaySign.
func (c *Config) maySign(domain string, m *storage.OutgoingMessage) bool {
	return c.DomainCreated == nil || submitter.MaySign(c.DomainCreated(domain), m.Time)
}

// openKey returns the key with the given name, or nil if there is none.
func (c *Config) openKey(name string) (*sign.Signer, error) {
	if name == "" || c.Signer == nil {
		return nil, nil
	}
	key, err := c.Signer(name)
	if err != nil {
		return nil, fmt.Errorf("key %s: %w", name, err)
	}
	return key, nil
}

// awaitSigner returns the key of the first address whose domain may sign the message, and has a key or is
// about to get one. It returns nil if there is none.
func (c *Config) awaitSigner(ctx context.Context, j *job, candidates []covey.Address) (*sign.Signer, error) {
	if c.AwaitKey == nil {
		return nil, nil
	}
	m := &j.Message
	age := max(j.leaderTime(c.Now()).Sub(m.Time), 0)
	wait, cancel := context.WithTimeout(ctx, max(keyTimeout-age, minKeyWait))
	defer cancel()
	for _, a := range candidates {
		if !c.mayUseKey(a.Domain, m) {
			c.Logger.Warn("the domain was added after the message was queued, so its DKIM key is not used", "delivery", m.ID.String(), "domain", a.Domain)
			continue
		}
		name, err := c.AwaitKey(wait, a.Domain)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err != nil:
			c.Logger.Warn("the domain has no DKIM key: the message is sent unsigned", "delivery", m.ID.String(), "domain", a.Domain)
			return nil, nil
		case name != "":
			return c.openKey(name)
		}
	}
	return nil, nil
}

// unreadable returns the failure for a message that cannot be opened. The message is deferred
// rather than bounced, because another replica may have an intact copy.
func (s *sender) unreadable(j job, err error) failure {
	if s.stopping.Err() != nil {
		return nodeStopping
	}
	if !errors.Is(err, covey.Unavailable) {
		s.cfg.Logger.Error("cannot read outbound message", "delivery", j.Message.ID.String(), "shard", uint32(j.Shard), "err", err)
	}
	return failure{text: unreadableReply}
}

// message returns the SMTP transaction for the given recipients. beforeDot is called at the end of
// the data; if it returns an error, the final dot is not sent.
func (sm *signedMessage) message(m *storage.OutgoingMessage, to []storage.OutgoingRecipient, beforeDot func() error) client.Message {
	c := client.Message{
		From: sm.from, Data: io.MultiReader(bytes.NewReader(sm.header), sm.mail.Open(), eofCheck(beforeDot)), Size: sm.size,
		EightBit:   sm.mail.EightBitBody || sm.mail.EightBitHeader,
		EnvelopeID: m.EnvelopeID, Return: client.Return(m.Return),
	}
	for _, r := range to {
		c.To = append(c.To, client.Recipient{Address: wireAddress(r.Address), Notify: client.Notify(r.Notify), Original: r.Original})
	}
	return c
}

// An eofCheck is an empty Reader that calls the function and returns its error, or else io.EOF.
type eofCheck func() error

func (e eofCheck) Read([]byte) (int, error) {
	if err := e(); err != nil {
		return 0, err
	}
	return 0, io.EOF
}

// parseStoredAddress parses an address that was valid when it was queued.
func parseStoredAddress(s string) covey.Address {
	a, err := covey.ParseSender(s)
	if err == nil {
		return a
	}
	i := max(strings.LastIndexByte(s, '@'), 0)
	return covey.Address{Local: s[:i], Domain: strings.TrimPrefix(s[i:], "@")} // let the remote server say what is wrong with it
}

// wireAddress returns an address as it is sent to remote servers. Its domain is converted to ASCII,
// so only the local part can require SMTPUTF8, which many servers lack.
func wireAddress(s string) covey.Address {
	a := parseStoredAddress(s)
	if name, err := mx.ASCII(a.Domain); err == nil {
		a.Domain = name
	}
	return a
}
