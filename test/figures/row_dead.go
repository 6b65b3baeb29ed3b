package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/covey-mail/covey/internal/thirdparty"
)

var deadRow = row{
	name: "outbound-dead",
	what: "outbound rate while 100,000 messages are queued for an unresponsive server, relative to an empty queue",
	run:  runDead,
}

// Remote servers are addressed by IP literal, so that no DNS is needed.
const (
	liveHost   = "127.0.0.2"
	silentHost = "127.0.0.3"
)

func runDead(ctx context.Context, l *lab) ([]figure, error) {
	accounts := thirdparty.Accounts("user", outboundUsers)
	s := &sink{host: liveHost}
	addr, err := s.listen()
	if err != nil {
		return nil, err
	}
	defer s.server.Close()
	_, port, _ := net.SplitHostPort(addr)
	silent, err := net.Listen("tcp", net.JoinHostPort(silentHost, port))
	if err != nil {
		return nil, err
	}
	defer silent.Close()
	covey, err := l.covey(ctx, accounts, "COVEY_OUTBOUND_DISABLED=false", "COVEY_OUTBOUND_PORT="+port, "COVEY_OUTBOUND_ALLOW=127.0.0.0/8", "COVEY_LIMITS_OUTBOUND_RECIPIENTS=0")
	if err != nil {
		return nil, err
	}
	count, backlog := l.fullOrShort(20_000, 200), l.fullOrShort(100_000, 500)/outboundUsers
	rates := func() (float64, error) {
		var list []float64
		for range l.numRounds(3) {
			rate, err := s.relayRate(ctx, covey.Addr["submission"], accounts, count)
			if err != nil {
				return 0, err
			}
			l.logf("%.0f/s", rate)
			list = append(list, rate)
		}
		return percentile(list, 0.5), nil
	}
	before, err := rates()
	if err != nil {
		return nil, err
	}
	errs := make([]error, outboundUsers)
	var wg sync.WaitGroup
	for i := range outboundUsers {
		wg.Go(func() {
			errs[i] = submitMany(covey.Addr["submission"], accounts[i].Address, "somebody@["+silentHost+"]", backlog, 1<<10)
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	l.logf("%d messages are queued for an unresponsive server", backlog*outboundUsers)
	withBacklog, err := rates()
	if err != nil {
		return nil, err
	}
	return []figure{
		{Name: "rate with a backlog vs. without", Value: withBacklog / before, Goal: 0.95, Note: fmt.Sprintf("8 KiB, %d messages queued", backlog*outboundUsers)},
		{Name: "without a backlog", Value: before, Unit: "/s"}, {Name: "with a backlog", Value: withBacklog, Unit: "/s"},
	}, nil
}
