package main

import (
	"context"
	"fmt"
	"time"

	"github.com/covey-mail/covey/bench"
	"github.com/covey-mail/covey/internal/thirdparty"
)

var accountsRow = row{
	name: "accounts",
	what: "intake rate with 1,000,000 accounts, relative to 1,000 accounts",
	run:  runAccounts,
}

// runAccounts keeps two nodes running and sends mail to them alternately. Recipients are spread
// over all accounts, so with a million accounts almost every message is the first in its mailbox.
func runAccounts(ctx context.Context, l *lab) ([]figure, error) {
	many, few := l.fullOrShort(1_000_000, 2000), l.fullOrShort(1000, 100)
	var loads []bench.Config
	var importSeconds, resident float64
	for _, n := range []int{few, many} {
		s, err := l.covey(ctx, nil)
		if err != nil {
			return nil, err
		}
		l.logf("importing %d accounts", n)
		began := time.Now()
		if _, err := s.node.Covey(ctx, thirdparty.Lines(thirdparty.Accounts("user", n)), "user", "import", "-"); err != nil {
			return nil, err
		}
		importSeconds = time.Since(began).Seconds()
		if resident, _, err = memoryOf(s.PID); err != nil {
			return nil, err
		}
		cfg := l.deliveryConfig(s, n)
		cfg.Duration = l.loadDuration(10*time.Second, time.Second)
		loads = append(loads, cfg)
	}
	rates, err := l.alternate(ctx, l.numRounds(9), loads...)
	if err != nil {
		return nil, err
	}
	return []figure{
		{Name: "many accounts vs. few", Value: medianRatio(rates[1], rates[0]), Goal: 0.8, Note: fmt.Sprintf("median of %d pairs of alternating %v runs", len(rates[0]), loads[0].Duration)},
		{Name: fmt.Sprintf("intake with %d accounts", few), Value: median(rates[0]), Unit: "/s", Note: listValues(rates[0])},
		{Name: fmt.Sprintf("intake with %d accounts", many), Value: median(rates[1]), Unit: "/s", Note: listValues(rates[1])},
		{Name: fmt.Sprintf("import of %d accounts", many), Value: importSeconds, Unit: "s"},
		{Name: "resident memory after the import", Value: resident, Unit: "MiB"},
	}, nil
}

func listValues(values []float64) string {
	s := ""
	for i, v := range values {
		if i > 0 {
			s += ", "
		}
		s += number(v)
	}
	return s
}
