package mailbox

import (
	"bytes"
	"context"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

// Heading returns the message's encoded sorting and threading data (message.Heading), or nil if
// some node in the cluster does not support that data yet. Call it after ReadFrom.
func (u *Upload) Heading() []byte {
	if !u.s.cfg.Headings() {
		return nil
	}
	return u.summary.Heading.Encode()
}

// headingOf is like Upload.Heading for a stored message, given its first bytes.
func (s *Service) headingOf(start []byte) ([]byte, error) {
	if !s.cfg.Headings() {
		return nil, nil
	}
	sum, err := message.Parse(bytes.NewReader(start))
	if err != nil {
		return nil, err
	}
	return sum.Heading.Encode(), nil
}

// Described reports whether every message in the account's shard has threading data and a
// conversation ID, so that OBJECTID can be advertised. Once true it stays true, except briefly on a
// node that has not yet seen the upgrade complete. It reads only the local replica.
func (a *Account) Described(ctx context.Context) (bool, error) {
	if err := ctx.Err(); err != nil || !a.s.cfg.Headings() {
		return false, err
	}
	r, err := a.s.cfg.Shards.Local(a.shard)
	if err != nil {
		return false, err
	}
	return r.Described()
}

// Conversation returns the messages of a conversation from all of the account's mailboxes, in
// arrival order. The result is empty if the conversation does not exist.
func (a *Account) Conversation(ctx context.Context, id uint64) ([]storage.Located, error) {
	r, err := a.s.cfg.Shards.Read(ctx, a.shard)
	if err != nil {
		return nil, err
	}
	return r.Conversation(a.id, id)
}

// Filed returns the location of the newest message with the given Message-ID, ignoring drafts and
// the Trash. It returns the zero value if there is no such message.
func (a *Account) Filed(ctx context.Context, messageID string) (storage.Located, error) {
	r, err := a.s.cfg.Shards.Read(ctx, a.shard)
	if err != nil {
		return storage.Located{}, err
	}
	return r.Filed(a.id, message.IDKey(messageID))
}
