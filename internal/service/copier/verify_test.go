package copier

import (
	"context"
	"errors"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

type damagedShards struct {
	mailbox.Shards
	id           covey.ShardID
	onlyPrefixes bool
}

func (s damagedShards) Read(ctx context.Context, id covey.ShardID) (storage.Reader, error) {
	r, err := s.Shards.Read(ctx, id)
	if id == s.id {
		r = damagedReader{r, s.onlyPrefixes}
	}
	return r, err
}

type damagedReader struct {
	storage.Reader
	onlyPrefixes bool
}

func (r damagedReader) Messages(ctx context.Context, q storage.Query, fn func(*storage.Message) error) error {
	if r.onlyPrefixes && q.OmitPrefix {
		return r.Reader.Messages(ctx, q, fn)
	}
	return covey.Errorf(covey.Corrupt, "bad page")
}

func TestVerifierFailsOnDamagedShard(t *testing.T) {
	for name, shards := range map[string]damagedShards{
		"gap in source":   {id: ann.Shard},
		"gap in copy":     {id: bob.Shard},
		"salvaged source": {id: ann.Shard, onlyPrefixes: true},
		"salvaged copy":   {id: bob.Shard, onlyPrefixes: true},
	} {
		run(t, name, func(f *fixture) {
			f.add(ann, "A:x")
			f.add(bob, "A:x")
			shards.Shards = f.shards
			server := transfer.NewServer(transfer.ServerConfig{Shards: shards, Mailboxes: f.shards.Service})
			v := Verifier{Mail: transfer.NewClient(server.Serve), From: ann, To: bob}
			must(v.Mark(f.t.Context()))
			if n, err := v.Missing(f.t.Context()); !errors.Is(err, covey.Corrupt) {
				f.t.Errorf("got %d, %v", n, err)
			}
		})
	}
}
