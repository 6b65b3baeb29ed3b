package main

import (
	"context"
	"fmt"
	"time"

	"github.com/covey-mail/covey/bench"
	"github.com/covey-mail/covey/internal/thirdparty"
)

var storeRow = row{
	name: "store",
	what: "intake rate into a store of 1,000,000 messages, relative to an empty store",
	run:  runStore,
}

// runStore keeps two nodes with the same accounts running and sends mail to them alternately. The
// "empty" store is only empty at first, because it keeps the mail from each round.
func runStore(ctx context.Context, l *lab) ([]figure, error) {
	store, err := l.fill(ctx)
	if err != nil {
		return nil, err
	}
	before := store.Messages
	filled, err := l.start(store.data())
	if err != nil {
		return nil, err
	}
	empty, err := l.covey(ctx, thirdparty.Accounts("user", store.Accounts))
	if err != nil {
		return nil, err
	}
	loads := []bench.Config{l.deliveryConfig(empty, store.Accounts), l.deliveryConfig(filled, store.Accounts)}
	for i := range loads {
		loads[i].Duration = l.loadDuration(8*time.Second, time.Second)
	}
	rates, err := l.alternate(ctx, l.numRounds(9), loads...)
	if err != nil {
		return nil, err
	}
	for _, rate := range rates[1] {
		if err := store.add(int64(rate * loads[1].Duration.Seconds())); err != nil {
			return nil, err
		}
	}
	if err := filled.node.Stop(); err != nil {
		return nil, fmt.Errorf("stop the node: %w", err)
	}
	return []figure{
		{Name: "filled store vs. empty store", Value: medianRatio(rates[1], rates[0]), Goal: 0.9, Note: fmt.Sprintf("median of %d pairs of alternating %v runs", len(rates[0]), loads[0].Duration)},
		{Name: "intake into the empty store", Value: median(rates[0]), Unit: "/s", Note: listValues(rates[0])},
		{Name: fmt.Sprintf("intake into %d messages", before), Value: median(rates[1]), Unit: "/s", Note: listValues(rates[1])},
	}, nil
}
