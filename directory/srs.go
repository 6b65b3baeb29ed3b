package directory

import (
	"context"
	"crypto/rand"
	"time"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// srsKeyText is the text that holds the key for SRS addresses. The key is independent of the cluster
// secret, so that bounces are still accepted after a rotation or a restore.
const srsKeyText = "srs-key"

// Limits on stored senders.
const (
	maxStoredSenders = 200_000
	maxSenderToken   = 32 // bytes
	maxSRSKey        = 64 // bytes
)

// CreateSRSKey stores the key for SRS addresses, unless the cluster already has one.
type CreateSRSKey struct{ Key string }

func (CreateSRSKey) format() commandFormat { return commandFormat{version11, typeCreateSRSKey} }

func (CreateSRSKey) changes() dumpChange { return dumpChange{headOnly: true} }

func (c CreateSRSKey) encode(b []byte) []byte { return wire.AppendBytes(b, c.Key) }

func readCreateSRSKey(r *wire.Reader) CreateSRSKey { return CreateSRSKey{Key: readText(r, maxSRSKey)} }

func (c CreateSRSKey) apply(s *State) (any, error) {
	if s.texts[srsKeyText] != "" {
		return nil, nil
	}
	return SetText{Name: srsKeyText, Value: c.Key}.apply(s)
}

// StoreSender records the sender that a token in an SRS address stands for, and deletes the
// senders that have expired by Time. It fails with Limit if there are too many.
type StoreSender struct {
	Token         string
	Sender        covey.Address
	Time, Expires time.Time
}

func (StoreSender) format() commandFormat { return commandFormat{version11, typeStoreSender} }

func (StoreSender) changes() dumpChange { return dumpChange{headOnly: true} }

func (c StoreSender) encode(b []byte) []byte {
	return appendTime(appendTime(appendAddress(wire.AppendBytes(b, c.Token), c.Sender), c.Time), c.Expires)
}

func readStoreSender(r *wire.Reader) StoreSender {
	return StoreSender{Token: readText(r, maxSenderToken), Sender: readAddress(r), Time: readTime(r), Expires: readTime(r)}
}

func (c StoreSender) apply(s *State) (any, error) {
	if err := s.db.exec("DELETE FROM srs_sender WHERE expires < ?+0", c.Time.Unix()); err != nil {
		return nil, err
	}
	stored := 0
	err := s.db.query("SELECT count(*) FROM srs_sender", nil, func(q *sqlite.Stmt) error {
		stored = q.ColumnInt(0)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if stored >= maxStoredSenders {
		return covey.Errorf(covey.Limit, "the limit of %d stored senders has been reached", maxStoredSenders), nil
	}
	return nil, s.db.exec("REPLACE INTO srs_sender VALUES (?, ?, ?, ?)", c.Token, c.Sender.Local, c.Sender.Domain, c.Expires.Unix())
}

// SRSKey returns the key that authenticates SRS addresses, or "" if nothing has been forwarded yet.
func (s *Service) SRSKey() string { return s.Text(srsKeyText) }

// EnsureSRSKey is like SRSKey, but creates the key if there is none.
func (s *Service) EnsureSRSKey(ctx context.Context) (string, error) {
	if key := s.SRSKey(); key != "" {
		return key, nil
	}
	if _, err := s.propose(ctx, CreateSRSKey{Key: rand.Text()}); err != nil {
		return "", err
	}
	return s.SRSKey(), nil
}

// StoreSender remembers the sender behind a token for at least the given time.
func (s *Service) StoreSender(ctx context.Context, token string, sender covey.Address, ttl time.Duration) error {
	if len(token) > maxSenderToken || len(sender.Local) > covey.MaxLocalPart || len(sender.Domain) > covey.MaxDomain {
		return covey.Errorf(covey.Invalid, "the sender or its token is too long")
	}
	if err := feature.Forwarding.Require(s.Level()); err != nil {
		return err
	}
	now := s.now()
	if _, expires, err := s.state.storedSender(token); err != nil || expires.After(now.Add(ttl)) {
		return err
	}
	const slack = 24 * time.Hour // so that a sender is stored at most once per day
	return s.submit(ctx, StoreSender{Token: token, Sender: sender, Time: now, Expires: now.Add(ttl + slack)})
}

// StoredSender returns the sender behind a token, or the zero Address.
func (s *Service) StoredSender(token string) (covey.Address, error) {
	sender, _, err := s.state.storedSender(token)
	return sender, err
}

func (s *State) storedSender(token string) (sender covey.Address, expires time.Time, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return sender, expires, err
	}
	err = s.db.query("SELECT local, domain, expires FROM srs_sender WHERE token = ?||''", []any{token}, func(q *sqlite.Stmt) error {
		sender, expires = covey.Address{Local: q.ColumnText(0), Domain: q.ColumnText(1)}, unixTime(q.ColumnInt64(2))
		return nil
	})
	return sender, expires, err
}
