package mailbox

import (
	"context"
	"io"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

// Source is like View.Source for any message of a shard that has a replica on this node, including a
// retained one.
func (s *Service) Source(ctx context.Context, shard covey.ShardID, m *storage.Message) message.Source {
	open := func() (io.ReaderAt, error) { return s.content(ctx, shard, m) }
	return message.Source{Prefix: len(m.Prefix), Open: sync.OnceValues(open)}
}
