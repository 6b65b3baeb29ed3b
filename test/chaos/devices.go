package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/covey-mail/covey/internal/testenv/davclient"
	"github.com/covey-mail/covey/test/devices"
)

const (
	deviceUsers    = 3
	deviceInterval = 300 * time.Millisecond
)

// A fleet is the phones that use calendars and address books. Its methods need the clients to be paused.
type fleet struct {
	collections map[*devices.Collection]string // with their users
	http        *http.Client
	meetings    meetings
}

func listenHTTPS(h *host) string { return "COVEY_LISTEN_HTTPS=" + h.ip + ":443" }

func (f *fleet) client(h *host, user string) davclient.Client {
	return davclient.Client{HTTP: f.http, URL: "https://" + h.ip, User: address(user), Password: user}
}

// start starts the devices, unless they are running or a node still has to be upgraded.
func (f *fleet) start(ctx context.Context, c *cluster) {
	if f.collections != nil || slices.ContainsFunc(c.hosts, func(h *host) bool { return h.bin == c.upgradeFrom }) {
		return
	}
	f.collections = make(map[*devices.Collection]string)
	f.http = &http.Client{Timeout: replyTimeout, Transport: &http.Transport{
		DialContext:         (&net.Dialer{Timeout: dialTimeout}).DialContext,
		TLSClientConfig:     &tls.Config{InsecureSkipVerify: true}, // the nodes sign their own certificates
		MaxIdleConnsPerHost: 2 * deviceUsers * devices.PerCollection,
	}}
	report := func(kind devices.Violation, text string) { c.ledger.report(string(kind), "%s", text) }
	f.meetings.start(ctx, c, report)
	for _, user := range c.load.users[:min(deviceUsers, len(c.load.users))] {
		var found []*devices.Collection
		c.recovers("the collections of "+user, func() (err error) {
			found, err = devices.Open(ctx, f.client(c.main(), user), report)
			return err
		})
		for _, collection := range found {
			f.collections[collection] = user
			for device := range devices.PerCollection {
				r := rand.New(rand.NewPCG(c.seed, uint64(4000+len(f.collections)*devices.PerCollection+device)))
				step := func(h *host) error { return collection.Step(ctx, f.client(h, user), device, r) }
				c.load.wg.Go(func() { runDevice(ctx, c.load, r, step) })
			}
		}
	}
}

// runDevice takes steps on random hosts. All devices wake at the same moments, so that their writes collide.
func runDevice(ctx context.Context, l *load, r *rand.Rand, step func(*host) error) {
	dead := make(map[*host]time.Time)
	for sleepContext(ctx, time.Until(time.Now().Add(deviceInterval).Truncate(deviceInterval))) {
		l.gate.RLock()
		h := l.host(r, dead)
		if step(h) != nil {
			dead[h] = time.Now()
		}
		l.gate.RUnlock()
	}
}

func (f *fleet) verify(c *cluster) {
	f.meetings.verify(c)
	for collection, user := range f.collections {
		c.recovers("the devices of "+user+" to be in sync", func() error {
			return collection.Verify(context.Background(), f.client(c.random(), user))
		})
		c.ledger.totals.DAVWrites += collection.Acknowledged.Swap(0)
		c.ledger.totals.DAVConflicts += collection.Conflicts.Swap(0)
	}
}

func (f *fleet) checkpoint() {
	for collection := range f.collections {
		collection.Checkpoint()
	}
}

func (f *fleet) rollBack() {
	f.meetings.rollBack()
	owed := 0
	for collection := range f.collections {
		owed += collection.RollBack()
	}
	fmt.Printf("  %d events and contacts must have their last version after the rejoin\n", owed)
}

func (f *fleet) merged() {
	for collection := range f.collections {
		collection.Merged()
	}
}
