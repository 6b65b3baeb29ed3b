package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"time"

	"github.com/covey-mail/covey/bench"
)

var mixRow = row{
	name: "mix",
	what: "user capacity (covey bench mix --capacity), relative to Postfix with Dovecot; needs root",
	run:  runMix,
}

// Time compression reduces the number of mailboxes needed. It cannot be much higher, because a POP3
// session locks its mailbox and takes a long time over a modem. So that both servers can run at the
// same compression, the faster one gets proportionally more mailboxes.
const mixCompression, mixUsers = 50, 6000

// mixStartLoad is the starting load of the search, as a multiple of the profile's load. It is 3,000
// messages per minute, which is close to the capacity of all the servers tested.
const mixStartLoad = 2

// mixGoal is the target ratio of a node's capacity to that of Postfix with Dovecot.
const mixGoal = 5

func runMix(ctx context.Context, l *lab) ([]figure, error) {
	peerResult, err := l.benchMix(ctx, "--postfix-dovecot", mixUsers)
	if err != nil {
		return nil, fmt.Errorf("postfix with dovecot: %w", err)
	}
	coveyResult, err := l.benchMix(ctx, "--self", mixUsers*mixGoal)
	if err != nil {
		return nil, fmt.Errorf("covey: %w", err)
	}
	return []figure{
		{Name: "capacity vs. Postfix with Dovecot", Value: coveyResult.Messages / peerResult.Messages, Goal: mixGoal,
			Note: fmt.Sprintf("SM01-profile load, not a SPECmail result; Covey: %d mailboxes, time compression %.0f×; Postfix with Dovecot: a fifth as many, %.0f×", mixUsers*mixGoal, coveyResult.Faster, peerResult.Faster)},
		{Name: "Covey", Value: coveyResult.Messages, Note: "profile messages per minute"},
		{Name: "Postfix with Dovecot", Value: peerResult.Messages, Note: "profile messages per minute"},
		{Name: "the generator's share of the CPU", Value: coveyResult.Generator, Goal: 0.4, Most: true, Note: "at Covey's capacity"},
	}, nil
}

// benchMix runs a capacity search with covey bench mix, which starts the server itself. It returns
// the highest passing load.
func (l *lab) benchMix(ctx context.Context, server string, users int) (*bench.MixLoad, error) {
	args := []string{"bench", "mix", "--json", server}
	if l.short {
		args = append(args, "--quick")
	} else {
		args = append(args, "--capacity", "--users", fmt.Sprint(users), "--load", fmt.Sprint(100*mixStartLoad), "--compression", fmt.Sprint(mixCompression),
			"--probes", "5", "--warmup", "20s", "--measure", l.loadDuration(time.Minute, 0).String(), "--cooldown", "1m")
	}
	cmd := exec.CommandContext(ctx, l.bin, args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // so that it stops its servers
	cmd.Env, cmd.Stderr = append(os.Environ(), "TMPDIR="+l.dir), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, err
	}
	var res bench.MixResult
	if err := json.Unmarshal(out, &res); err != nil {
		return nil, err
	}
	return capacityLoad(&res, l.short)
}

// capacityLoad returns the highest passing load. A short run has only one load, which is returned
// even if it failed.
func capacityLoad(res *bench.MixResult, short bool) (*bench.MixLoad, error) {
	for _, load := range res.Loads {
		if load.Messages == res.Capacity || short {
			return &load, nil
		}
	}
	return nil, errors.New("the server passed no load")
}

// outboundEnv returns the settings for a node that relays all outbound mail to smarthost. Mail is
// not signed, to match Postfix.
func outboundEnv(smarthost string) []string {
	return []string{"COVEY_OUTBOUND_DISABLED=false", "COVEY_OUTBOUND_UNSIGNED=true", "COVEY_OUTBOUND_SMARTHOST=" + smarthost, "COVEY_LIMITS_OUTBOUND_RECIPIENTS=0"}
}

var clusterMixRow = row{
	name: "cluster-mix",
	what: "user capacity of three nodes with three replicas, relative to one node, all on this machine",
	run:  runClusterMix,
}

func runClusterMix(ctx context.Context, l *lab) ([]figure, error) {
	var capacities []float64
	for _, nodes := range []int{1, 3} {
		users := l.fullOrShort(3*mixUsers/nodes, 20)
		load, err := l.mix(ctx, users, mixStartLoad, func(sink string) (bench.MixConfig, error) {
			c, err := l.newCluster(ctx, clusterConfig{nodes: nodes, users: users, smarthost: sink})
			if err != nil {
				return bench.MixConfig{}, err
			}
			return bench.MixConfig{SMTP: c.addrs("smtp", -1), Submission: c.addrs("submission", -1), POP3: c.addrs("pop3", -1), Auth: true}, nil
		})
		if err != nil {
			return nil, fmt.Errorf("%d nodes: %w", nodes, err)
		}
		capacities = append(capacities, load.Messages)
	}
	return []figure{
		{Name: "capacity of three nodes vs. one", Value: capacities[1] / capacities[0], Goal: 0.33, Note: fmt.Sprintf("SM01-profile load, not a SPECmail result; %d mailboxes on three nodes, three times as many on one", mixUsers)},
		{Name: "one node", Value: capacities[0], Note: "profile messages per minute"},
		{Name: "three nodes", Value: capacities[1], Note: "profile messages per minute"},
	}, nil
}

// mix searches for a server's highest passing load, beginning with the given load. The callback
// starts the server, given the address of a sink for outbound mail. The server is stopped
// afterwards, so that its queued mail does not slow down the next measurement.
func (l *lab) mix(ctx context.Context, users int, first float64, start func(sink string) (bench.MixConfig, error)) (*bench.MixLoad, error) {
	sink, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	defer sink.Close()
	defer l.stopSince(len(l.stops))
	cfg, err := start(sink.Addr().String())
	if err != nil {
		return nil, err
	}
	cfg.Sink, cfg.Users, cfg.Compression, cfg.Capacity = sink, users, mixCompression, true
	cfg.Probes = 0.05 // with the default 1%, a one-minute load has too few probes to tell 95% from 90%
	cfg.Loads = []float64{first}
	cfg.Warmup, cfg.Measure, cfg.Cooldown = 20*time.Second, l.loadDuration(time.Minute, 3*time.Second), time.Minute
	if l.short {
		cfg.Capacity, cfg.Compression, cfg.Loads, cfg.Warmup, cfg.Cooldown = false, 1000, []float64{1}, time.Second, 5*time.Second
	}
	cfg.Done = func(r *bench.MixResult) error {
		last := r.Loads[len(r.Loads)-1]
		l.logf("%.1f messages per minute: pass %v; limited by the generator %v", last.Messages, last.Pass, last.Own)
		for _, row := range last.Rows {
			if !row.Pass {
				l.logf("  %s: %.1f %% of %d", row.Name, row.Percent, row.Count)
			}
		}
		for addr, n := range last.Missed {
			l.logf("  %s did not accept %d connections", addr, n)
		}
		for _, f := range last.Failures {
			l.logf("  %d × %s", f.Count, f.What)
		}
		return nil
	}
	res, err := bench.Mix(ctx, cfg)
	if err == nil {
		err = errors.Join(res.Err(), ctx.Err())
	}
	if err != nil {
		return nil, err
	}
	return capacityLoad(res, l.short)
}
