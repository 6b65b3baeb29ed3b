package paper

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/covey-mail/covey/bench/paper/module"
)

// Mailbox locations for the latency test: on the node that receives the message, or on another
// node.
const (
	toLocal  = "local"
	toRemote = "remote"
)

// latencySamples is the number of messages in a latency test.
const latencySamples = 100

// Sections holds the mean durations of the consecutive phases of a delivery, in milliseconds. The
// first starts when the sender connects. The slowest and fastest 10% of deliveries are excluded.
// For systems without a local delivery agent, only Whole (the total) is set.
type Sections struct {
	MTA      float64 `json:"mta_ms"`      // until the agent starts
	Setup    float64 `json:"setup_ms"`    // until the agent has located the mailbox
	Store    float64 `json:"store_ms"`    // until the agent has read the whole message
	Transfer float64 `json:"transfer_ms"` // until the message is saved in the mailbox
	Whole    float64 `json:"whole_ms"`
}

// runLatencyTest sends one message at a time to the first node. It lifts the CPU limits, because waiting
// for the next quota period would otherwise dominate the measurement. This is fair, since a single
// message cannot saturate a CPU.
func (l *lab) runLatencyTest(ctx context.Context, c *cluster, run *Run) error {
	user, err := c.userAt(ctx, run.To)
	if err != nil {
		return err
	}
	if err := c.limit(0); err != nil {
		return err
	}
	times := filepath.Join(c.hosts[0].dir, module.TimesFile)
	if err := errors.Join(os.WriteFile(times, nil, 0o666), os.Chmod(times, 0o666)); err != nil {
		return err
	}
	defer os.Remove(times)
	l.dns.set([]string{c.hosts[0].ip})
	defer l.dns.set(c.addrs())
	s := newSender(l.resolver, latencySamples, l.Users, l.Size)
	for i := range s.to {
		s.to[i] = user
	}
	var elapsed []Sections
	for i := range s.to {
		begin := time.Now()
		accepted, err := s.attempt(ctx, i, l.Size)
		if err != nil {
			return err
		}
		end, err := c.waitDelivered(ctx)
		if err != nil {
			return err
		}
		if len(c.system.queues) == 0 { // without a queue, acceptance means delivery
			end = accepted
		}
		text, err := os.ReadFile(times)
		if err != nil {
			return err
		}
		sample, err := sections(text, i, begin, end)
		if err != nil {
			return err
		}
		elapsed = append(elapsed, sample)
	}
	run.Sent, run.Sections = len(elapsed), trimmedMean(elapsed)
	t := newTally(s.token, s.to)
	return countMail(ctx, c, t, run)
}

// waitDelivered waits until all MTA queues are empty and returns the time when that happened.
func (c *cluster) waitDelivered(ctx context.Context) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, messageTimeout)
	defer cancel()
	for {
		queued, err := c.queueLength()
		if err != nil || queued == 0 {
			return time.Now(), err
		}
		if !sleep(ctx, time.Millisecond/2) {
			return time.Time{}, fmt.Errorf("a message is still queued after %v: %s", messageTimeout, cmp.Or(c.deferReason(), "the MTA recorded no reason"))
		}
	}
}

// sections returns the timings of message i (zero-based) from the agents' log. An empty log means
// that the system has no agent.
func sections(times []byte, i int, begin, end time.Time) (Sections, error) {
	ms := func(from, to int64) float64 { return float64(to-from) / 1000 }
	if len(times) == 0 {
		return Sections{Whole: ms(begin.UnixMicro(), end.UnixMicro())}, nil
	}
	lines := bytes.Split(bytes.TrimSpace(times), []byte("\n"))
	if len(lines) != i+1 {
		return Sections{}, fmt.Errorf("the agents logged %d lines for %d messages", len(lines), i+1)
	}
	var at [4]int64
	if _, err := fmt.Sscan(string(lines[i]), &at[0], &at[1], &at[2], &at[3]); err != nil {
		return Sections{}, fmt.Errorf("agent timings: %q: %w", lines[i], err)
	}
	return Sections{
		MTA: ms(begin.UnixMicro(), at[0]), Setup: ms(at[0], at[1]), Store: ms(at[1], at[2]), Transfer: ms(at[2], at[3]),
		Whole: ms(begin.UnixMicro(), at[3]),
	}, nil
}

// trimmedMean returns the mean without the slowest and fastest 10%.
func trimmedMean(elapsed []Sections) *Sections {
	slices.SortFunc(elapsed, func(a, b Sections) int { return cmp.Compare(a.Whole, b.Whole) })
	tenth := len(elapsed) / 10
	elapsed = elapsed[tenth : len(elapsed)-tenth]
	var sum Sections
	for _, s := range elapsed {
		sum.MTA, sum.Setup, sum.Store, sum.Transfer, sum.Whole = sum.MTA+s.MTA, sum.Setup+s.Setup, sum.Store+s.Store, sum.Transfer+s.Transfer, sum.Whole+s.Whole
	}
	n := float64(len(elapsed))
	return &Sections{sum.MTA / n, sum.Setup / n, sum.Store / n, sum.Transfer / n, sum.Whole / n}
}

// userAt returns a user whose mailbox is on the first node (toLocal) or on another node (toRemote).
func (c *cluster) userAt(ctx context.Context, where string) (int, error) {
	owners, err := c.owners(ctx)
	if err != nil {
		return 0, err
	}
	user := slices.IndexFunc(owners, func(node int) bool { return (node == 0) == (where == toLocal) })
	if user < 0 {
		return 0, fmt.Errorf("no user has a %s mailbox: use more users", where)
	}
	return user, nil
}
