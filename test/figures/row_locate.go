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

	"github.com/covey-mail/covey/internal/others"
	"github.com/covey-mail/covey/internal/socketmap"
)

var locateRow = row{
	name: "locate",
	what: "an MTA's question where a mailbox is, while mail comes in by SMTP as fast as the node takes it",
	run:  runLocate,
}

// locateEvery is the time between two questions: their own load is next to nothing.
const locateEvery = 2 * time.Millisecond

func runLocate(ctx context.Context, l *lab) ([]figure, error) {
	accounts := others.Accounts("user", l.count(1000, 20))
	at := "unix:" + filepath.Join(l.dir, "socketmap.sock")
	s, err := l.covey(ctx, accounts, "COVEY_LISTEN_SOCKETMAP="+at)
	if err != nil {
		return nil, err
	}
	idle, err := locate(ctx, at, len(accounts), l.lasting(5*time.Second, time.Second/2))
	if err != nil {
		return nil, err
	}
	cfg := l.intake(s, len(accounts))
	cfg.Duration = l.lasting(time.Minute, 2*time.Second)
	loaded := make(chan error, 1)
	rate := 0.0
	go func() {
		res, err := l.load(ctx, cfg)
		if err == nil {
			rate = res.Rate
		}
		loaded <- err
	}()
	busy, err := locate(ctx, at, len(accounts), cfg.Duration*9/10) // none of it after the load
	if err := errors.Join(err, <-loaded); err != nil {
		return nil, err
	}
	return []figure{
		{Name: "question under full intake, p99", Value: percentile(busy, 0.99), Unit: "ms", Note: fmt.Sprintf("%d questions on one connection, at %.0f messages/s", len(busy), rate)},
		{Name: "question under full intake, p50", Value: percentile(busy, 0.5), Unit: "ms"},
		{Name: "question to an idle node, p99", Value: percentile(idle, 0.99), Unit: "ms"},
	}, nil
}

// askCommand runs this program as an MTA that asks, in a process of its own: in the
// generator's it would wait for its turn behind all that sends mail.
const askCommand = "ask"

// locate asks for one account after the other, as Postfix does on a connection that it keeps,
// and returns how long each answer took, in ms.
func locate(ctx context.Context, at string, accounts int, lasting time.Duration) (took []float64, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, askCommand, at, strconv.Itoa(accounts), lasting.String())
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("ask for mailboxes: %w", err)
	}
	return took, json.Unmarshal(out, &took)
}

// ask does what locate has it do, and writes the times as JSON.
func ask(ctx context.Context, args []string, w io.Writer) error {
	at := args[0]
	users, err := strconv.Atoi(args[1])
	if err != nil {
		return err
	}
	lasting, err := time.ParseDuration(args[2])
	if err != nil {
		return err
	}
	accounts := others.Accounts("user", users)
	c, err := socketmap.Dial(ctx, at)
	if err != nil {
		return err
	}
	defer c.Close()
	tick := time.NewTicker(locateEvery)
	defer tick.Stop()
	var took []float64
	for end := time.Now().Add(lasting); time.Now().Before(end); <-tick.C {
		began := time.Now()
		if _, err := c.Ask(ctx, "transport", accounts[len(took)%len(accounts)].Address); err != nil {
			return err
		}
		took = append(took, float64(time.Since(began))/float64(time.Millisecond))
	}
	return json.NewEncoder(w).Encode(took)
}
