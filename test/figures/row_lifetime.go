package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/covey-mail/covey/internal/thirdparty"
)

var lifetimeRow = row{
	name: "written-lifetime",
	what: "bytes written per byte of mail over its life, with steady deletion, compaction and compression",
	run:  runLifetime,
}

// A steadyStore is a node whose amount of mail stays the same: each step delivers some messages and
// deletes as many. They are chosen at random, which is the most expensive case for compaction,
// because no segment empties by itself and the age of a message says nothing about its future.
type steadyStore struct {
	*server
	batch  batch // the last one delivered
	each   int   // messages per account
	random *rand.Rand
}

// turnoverSteps is the number of steps in which as much mail is delivered as the store holds.
const turnoverSteps = 20

func runLifetime(ctx context.Context, l *lab) (list []figure, err error) {
	for _, kind := range []struct {
		name string
		mail mailSource
		each int
	}{{"8 KiB text", textMail(), l.fullOrShort(600, 100)}, {"75 kB attachments", attachmentMail, l.fullOrShort(80, turnoverSteps)}} {
		figures, err := l.measureLifetime(ctx, kind.mail, kind.each)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", kind.name, err)
		}
		for _, f := range figures {
			f.Name = kind.name + ": " + f.Name
			list = append(list, f)
		}
	}
	return list, nil
}

// measureLifetime turns a store over once to reach the steady state, and measures a second turnover.
// In that state, the bytes written per byte delivered equal those written over a byte's life.
func (l *lab) measureLifetime(ctx context.Context, mail mailSource, each int) ([]figure, error) {
	accounts := thirdparty.Accounts("user", 20)
	s, err := l.covey(ctx, accounts, hurriedEnv(1<<20)...)
	if err != nil {
		return nil, err
	}
	defer discardNode(s)
	t := &steadyStore{s, batch{mail: mail, count: each * len(accounts), accounts: accounts, conns: 64}, each, rand.New(rand.NewPCG(1, 2))}
	live, err := t.batch.deliverAll(s)
	if err == nil {
		err = s.run(ctx, "cluster set --keep-deleted 0", "compact")
	}
	if err != nil {
		return nil, err
	}
	steps := l.fullOrShort(turnoverSteps, 3)
	l.logf("warming up with %.0f MB of mail", live/1e6)
	if _, _, err := t.turnOver(ctx, steps); err != nil {
		return nil, err
	}
	written, moved, err := t.counters(ctx)
	if err != nil {
		return nil, err
	}
	delivered, largest, err := t.turnOver(ctx, steps)
	if err != nil {
		return nil, err
	}
	writtenAfter, movedAfter, err := t.counters(ctx)
	if err != nil {
		return nil, err
	}
	return []figure{
		{Name: "bytes written vs. mail", Value: (writtenAfter - written) / delivered, Goal: 5, Most: true, Note: fmt.Sprintf("write_bytes of the process while %.0f MB were replaced", delivered/1e6)},
		{Name: "bytes copied by compaction vs. mail", Value: (movedAfter - moved) / delivered},
		{Name: "disk space vs. mail", Value: largest / live, Note: "log and databases, the largest after any step"},
	}, s.checkCompressed()
}

// counters returns the bytes that the node has written, and those that compaction has copied.
func (t *steadyStore) counters(ctx context.Context) (written, moved float64, err error) {
	n, err := writtenBy(t.PID)
	if err != nil {
		return 0, 0, err
	}
	m, err := scrape(ctx, t.Addr["metrics"])
	return float64(n), m["covey_compact_moved_bytes_total"], err
}

// turnOver runs steps, and lets the compactor finish after each. It returns the bytes delivered and
// the largest size of the store.
func (t *steadyStore) turnOver(ctx context.Context, steps int) (delivered, largest float64, err error) {
	n := t.each / turnoverSteps
	for range steps {
		for _, a := range t.batch.accounts {
			if err := expunge(t.server, a, t.random.Perm(t.each)[:n]); err != nil {
				return 0, 0, err
			}
		}
		t.batch.first, t.batch.count = t.batch.first+t.batch.count, n*len(t.batch.accounts)
		size, err := t.batch.deliverAll(t.server)
		if err == nil {
			err = t.awaitCompactor(ctx, 500*time.Millisecond)
		}
		if err != nil {
			return 0, 0, err
		}
		u, err := weigh(t.Dir)
		if err != nil {
			return 0, 0, err
		}
		delivered, largest = delivered+size, max(largest, u.store())
	}
	return delivered, largest, nil
}
