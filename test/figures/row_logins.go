package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	passwords "github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/thirdparty"
)

var loginsRow = row{
	name: "cluster-logins",
	what: "logins refused, of 600 and of 5,000 that arrive simultaneously at one of three nodes; SSHA512 password hashes instead of Argon2id, no TLS, outbound mail off, clients on loopback (exempt from per_address)",
	run:  runLogins,
}

var loginCostRow = row{
	name: "cluster-login-cost",
	what: "SMTP delivery time while 300 users log in with uncached passwords, and CPU time of a login after a failover",
	run:  runLoginCost,
}

// runLogins uses cheap password hashes, because importing 5,000 passwords takes minutes. An account's
// first login still computes a SCRAM verifier, which spreads the logins out. The harder case for
// relaying is therefore the second burst, with cached passwords.
func runLogins(ctx context.Context, l *lab) (figures []figure, err error) {
	few, many := l.fullOrShort(600, 20), l.fullOrShort(5000, 50)
	c, err := l.newCluster(ctx, clusterConfig{users: few + many})
	if err != nil {
		return nil, err
	}
	accounts := thirdparty.Accounts("user", few+many)
	for _, n := range []int{few, many} {
		for _, step := range []struct{ service, cache string }{{"imap", "uncached"}, {"imap", "cached"}, {"pop3", "cached"}} {
			b := loginBurst(c.nodes[0], step.service, accounts[:n])
			figures = append(figures, figure{
				Name:  fmt.Sprintf("%s logins accepted, of %d %s", strings.ToUpper(step.service), n, step.cache),
				Value: float64(n - b.refused), Goal: float64(n),
				Note: fmt.Sprintf("SSHA512 hashes, no TLS; %d refused, in %.1f s; %v", b.refused, b.took.Seconds(), b.causes),
			})
			if err := pause(ctx, time.Second); err != nil { // lets the sessions end
				return nil, err
			}
		}
		accounts = accounts[n:] // the next burst needs passwords that are not cached
	}
	return figures, nil
}

// A burst is the outcome of simultaneous logins.
type burst struct {
	refused int // including connections that were not accepted
	causes  failures
	took    time.Duration
}

func (b burst) err() error {
	if b.refused == 0 {
		return nil
	}
	return fmt.Errorf("%d logins failed: %v", b.refused, b.causes)
}

// loginBurst opens a connection for each account and then logs in on all of them concurrently. The
// sessions stay open until the last login has been answered.
func loginBurst(m *member, service string, accounts []thirdparty.Account) burst {
	errs := make([]error, len(accounts))
	conns := make([]*mailclient.Conn, len(accounts))
	for i := range conns {
		conns[i], errs[i] = mailclient.Server{Addr: m.addr(service)}.Connect()
	}
	began := time.Now()
	var wg sync.WaitGroup
	for i, c := range conns {
		if errs[i] == nil {
			defer c.Close()
			wg.Go(func() { errs[i] = logIn(c, service, accounts[i]) })
		}
	}
	wg.Wait()
	b := burst{causes: failures{}, took: time.Since(began)}
	for _, err := range errs {
		if err != nil {
			b.refused++
			b.causes[err.Error()]++
		}
	}
	return b
}

// logIn authenticates on a "pop3" or "imap" connection.
func logIn(c *mailclient.Conn, service string, a thirdparty.Account) error {
	if service == "imap" {
		return runIMAP(c, "LOGIN "+a.Address+" "+password(a))
	}
	_, err := c.Ask("USER "+a.Address, "PASS "+password(a))
	return err
}

func runLoginCost(ctx context.Context, l *lab) ([]figure, error) {
	c, err := l.newCluster(ctx, clusterConfig{users: relayUsers})
	if err != nil {
		return nil, err
	}
	accounts := thirdparty.Accounts("subscriber", l.fullOrShort(300, 10))
	for i, a := range accounts {
		accounts[i].Hash = "{PLAIN}" + password(a) // the node hashes it with its defaults
	}
	if _, err := c.nodes[0].node.Covey(ctx, thirdparty.Lines(accounts), "user", "import", "-"); err != nil {
		return nil, err
	}
	calm, err := c.deliveryTime(ctx, func() error { return pause(ctx, l.loadDuration(3*time.Second, time.Second/4)) })
	if err != nil {
		return nil, err
	}
	var storm burst
	busy, err := c.deliveryTime(ctx, func() error {
		storm = loginBurst(c.nodes[0], "imap", accounts)
		return storm.err()
	})
	if err != nil {
		return nil, err
	}
	login, err := c.loginAfterFailover(ctx, accounts)
	if err != nil {
		return nil, err
	}
	hash, err := hashCost(ctx, l.fullOrShort(40, 2))
	return []figure{
		{Name: "delivery during the logins vs. calm", Value: busy / calm, Unit: "×", Goal: 3, Most: true, Note: "medians of elapsed time, at the same node"},
		{Name: "delivery, calm", Value: calm, Unit: "ms"},
		{Name: "delivery during the logins", Value: busy, Unit: "ms"},
		{Name: fmt.Sprintf("time for %d logins", len(accounts)), Value: storm.took.Seconds(), Unit: "s"},
		{Name: "login after failover vs. one Argon2id hash", Value: login / hash, Unit: "×", Goal: 0.6, Most: true, Note: "CPU of both nodes, less idle use"},
		{Name: "login after failover", Value: login, Unit: "ms"},
		{Name: "Argon2id hash", Value: hash, Unit: "ms"},
	}, err
}

// deliveryTime returns the median milliseconds of an SMTP session at the first node while do runs.
func (c *cluster) deliveryTime(ctx context.Context, do func() error) (float64, error) {
	sender := &bulkTest{node: c.nodes[0].server}
	done := make(chan struct{})
	var took []float64
	err := together(func() error {
		defer close(done)
		return do()
	}, func() (err error) {
		sent := 0
		took, err = repeat(ctx, done, func() error {
			sent++
			return sender.deliver(fmt.Sprintf(thirdparty.Pattern, sent%16))
		})
		return err
	})
	if err != nil {
		return 0, err
	}
	return 1000 * median(took), nil
}

// loginAfterFailover kills the first node, logs the accounts in at the second, and returns the
// milliseconds of CPU per login.
func (c *cluster) loginAfterFailover(ctx context.Context, accounts []thirdparty.Account) (float64, error) {
	c.kill(0)
	c.nodes = c.nodes[1:]
	if _, err := c.shardsByLeader(ctx, 0); err != nil { // waits until the survivors lead every shard
		return 0, err
	}
	idle, err := c.idleCores(ctx)
	if err != nil {
		return 0, err
	}
	used, err := c.netCPU(idle, func() error { return loginBurst(c.nodes[0], "imap", accounts).err() })
	return used / float64(len(accounts)), err
}

// hashCost returns the milliseconds of CPU for a password hash with the default parameters, as the
// mean of n hashes in this process.
func hashCost(ctx context.Context, n int) (float64, error) {
	hasher := passwords.NewHasher(1)
	before, err := cpuTime(os.Getpid())
	if err != nil {
		return 0, err
	}
	for range n {
		if _, err := hasher.Hash(ctx, "a password"); err != nil {
			return 0, err
		}
	}
	after, err := cpuTime(os.Getpid())
	return 1000 * (after - before).Seconds() / float64(n), err
}
