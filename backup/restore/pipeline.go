package restore

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A batch is sent when it reaches one of these limits.
const (
	batchBytes    = 1 << 20
	batchCommands = 1024
)

// A pipeline sends commands for any accounts and shards in large batches, one batch while the next
// is being filled. Each shard applies its commands in the order in which they were added. A command
// whose outcome is unknown is not repeated: it ends the restore. A pipeline is not safe for
// concurrent use.
type pipeline struct {
	mail *transfer.Client

	filling     map[covey.ShardID][]step
	size, count int // of filling

	sent    []*request
	sending sync.WaitGroup
	err     error
}

// A step is a command in a pipeline.
type step struct {
	cmd  storage.Command
	size int64                 // bytes of data that the command carries or refers to
	done func(*storage.Result) // called during a later add or flush, on the caller's goroutine
}

// A request is the part of a batch for one shard.
type request struct {
	steps   []step
	results []*storage.Result
	err     error
}

func newPipeline(mail *transfer.Client) *pipeline {
	return &pipeline{mail: mail, filling: map[covey.ShardID][]step{}}
}

func (p *pipeline) add(ctx context.Context, shard covey.ShardID, s step) error {
	p.filling[shard] = append(p.filling[shard], s)
	p.size, p.count = p.size+int(s.size), p.count+1
	if p.size >= batchBytes || p.count >= pagesize.Of(batchCommands) {
		p.send(ctx)
	}
	return p.err
}

// flush returns once every command has been applied or rejected.
func (p *pipeline) flush(ctx context.Context) error {
	p.send(ctx)
	p.await()
	return p.err
}

func (p *pipeline) send(ctx context.Context) {
	if p.await(); p.err != nil {
		return
	}
	for shard, steps := range p.filling {
		r := &request{steps: steps}
		p.sent = append(p.sent, r)
		p.sending.Go(func() {
			cmds := make([]storage.Command, len(steps))
			for i := range steps {
				cmds[i], steps[i].cmd = steps[i].cmd, nil
			}
			if r.results, r.err = p.mail.Apply(ctx, shard, cmds...); r.err != nil {
				r.err = storeError(shard, r.err)
			}
		})
	}
	clear(p.filling)
	p.size, p.count = 0, 0
}

// await waits for the batch in flight, if any, and reports its results.
func (p *pipeline) await() {
	p.sending.Wait()
	for _, r := range p.sent {
		p.err = cmp.Or(p.err, r.err)
		for i, result := range r.results {
			r.steps[i].done(result)
		}
	}
	p.sent = nil
}

// storeError describes a failure of the cluster. It drops the kind covey.Corrupt, which would be
// mistaken for damage in the backup and skipped.
func storeError(shard covey.ShardID, err error) error {
	if isDamage(err) {
		return fmt.Errorf("write to shard %d: %v", shard, err)
	}
	return fmt.Errorf("write to shard %d: %w", shard, err)
}
