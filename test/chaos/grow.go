package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// rebalanceTimeout is how long it may take to even out the shards.
const rebalanceTimeout = 10 * time.Minute

// moveAccounts returns a fault that keeps moving accounts while another fault is injected and repaired.
func moveAccounts(during func(*cluster) error) func(*cluster) error {
	const movers = 2
	return func(c *cluster) error {
		c.load.moving.Store(true)
		ctx, stop := context.WithCancel(context.Background())
		var running sync.WaitGroup
		for i := range movers {
			// Both may pick the same account, which must then end up in one of the two shards.
			r := rand.New(rand.NewPCG(c.r.Uint64(), uint64(i)))
			running.Go(func() {
				for ctx.Err() == nil {
					c.moveOne(r)
				}
			})
		}
		c.sleep(0.3)
		err := during(c)
		c.sleep(0.3)
		stop()
		running.Wait()
		return errors.Join(err, c.findUsers())
	}
}

// moveOne moves a random account to a random shard. It repeats the command on other nodes until it
// succeeds, as an operator would.
func (c *cluster) moveOne(r *rand.Rand) {
	users := slices.Concat(c.load.users, meetingUsers())
	user, shard := users[r.IntN(len(users))], 1+r.IntN(c.shards+c.addedShards)
	err := c.await(context.Background(), memberTimeout, fmt.Sprintf("the move of %s to shard %d", user, shard), func() error {
		ctx, cancel := context.WithTimeout(context.Background(), recoverTimeout)
		defer cancel()
		_, err := c.load.host(r, nil).covey(ctx, "", "user", "move", address(user), "--shard", strconv.Itoa(shard))
		return err
	})
	if err != nil {
		c.ledger.report(unrecovered, "%v", err)
	}
}

func noFault(c *cluster) error {
	c.sleep(1)
	return nil
}

// anyFailure kills, isolates, freezes or cuts the power to one node, or cuts it to all.
func anyFailure(c *cluster) error {
	failures := []func(*cluster) error{
		func(c *cluster) error { return c.crash(c.random()) },
		func(c *cluster) error { return c.powerCut(c.random()) },
		func(c *cluster) error { return c.powerCut(c.hosts...) },
		isolateLeader, freezeLeader,
	}
	return failures[c.r.IntN(len(failures))](c)
}

// growAndRebalance adds shards during one failure, and rebalances during another.
func growAndRebalance(c *cluster) error {
	if c.addedShards < 2*c.shards { // keeps a long run from growing without end
		if err := c.grow(c.shards+c.addedShards+1+c.r.IntN(3), anyFailure); err != nil {
			return err
		}
	}
	return c.rebalance(anyFailure)
}

// grow raises the number of shards, and injects a fault while the new ones are created.
func (c *cluster) grow(shards int, during func(*cluster) error) error {
	r := rand.New(rand.NewPCG(c.r.Uint64(), 0))
	var running sync.WaitGroup
	running.Go(func() {
		err := c.await(context.Background(), memberTimeout, fmt.Sprintf("%d shards", shards), func() error {
			s, err := callWithin(recoverTimeout, c.load.host(r, nil), ops.ClusterSet, admin.Settings{Shards: &shards})
			if err == nil && (s.Shards == nil || *s.Shards != shards) {
				err = fmt.Errorf("%d shards are pending", s.PendingShards)
			}
			return err
		})
		if err != nil {
			c.ledger.report(unrecovered, "%v", err)
		}
	})
	<-time.After(time.Duration(c.r.IntN(1500)) * time.Millisecond)
	err := during(c)
	running.Wait()
	c.addedShards = shards - c.shards
	return err
}

// rebalance evens out the shards, and injects a fault while accounts are moving.
func (c *cluster) rebalance(during func(*cluster) error) error {
	c.load.moving.Store(true)
	var r admin.Rebalance
	err := c.await(context.Background(), recoverTimeout, "the rebalance to start", func() (err error) {
		r, err = call(c.random(), ops.RebalanceStart, admin.RebalanceRequest{})
		return err
	})
	if err != nil {
		c.ledger.report(unrecovered, "%v", err)
		return nil
	}
	started := r.Started
	<-time.After(time.Duration(c.r.IntN(2000)) * time.Millisecond)
	if err := during(c); err != nil {
		return err
	}
	err = c.await(context.Background(), rebalanceTimeout, "the rebalance to finish", func() (err error) {
		if r, err = call(c.random(), ops.RebalanceStatus, admin.Empty{}); err == nil && (r.State != admin.RebalanceDone && r.State != admin.RebalanceFailed || !r.Started.Equal(started)) {
			err = fmt.Errorf("its status is %+v", r)
		}
		return err
	})
	if err == nil && r.Failed > 0 {
		err = fmt.Errorf("the rebalance skipped %d accounts: %s", r.Failed, r.Error)
	}
	if err != nil {
		c.ledger.report(unrecovered, "%v", err)
	}
	return c.findUsers()
}

// findUsers records which shard each user is in.
func (c *cluster) findUsers() error {
	var list []admin.User
	err := c.await(context.Background(), recoverTimeout, "the list of users", func() (err error) {
		for i, h := range c.hosts { // a node that has just started may not know of the last moves
			previous := list
			if list, err = call(h, ops.UserList, admin.Page{}); err != nil {
				return err
			}
			if i > 0 && !slices.EqualFunc(list, previous, func(a, b admin.User) bool { return a.Shard == b.Shard }) {
				return fmt.Errorf("%s and %s disagree about the users' shards", c.hosts[i-1].name, h.name)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	l := c.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	l.shards = make(map[string]int)
	for _, u := range list {
		name, _, _ := strings.Cut(u.Address, "@")
		if slices.Contains(c.load.users, name) { // a shard that has only others gets no mail to acknowledge
			l.shards[name] = int(u.Shard)
		}
	}
	for i, p := range l.replies { // so that a shard's gap is that of its present users
		l.replies[i].shard = l.shards[p.user]
	}
	return nil
}

// hasUsers reports whether any user is in a shard.
func (l *ledger) hasUsers(shard int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(slices.Collect(maps.Values(l.shards)), shard)
}
