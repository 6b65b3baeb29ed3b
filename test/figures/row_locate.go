package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/covey-mail/covey/internal/socketmap"
	"github.com/covey-mail/covey/internal/thirdparty"
)

var locateRow = row{
	name: "locate",
	what: "latency of an MTA's mailbox lookup under maximum SMTP intake",
	run:  runLocate,
}

// locateInterval is the time between lookups, long enough that they add almost no load.
const locateInterval = 2 * time.Millisecond

func runLocate(ctx context.Context, l *lab) ([]figure, error) {
	accounts := thirdparty.Accounts("user", l.fullOrShort(1000, 20))
	at := "unix:" + filepath.Join(l.dir, "socketmap.sock")
	s, err := l.covey(ctx, accounts, "COVEY_LISTEN_SOCKETMAP="+at)
	if err != nil {
		return nil, err
	}
	idle, err := locate(ctx, at, len(accounts), l.loadDuration(5*time.Second, time.Second/2))
	if err != nil {
		return nil, err
	}
	cfg := l.deliveryConfig(s, len(accounts))
	cfg.Duration = l.loadDuration(time.Minute, 2*time.Second)
	loaded := make(chan error, 1)
	rate := 0.0
	go func() {
		res, err := l.load(ctx, cfg)
		if err == nil {
			rate = res.Rate
		}
		loaded <- err
	}()
	busy, err := locate(ctx, at, len(accounts), cfg.Duration*9/10) // finish before the load does
	if err := errors.Join(err, <-loaded); err != nil {
		return nil, err
	}
	return []figure{
		{Name: "lookup under full intake, p99", Value: percentile(busy, 0.99), Unit: "ms", Note: fmt.Sprintf("%d lookups on one connection, at %.0f messages/s", len(busy), rate)},
		{Name: "lookup under full intake, p50", Value: percentile(busy, 0.5), Unit: "ms"},
		{Name: "lookup on an idle node, p99", Value: percentile(idle, 0.99), Unit: "ms"},
	}, nil
}

// lookupCommand is the subcommand that simulates an MTA's lookups. It is a separate process, because
// inside the generator it would be delayed by the goroutines that send mail.
const lookupCommand = "ask"

// locate looks up one account after another over a persistent connection, as Postfix does. It
// returns the response times in milliseconds.
func locate(ctx context.Context, at string, accounts int, duration time.Duration) (took []float64, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, lookupCommand, at, strconv.Itoa(accounts), duration.String())
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("look up mailboxes: %w", err)
	}
	return took, json.Unmarshal(out, &took)
}

// runLookups implements lookupCommand. It writes the response times as JSON.
func runLookups(ctx context.Context, args []string, w io.Writer) error {
	at := args[0]
	users, err := strconv.Atoi(args[1])
	if err != nil {
		return err
	}
	duration, err := time.ParseDuration(args[2])
	if err != nil {
		return err
	}
	accounts := thirdparty.Accounts("user", users)
	c, err := socketmap.Dial(ctx, at)
	if err != nil {
		return err
	}
	defer c.Close()
	tick := time.NewTicker(locateInterval)
	defer tick.Stop()
	var took []float64
	for end := time.Now().Add(duration); time.Now().Before(end); <-tick.C {
		began := time.Now()
		if _, err := c.Lookup(ctx, "transport", accounts[len(took)%len(accounts)].Address); err != nil {
			return err
		}
		took = append(took, float64(time.Since(began))/float64(time.Millisecond))
	}
	return json.NewEncoder(w).Encode(took)
}
