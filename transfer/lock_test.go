package transfer_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
	"github.com/covey-mail/covey/transfer/transfertest"
)

// An older leader checks no token, so the client must not send the write at all.
func TestHolderThatWasCutOffSendsNoWrite(t *testing.T) {
	shards := mailboxtest.New(t, 1)
	synctest.Test(t, func(t *testing.T) {
		server := transfertest.Server(shards)
		var cutOff, wrote atomic.Bool
		first := transfer.NewClient(func(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
			if cutOff.Load() {
				return nil, covey.Internal
			}
			if transfer.Writes(request) {
				wrote.Store(true)
			}
			return server.Serve(ctx, shard, request)
		})
		err := first.Exclusive(t.Context(), alice, func(ctx context.Context) error {
			cutOff.Store(true)
			if err := transfer.NewClient(server.Serve).Exclusive(t.Context(), alice, func(context.Context) error { return nil }); err != nil {
				t.Errorf("take over: %v", err)
			}
			wrote.Store(false)
			cutOff.Store(false)
			_, err := first.Apply(ctx, alice.Shard, storage.CreateMailbox{Account: alice.ID, Name: "A"})
			return err
		})
		if !errors.Is(err, covey.InUse) || wrote.Load() {
			t.Errorf("error %v, wrote %v; want InUse and no write", err, wrote.Load())
		}
	})
}

func TestLockDoesNotChangeDuringACheckedWrite(t *testing.T) {
	shards := mailboxtest.New(t, 1)
	synctest.Test(t, func(t *testing.T) {
		var writing atomic.Bool
		slow := func(ctx context.Context, id covey.ShardID, cmds []storage.Command) ([]*storage.Result, error) {
			if writing.Swap(true) {
				t.Error("the lock changes between a write's check and its commands")
			}
			defer writing.Store(false)
			if _, ok := cmds[0].(storage.CreateMailbox); ok {
				<-time.After(3 * time.Second) // a renewal is due meanwhile
			}
			r, err := shards.Propose(ctx, id, cmds[0])
			return []*storage.Result{r}, err
		}
		c := transfer.NewClient(transfer.NewServer(transfer.ServerConfig{Shards: shards, Mailboxes: shards.Service, ProposeAll: slow}).Serve)
		err := c.Exclusive(t.Context(), alice, func(ctx context.Context) error {
			_, err := c.Apply(ctx, alice.Shard, storage.CreateMailbox{Account: alice.ID, Name: "A"})
			return err
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// Earlier releases record a larger request in the audit log as a change to mail.
func TestFenceLeavesABackupsHoldSmall(t *testing.T) {
	const limit = 256
	c := transfer.NewClient(func(_ context.Context, _ covey.ShardID, request []byte) ([]byte, error) {
		if size := len(request) - 1; size > limit {
			t.Errorf("the request has %d bytes, want at most %d", size, limit)
		}
		return nil, covey.Denied
	})
	_, _ = c.Apply(t.Context(), 1, storage.MoveStep{Op: storage.MoveHold, Time: time.Now()})
}
