package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/covey-mail/covey/test/process"
)

// compressAfter lets the nodes compress segments within a round. Older versions reject the setting.
const compressAfter = "COVEY_LIMITS_COMPRESS_AFTER=1s"

// minCompressingRun is the length from which a run must have seen a compressed segment. A shorter
// run may consist of one fault that keeps the nodes from compressing.
const minCompressingRun = 2 * time.Minute

// compactDuring returns a fault that keeps running covey compact, with and without --erase, while
// another fault is injected and repaired. The command may fail then, but must succeed afterwards.
func compactDuring(during func(*cluster) error) func(*cluster) error {
	return func(c *cluster) error {
		ctx, stop := context.WithCancel(context.Background())
		r := rand.New(rand.NewPCG(c.r.Uint64(), 0))
		var running sync.WaitGroup
		running.Go(func() {
			for sleepContext(ctx, 50*time.Millisecond) {
				h, args := c.load.host(r, nil), [][]string{{"compact"}, {"compact", "--erase"}}[r.IntN(2)]
				out, _ := h.covey(ctx, "", args...)
				h.logf("covey %v: %q", args, out)
			}
		})
		c.sleep(0.3)
		err := during(c)
		stop()
		running.Wait()
		if err == nil {
			c.compact()
		}
		return err
	}
}

// compact runs covey compact and covey compact --erase. It repeats each until it succeeds, as an
// operator would.
func (c *cluster) compact() {
	// An erasure asks the operator to delete the data that a rejoin has set aside.
	for _, h := range c.hosts {
		old, _ := filepath.Glob(filepath.Join(h.data, "before-rejoin-*")) // the pattern is valid
		for _, dir := range old {
			if err := os.RemoveAll(dir); err != nil {
				h.logf("%v", err) // the erasure then fails
			}
		}
	}
	for _, args := range [][]string{{"compact"}, {"compact", "--erase"}} {
		err := c.await(context.Background(), memberTimeout, fmt.Sprintf("covey %v", args), func() error {
			_, err := c.random().operate(args...)
			return err
		})
		if err != nil {
			c.ledger.report(unrecovered, "%v", err)
		}
	}
}

func fullDisk(c *cluster) error { return c.fillDisks(c.random()) }

// anyPairFailure kills or cuts the power to either node of a pair.
func anyPairFailure(c *cluster) error {
	failures := []func(*cluster) error{killMain, cutMain, killStandby, cutStandby}
	return failures[c.r.IntN(len(failures))](c)
}

// compressedSegments returns the number of compressed segments on all hosts together.
func (c *cluster) compressedSegments() (n int) {
	for _, h := range c.hosts {
		_, compressed := process.Segments(h.data)
		n += compressed
	}
	return n
}

// startCompressing turns compression on in an upgraded cluster, and compacts what the old version
// has written.
func startCompressing(c *cluster) error {
	if n := c.compressedSegments(); n > 0 && !c.compressedBefore {
		c.ledger.report(falseReply, "%d segments were compressed before compression was turned on", n)
	}
	c.recovers("compression to be turned on", func() error {
		_, err := c.random().operate("cluster", "set", "--compression", "on")
		return err
	})
	c.compact()
	return nil
}

// checkCompressed returns an error if the run should have tested compression but has not.
func (c *cluster) checkCompressed() error {
	s := &c.ledger.totals
	if s.Compressed == 0 && (c.upgradeFrom != "" || s.Seconds >= minCompressingRun.Seconds()) {
		return fmt.Errorf("no segment was compressed in %d rounds", s.Rounds)
	}
	return nil
}
