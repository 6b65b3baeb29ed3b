package outbound

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/outbound/client"
	"github.com/covey-mail/covey/outbound/sign"
	"github.com/covey-mail/covey/storage"
)

// A letter is a message as it leaves.
type letter struct {
	mail      *sign.Mail
	signature []byte
	size      int64

	from     covey.Address // the envelope sender
	fallback covey.Address // replaces <> at a server that rejects it; zero: nothing may
}

// keyTimeout is the age up to which a message waits for its domain's first DKIM key.
const keyTimeout = time.Minute

// smallMessage is the size below which a message reserves no memory: mostWorkers bounds those,
// and stalled transfers of large messages must not hold them up.
const smallMessage = 32 << 10

// reserve grows held by what signing and transmitting a message allocates. It waits for as long
// as ctx lasts, because a lack of memory must not count as a delivery attempt.
func reserve(ctx context.Context, held *memory.Reservation, sum *message.Summary) error {
	if sum.Size < smallMessage {
		return nil
	}
	const buffers = 128 << 10 // for encoding, hashing and copying
	for {
		err := held.Grow(ctx, mailbox.ContentMemory(sum.Size)+buffers+min(2*sum.HeaderSize(), 2<<20))
		if !errors.Is(err, memory.ErrExhausted) {
			return err
		}
	}
}

// open reads a message and signs it, with memory that it adds to held.
func (s *sender) open(ctx context.Context, j *job, held *memory.Reservation) (*letter, error) {
	m := &j.Message
	stored, sum, err := s.cfg.Mail(ctx, j.Shard, m)
	if err == nil {
		err = reserve(ctx, held, sum)
	}
	if err != nil {
		return nil, err
	}
	l := &letter{size: sum.Size, from: wire(m.Sender)}
	if l.mail, err = sign.Prepare(stored, sum); err != nil {
		return nil, err
	}
	if m.Sender == "" {
		if l.fallback, err = s.autoReplyAuthor(stored, sum); err != nil {
			return nil, err
		}
	}
	key, err := s.signer(ctx, j, sum)
	if err != nil || key == nil {
		return l, err
	}
	l.signature, l.size, err = key.Sign(l.mail.Open(), m.Time)
	l.size += int64(len(l.signature))
	return l, err
}

// autoReplyAuthor returns the local author of a vacation reply, and the zero Address for other
// mail. RFC 3834 section 3.3 allows it as the envelope sender; reports must keep <>. This cannot
// loop: the queue still knows the message as from <> and never bounces it, and a remote bounce
// comes from <> and gets no vacation reply.
func (s *sender) autoReplyAuthor(stored io.ReaderAt, sum *message.Summary) (covey.Address, error) {
	authors, clear := sum.From()
	if !clear || len(authors) != 1 || !s.cfg.Local(authors[0].Domain) {
		return covey.Address{}, nil
	}
	src := message.Source{Open: func() (io.ReaderAt, error) { return stored, nil }}
	has := func(field, text string) (bool, error) {
		needle, err := message.NewNeedle(text)
		if err != nil {
			return false, err
		}
		return sum.MatchHeader(src, field, needle)
	}
	if auto, err := has("Auto-Submitted", "auto-replied"); err != nil || !auto {
		return covey.Address{}, err
	}
	if report, err := has("Content-Type", "multipart/report"); err != nil || report {
		return covey.Address{}, err
	}
	return wire(authors[0].String()), nil
}

// signer returns the key that signs a message, nil if there is none. A message that was accepted
// before its domain had a key is signed with the key that the domain has now or is about to get.
func (s *sender) signer(ctx context.Context, j *job, sum *message.Summary) (*sign.Signer, error) {
	m := &j.Message
	open := func(name string) (*sign.Signer, error) {
		if name == "" || s.cfg.Signer == nil {
			return nil, nil
		}
		key, err := s.cfg.Signer(name)
		if err != nil {
			return nil, fmt.Errorf("key %s: %w", name, err)
		}
		return key, nil
	}
	if key, err := open(m.Key); err != nil || key != nil || s.cfg.AwaitKey == nil {
		return key, err
	}
	wait, cancel := context.WithTimeout(ctx, min(keyTimeout-j.now(s.cfg.Now()).Sub(m.Time), keyTimeout))
	defer cancel()
	authors, _ := sum.From()
	for _, a := range append(authors, address(m.Sender)) {
		name, err := s.cfg.AwaitKey(wait, a.Domain)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err != nil:
			s.cfg.Logger.Warn("the domain has no DKIM key: the message is sent unsigned", "delivery", m.ID.String(), "domain", a.Domain)
			return nil, nil
		case name != "":
			return open(name)
		}
	}
	return nil, nil
}

// unreadable returns what is done with a message that cannot be opened: it waits, as other
// replicas may have it.
func (s *sender) unreadable(j job, err error) failure {
	if s.stopping.Err() != nil {
		return stops
	}
	if !errors.Is(err, covey.Unavailable) {
		s.cfg.Logger.Error("mail that leaves cannot be read", "delivery", j.Message.ID.String(), "shard", uint32(j.Shard), "err", err)
	}
	return failure{text: "the message cannot be read here now"}
}

// message returns the letter for some of its recipients. If at its end last returns an
// error, the server does not get it.
func (l *letter) message(m *storage.OutgoingMessage, to []storage.OutgoingRecipient, last func() error) client.Message {
	c := client.Message{
		From: l.from, Data: io.MultiReader(bytes.NewReader(l.signature), l.mail.Open(), end(last)), Size: l.size,
		EightBit:   l.mail.EightBitBody || l.mail.EightBitHeader,
		EnvelopeID: m.EnvelopeID, Return: client.Return(m.Return),
	}
	for _, r := range to {
		c.To = append(c.To, client.Recipient{Address: wire(r.Address), Notify: client.Notify(r.Notify), Original: r.Original})
	}
	return c
}

// An end is a Reader of nothing, which may fail.
type end func() error

// Read implements io.Reader.
func (e end) Read([]byte) (int, error) {
	if err := e(); err != nil {
		return 0, err
	}
	return 0, io.EOF
}
