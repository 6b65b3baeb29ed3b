package backupadmin

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/admin/copytarget"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/undelete"
	"github.com/covey-mail/covey/transfer/transfertest"
)

func TestUndeleteWhileAnAccountIsRemoved(t *testing.T) {
	t.Parallel()
	const ann, bob = "ann@example.org", "bob@example.org"
	for _, tt := range []struct {
		into, removed string
		want          error
	}{
		{"", ann, copytarget.ErrRemoved},
		{"", bob, nil},
		{bob, bob, copytarget.ErrRemoved},
		{bob, ann, nil},
	} {
		dir := directorytest.New(t)
		directorytest.Add(t, dir, ann, "")
		directorytest.Add(t, dir, bob, "")
		shards := transfertest.Server(mailboxtest.New(t, directorytest.Shards))
		remove := sync.OnceFunc(func() {
			if _, err := dir.RetainAccount(t.Context(), directorytest.Address(t, tt.removed)); err != nil {
				t.Error(err)
			}
		})
		transfer := func(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
			remove()
			return shards.Serve(ctx, shard, request)
		}
		s := New(Config{Directory: dir, Undelete: undelete.New(undelete.Config{Directory: dir, Transfer: transfer})})
		_, err := s.Undelete(t.Context(), admin.UndeleteRequest{DeletedRequest: admin.DeletedRequest{Name: ann}, Into: tt.into})
		if !errors.Is(err, tt.want) {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}
