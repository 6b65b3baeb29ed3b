package upkeep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/contents"
	"github.com/covey-mail/covey/replica"
)

const (
	// maxSmall is the size up to which clients can wait for a rewrite, which takes a fraction of a second.
	maxSmall = 32 << 20
	// maxTiny is the size up to which a leader converts its own database, as that of a new shard. It takes
	// no longer than a transfer of leadership, and ends no sessions.
	maxTiny = 1 << 20

	leaderPollInterval = 100 * time.Millisecond
)

var errLeading = errors.New("waiting for another node to lead")

// A conversion is one attempt to add checksums to a database.
type conversion struct {
	*Service
	id     covey.ShardID
	manual bool // the operator accepts a pause

	size       int64
	generation contents.Generation
	status     replica.Status
	successors []covey.NodeID // the other voters that have checksums
	checked    bool           // the attempt has reached its checks
}

func (v *conversion) run(ctx context.Context) error {
	if done, err := v.cfg.Databases.Checksummed(v.id); done || err != nil {
		return err
	}
	v.generation = v.cfg.Databases.Generation(v.id)
	defer v.Converter.claim.Store(nil)
	defer v.Converter.unready.Store(false)
	for _, step := range []func(context.Context) error{
		v.admit, v.claim, v.checkDatabase, v.checkContents, v.storeLevel, v.drain,
		v.admit, v.claim, // again, because the checks can take long
		v.handOver, v.rewrite,
	} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	v.cfg.Logger.Info("added checksums to a database", "shard", uint32(v.id), "size", bytesize.Format(v.size))
	return nil
}

// admit checks the conditions on this node.
func (v *conversion) admit(context.Context) (err error) {
	if v.status, err = v.group(v.id); err != nil {
		return err
	}
	if v.size, err = v.cfg.Databases.Size(v.id); err != nil {
		return err
	}
	switch {
	case v.cfg.Findings.Damaged(v.id):
		return errors.New("the database is damaged")
	case v.status.Joint || v.status.Leader == 0:
		return errors.New("waiting for an election or a change of replicas")
	case !v.cfg.Fits(v.size):
		return covey.Errorf(covey.DiskFull, "not enough disk space for a copy of the database (%s)", bytesize.Format(v.size))
	case v.size > maxTiny && v.cfg.Databases.HasOldLayout(v.id): // afterwards, the rewrite also frees the old tables
		return errors.New("waiting for the conversion to the new layout")
	case v.size > maxSmall && v.soleVoter() && !v.manual:
		return fmt.Errorf("rewriting it (%s) pauses its users, so run `covey compact` at a quiet time", bytesize.Format(v.size))
	}
	return nil
}

func (v *conversion) soleVoter() bool { return len(v.others(v.status.Voters)) == 0 }

// mustHandOver reports whether this node leads the shard, and may not do so during the rewrite.
func (v *conversion) mustHandOver() bool {
	if v.soleVoter() || v.size <= maxTiny {
		return false
	}
	g, err := v.group(v.id)
	return err == nil && g.Leader == v.cfg.Self
}

// claim makes sure that the other replicas are healthy, and that none converts until this one is done.
func (v *conversion) claim(ctx context.Context) error {
	v.Converter.claim.Store(&v.id)
	v.successors = nil
	witnesses := v.witnesses(v.status)
	for _, node := range v.others(v.status.Voters, v.status.Learners) {
		r, err := v.send(ctx, node, actionClaim, v.id)
		switch {
		case err != nil && slices.Contains(witnesses, node):
			return fmt.Errorf("waiting for the other replicas: %w", err)
		case r.Claimed:
			return fmt.Errorf("waiting for node %s to add them", node)
		case r.Checksummed && slices.Contains(v.status.Voters, node):
			v.successors = append(v.successors, node)
		}
	}
	if v.mustHandOver() && len(v.successors) == 0 { // the successor would have to hand over too
		return errors.New("waiting for another replica to add them first")
	}
	return nil
}

// checkDatabase and checkContents keep old damage from getting a valid checksum.
func (v *conversion) checkDatabase(ctx context.Context) error {
	v.checked = true
	check := v.CheckThrottled
	if v.manual {
		check = v.Check
	}
	found, err := check(ctx, v.id)
	if len(found) > 0 {
		return fmt.Errorf("the database fails its check: %w", found[0])
	}
	return err
}

func (v *conversion) checkContents(ctx context.Context) error {
	witnesses := v.witnesses(v.status)
	if len(witnesses) == 0 {
		return nil
	}
	c, err := v.compareWith(ctx, v.status, witnesses)
	if err != nil {
		return err
	}
	if c.Differ { // even the majority may have a copy of the damage
		return errors.New("the replicas differ; see `covey check --cluster --contents`")
	}
	if own := resultOf(c, v.cfg.Self); own.State != admin.ContentsOK {
		return fmt.Errorf("the replicas were not compared: %s", own.Error)
	}
	return nil
}

// storeLevel makes the cluster level durable. After a power failure, only that keeps an older version
// from writing to the database.
func (v *conversion) storeLevel(ctx context.Context) error {
	return v.cfg.Host.Checkpoint(ctx, covey.DirectoryShard)
}

// drain sends clients to other nodes before a large directory is locked.
func (v *conversion) drain(ctx context.Context) error {
	if v.id == covey.DirectoryShard && v.size > maxSmall {
		v.Converter.unready.Store(true)
		ctxtime.Sleep(ctx, v.cfg.Drain)
	}
	return ctx.Err()
}

func (v *conversion) handOver(ctx context.Context) error {
	if !v.mustHandOver() {
		return nil
	}
	if len(v.successors) == 0 {
		return errLeading
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if err := v.cfg.Host.TransferLeader(ctx, v.id, v.successors[rand.N(len(v.successors))]); err != nil {
		return err
	}
	for range ctxtime.Every(ctx, leaderPollInterval) {
		if !v.mustHandOver() {
			return nil
		}
	}
	return errLeading
}

// rewrite gives up if this node is elected after all, as when the leader fails.
func (v *conversion) rewrite(ctx context.Context) error {
	if v.cfg.Databases.Generation(v.id) != v.generation {
		return errReplaced
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watching.Go(func() {
		for range ctxtime.Every(ctx, leaderPollInterval) {
			if v.mustHandOver() {
				cancel(errLeading)
			}
		}
	})
	if err := v.cfg.Databases.AddChecksums(ctx, v.id); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}
