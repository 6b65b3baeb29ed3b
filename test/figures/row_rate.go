package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey/bench"
)

var rateRow = row{
	name: "cluster-rate",
	what: "intake rate of three nodes with three replicas relative to one node, and of 16 shards relative to one, all on this machine",
	run:  runRate,
}

// runRate keeps all three clusters running and sends mail to one at a time. Idle ones use little
// CPU.
func runRate(ctx context.Context, l *lab) ([]figure, error) {
	users := l.fullOrShort(1000, 100)
	clusters := []clusterConfig{{nodes: 1, shards: 16}, {nodes: 3, shards: 16}, {nodes: 3, shards: 1}}
	loads := make([]bench.Config, len(clusters))
	for i, cfg := range clusters {
		cfg.users = users
		c, err := l.newCluster(ctx, cfg)
		if err != nil {
			return nil, err
		}
		loads[i] = c.deliveries(users)
		loads[i].Duration = l.loadDuration(15*time.Second, time.Second)
	}
	rates, err := l.alternate(ctx, l.numRounds(5), loads...)
	if err != nil {
		return nil, err
	}
	one, three, single := rates[0], rates[1], rates[2]
	note := fmt.Sprintf("median of %d rounds of alternating %v runs", len(rates[0]), loads[0].Duration)
	return []figure{
		{Name: "three nodes vs. one", Value: medianRatio(three, one), Goal: 0.33, Note: note},
		{Name: "16 shards vs. one, three nodes", Value: medianRatio(three, single), Goal: 0.7, Note: note},
		{Name: "one node", Value: median(one), Unit: "/s", Note: listValues(one)},
		{Name: "three nodes", Value: median(three), Unit: "/s", Note: listValues(three)},
		{Name: "three nodes, one shard", Value: median(single), Unit: "/s", Note: listValues(single)},
	}, nil
}

var remoteRow = row{
	name: "cluster-remote",
	what: "latency of delivery to another node, relative to delivery on the receiving node; three nodes, one replica, light load",
	run:  runRemote,
}

// At lightRate messages per second, the nodes are idle whenever a message arrives. There are enough
// connections that no message waits for another.
const (
	lightRate  = 20
	lightConns = 16
)

// runRemote sends all mail through one node, alternating between users on shards that the node
// leads and users on other shards.
func runRemote(ctx context.Context, l *lab) ([]figure, error) {
	users := l.fullOrShort(320, 96)
	c, err := l.newCluster(ctx, clusterConfig{users: users, replicas: 1})
	if err != nil {
		return nil, err
	}
	shard, err := c.groups(ctx)
	if err != nil {
		return nil, err
	}
	byNode, err := c.shardsByLeader(ctx, 0)
	if err != nil {
		return nil, err
	}
	cfg := c.deliveries(users)
	cfg.Addr, cfg.Groups, cfg.Conns, cfg.Rate = c.nodes[0].addr("smtp"), shard, lightConns, lightRate
	cfg.Duration = l.loadDuration(10*time.Second, time.Second)
	local, remote := cfg, cfg
	local.Only, remote.Only = byNode[0], slices.Concat(byNode[1], byNode[2])
	var accept, message [2][]float64
	for range l.numRounds(6) {
		for i, cfg := range []bench.Config{local, remote} {
			cfg.Seed = uint64(time.Now().UnixNano())
			res, err := l.load(ctx, cfg)
			if err != nil {
				return nil, err
			}
			accept[i], message[i] = append(accept[i], res.Accept.P50), append(message[i], res.Latency.P50)
		}
	}
	return []figure{
		{Name: "remote vs. local, end of DATA to 250", Value: median(accept[1]) / median(accept[0]), Goal: 1.5, Most: true, Note: fmt.Sprintf("medians of %d alternating %v runs, %d/s", len(accept[0]), cfg.Duration, lightRate)},
		{Name: "remote vs. local, whole message", Value: median(message[1]) / median(message[0]), Note: fmt.Sprintf("%s ms and %s ms; MAIL and RCPT are answered by the receiving node", number(median(message[1])), number(median(message[0])))},
		{Name: "local, end of DATA to 250, p50", Value: median(accept[0]), Unit: "ms", Note: listValues(accept[0])},
		{Name: "remote, end of DATA to 250, p50", Value: median(accept[1]), Unit: "ms", Note: listValues(accept[1])},
	}, nil
}
