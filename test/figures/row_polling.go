package main

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/logon"
)

var pollingRow = row{
	name: "login-polling",
	what: "password hashes per day and node for a client that polls every 15 minutes, on a simulated clock",
	run:  runPolling,
}

const pollingDays = 7

func runPolling(ctx context.Context, l *lab) (figures []figure, err error) {
	state, err := directory.OpenState(directory.Config{Path: filepath.Join(l.dir, "polling.db")})
	if err != nil {
		return nil, err
	}
	defer state.Close()
	dir, err := directory.New(directory.ServiceConfig{State: state, Proposer: directorytest.Direct(state)})
	if err != nil {
		return nil, err
	}
	first := &directory.AddNode{
		ID: 1, Key: make(ed25519.PublicKey, ed25519.PublicKeySize),
		NodeInfo: directory.NodeInfo{Peer: "127.0.0.1:7947", Gossip: "127.0.0.1:7946", Version: "figures", Level: directory.Level},
	}
	if err := dir.Found(ctx, directory.Found{Cluster: covey.ClusterID{1}, Shards: 1, First: first}); err != nil {
		return nil, err
	}
	user := covey.Address{Local: "phone", Domain: "example.org"}
	if err := dir.AddDomain(ctx, user.Domain); err != nil {
		return nil, err
	}
	if _, err := dir.AddAccount(ctx, user, user.Local, directory.DefaultQuota); err != nil {
		return nil, err
	}
	for _, nodes := range []int{1, 3} {
		misses, err := pollingMisses(ctx, dir, user, nodes)
		if err != nil {
			return nil, err
		}
		figures = append(figures, figure{
			Name: fmt.Sprintf("hashes per day and node, %d-node rotation", nodes), Value: misses / float64(pollingDays*nodes), Goal: 1, Most: true,
			Note: "a SCRAM verifier check counts as a hash",
		})
	}
	return figures, nil
}

// pollingMisses logs in at each node in turn, and returns how many logins missed the password cache.
func pollingMisses(ctx context.Context, dir *directory.Service, user covey.Address, nodes int) (float64, error) {
	const interval = 15 * time.Minute
	const polls = int(pollingDays * 24 * time.Hour / interval)
	now := time.Now()
	registry := prometheus.NewRegistry()
	var services []*logon.Service
	for i := range nodes {
		s, err := logon.New(logon.Config{Directory: dir, Now: func() time.Time { return now }})
		if err != nil {
			return 0, err
		}
		prometheus.WrapRegistererWith(prometheus.Labels{"node": fmt.Sprint(i)}, registry).MustRegister(s.Metrics().Collectors()...)
		services = append(services, s)
	}
	for i := range polls {
		if _, err := services[i%nodes].Password(ctx, logon.Conn{Protocol: "pop3", Secure: true}, user.String(), user.Local); err != nil {
			return 0, err
		}
		now = now.Add(interval)
	}
	families, err := registry.Gather()
	misses := float64(polls)
	for _, f := range families {
		if f.GetName() == "covey_logon_cached_total" {
			for _, m := range f.GetMetric() {
				misses -= m.GetCounter().GetValue()
			}
		}
	}
	return misses, err
}
