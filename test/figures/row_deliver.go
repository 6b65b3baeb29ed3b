package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/thirdparty"
)

var deliverRow = row{
	name: "deliver",
	what: "time for covey-deliver to deliver one 8 KiB message, minus the time to run /bin/true",
	run:  runDeliver,
}

const deliverSize = 8 << 10 // message size in bytes

// runDeliver runs the two programs alternately, so that both see the same machine conditions.
func runDeliver(ctx context.Context, l *lab) ([]figure, error) {
	accounts := thirdparty.Accounts("user", 1)
	s, err := l.covey(ctx, accounts)
	if err != nil {
		return nil, err
	}
	agent := filepath.Join(l.dir, "covey-deliver")
	build := exec.CommandContext(ctx, "go", "build", "-o", agent, "github.com/covey-mail/covey/cmd/covey-deliver")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build covey-deliver: %w\n%s", err, out)
	}
	const head = "From: sender@elsewhere.example\nSubject: a message\n\n"
	text := head + strings.Repeat(strings.Repeat("x", 63)+"\n", (deliverSize-len(head))/64)
	var delivered, forked []float64
	for range l.fullOrShort(1000, 20) {
		deliverMS, err1 := timed(ctx, text, agent, "--data", s.Dir, "-f", "sender@elsewhere.example", "-d", accounts[0].Address)
		trueMS, err2 := timed(ctx, text, "/bin/true")
		if err := errors.Join(err1, err2); err != nil {
			return nil, err
		}
		delivered, forked = append(delivered, deliverMS), append(forked, trueMS)
	}
	base := median(forked)
	slices.Sort(delivered)
	return []figure{
		{Name: "time minus /bin/true, median", Value: median(delivered) - base, Unit: "ms", Goal: 10, Most: true, Note: fmt.Sprintf("%d sequential messages", len(delivered))},
		{Name: "time minus /bin/true, p99", Value: delivered[len(delivered)*99/100] - base, Unit: "ms"},
		{Name: "/bin/true, median", Value: base, Unit: "ms"},
	}, nil
}

// timed runs a program with the given standard input and returns its run time in milliseconds.
func timed(ctx context.Context, in, name string, args ...string) (float64, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stdin = strings.NewReader(in)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	began := time.Now()
	if err := cmd.Run(); err != nil {
		return 0, fmt.Errorf("%s: %w: %s", name, err, stderr.String())
	}
	return float64(time.Since(began)) / float64(time.Millisecond), nil
}
