package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/covey-mail/covey/bench"
	"github.com/covey-mail/covey/internal/thirdparty"
)

// A contest is one workload, run against Covey and a reference server (the peer), such as Dovecot.
type contest struct {
	name      string // key in the -json file
	title     string
	peer      string
	proto     bench.Protocol // protocol used with Covey
	peerProto bench.Protocol // protocol used with the peer
	goal      float64        // target ratio of Covey's rate to the peer's
	change    func(*bench.Config)
}

func contests() []contest {
	once := func(c *bench.Config) { c.PerSession = 1 }
	return []contest{
		{"SMTP, kept open", "SMTP, persistent connections", "smtp-sink", bench.SMTP, bench.SMTP, 0.5, nil},
		{"SMTP, one a connection", "SMTP, one message per connection", "smtp-sink", bench.SMTP, bench.SMTP, 0.4, once},
		{"SMTP over LMTP", "Covey SMTP vs. Dovecot LMTP", "dovecot", bench.SMTP, bench.LMTP, 6, nil},
		{"LMTP", "LMTP", "dovecot", bench.LMTP, bench.LMTP, 6, nil},
		{"POP3 sessions", "POP3 sessions", "dovecot", bench.POP3, bench.POP3, 5, readers},
		{"IMAP sessions", "IMAP sessions", "dovecot", bench.IMAP, bench.IMAP, 5, readers},
	}
}

// The mailboxes for read tests have the same contents on every server and receive no further mail.
const (
	readerPattern = "reader%05d@" + thirdparty.Domain
	readerMail    = 25
)

func readers(c *bench.Config) { c.UserPattern = readerPattern }

// An entry is the result of one server in one round of a contest.
type entry struct {
	Contest string        `json:"contest"`
	Server  string        `json:"server"`
	Round   int           `json:"round"`
	Result  *bench.Result `json:"result"`
}

// A scoreboard holds the results of all contests.
type scoreboard struct {
	*lab
	servers map[string]*server
	seed    uint64
	entries []entry
}

// runAll fills the mailboxes for the read tests and runs all contests. The servers alternate within
// each round, so that changes in machine speed affect them equally.
func (b *scoreboard) runAll(ctx context.Context) error {
	for _, name := range []string{"dovecot", "covey"} {
		if s := b.servers[name]; s != nil {
			if err := b.fill(ctx, s); err != nil {
				return err
			}
		}
	}
	for round := range b.rounds {
		for _, c := range contests() {
			if b.servers[c.peer] == nil {
				continue
			}
			if err := b.runRound(ctx, c, c.peer, c.peerProto, round); err != nil {
				return err
			}
			if err := b.runRound(ctx, c, "covey", c.proto, round); err != nil {
				return err
			}
		}
	}
	return nil
}

func (b *scoreboard) config(s *server, p bench.Protocol) bench.Config {
	return bench.Config{
		Protocol: p, Addr: s.Addr[string(p)], Conns: b.conns, Duration: b.duration, Users: b.users,
		UserPattern: thirdparty.Pattern, Seed: b.seed, PID: s.PID,
	}
}

// fill delivers mail to the accounts for the read tests and logs in to each once, so that
// first-login costs are not measured.
func (b *scoreboard) fill(ctx context.Context, s *server) error {
	b.logf("filling the mailboxes of %s", s.Name)
	cfg := b.config(s, bench.LMTP)
	cfg.UserPattern, cfg.Users = readerPattern, b.readers
	cfg.Duration, cfg.Count = 0, int64(b.readers*readerMail)
	if _, err := b.load(ctx, cfg); err != nil {
		return err
	}
	cfg.Protocol, cfg.Addr, cfg.Count = bench.POP3, s.Addr["pop3"], int64(b.readers)
	_, err := b.load(ctx, cfg)
	return err
}

// runRound runs one round of a contest against one server.
func (b *scoreboard) runRound(ctx context.Context, c contest, name string, p bench.Protocol, round int) error {
	s := b.servers[name]
	cfg := b.config(s, p)
	if c.change != nil {
		c.change(&cfg)
	}
	if cfg.UserPattern == readerPattern {
		cfg.Users = b.readers
	}
	if round == 0 && !b.short { // the generator's maximum rate is the same in every round
		cfg.Ceiling = min(b.duration, 3*time.Second)
	}
	b.logf("round %d of %d: %s: %s", round+1, b.rounds, c.title, name)
	res, err := b.load(ctx, cfg)
	if err != nil {
		return err
	}
	b.entries = append(b.entries, entry{c.name, name, round, res})
	return nil
}

// median returns the median of one metric, extracted by the given function, over a contest's
// rounds.
func (b *scoreboard) median(contest, server string, value func(*bench.Result) float64) float64 {
	var all []float64
	for _, e := range b.entries {
		if e.Contest == contest && e.Server == server {
			all = append(all, value(e.Result))
		}
	}
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return (all[len(all)/2] + all[(len(all)-1)/2]) / 2
}

// rates returns the median rates of the peer and of Covey, or 0 for a server that was skipped.
func (b *scoreboard) rates(c contest) [2]float64 {
	rate := func(r *bench.Result) float64 { return r.Rate }
	return [2]float64{b.median(c.name, c.peer, rate), b.median(c.name, "covey", rate)}
}

// lowestRatio returns the lowest ratio of Covey's rate to the peer's in the same round, or 0 if the
// contest was skipped. It is the figure to publish, because a rerun is likely to reach it.
func (b *scoreboard) lowestRatio(c contest) float64 {
	peer := make(map[int]float64) // by round
	for _, e := range b.entries {
		if e.Contest == c.name && e.Server == c.peer {
			peer[e.Round] = e.Result.Rate
		}
	}
	var ratios []float64
	for _, e := range b.entries {
		if e.Contest == c.name && e.Server == "covey" && peer[e.Round] > 0 {
			ratios = append(ratios, e.Result.Rate/peer[e.Round])
		}
	}
	return percentile(ratios, 0)
}

// print writes the results table to w, and the raw results to the -json file if one was given.
func (b *scoreboard) print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "\tpeer\tpeer/s\tCovey/s\tratio\tgoal\tpeer µs CPU\tCovey µs CPU\tpeer B written\tCovey B written\tpeer p99 ms\tCovey p99 ms\t")
	for _, c := range contests() {
		if b.servers[c.peer] == nil {
			continue
		}
		row := func(value func(*bench.Result) float64) (peer, covey float64) {
			return b.median(c.name, c.peer, value), b.median(c.name, "covey", value)
		}
		rate := b.rates(c)
		peerCPU, coveyCPU := row(func(r *bench.Result) float64 { return r.Server.CPUMicros })
		peerOut, coveyOut := row(func(r *bench.Result) float64 { return r.Server.Written })
		peerP99, coveyP99 := row(func(r *bench.Result) float64 { return r.Latency.P99 })
		fmt.Fprintf(t, "%s\t%s\t%.0f\t%.0f\t%.2f\t%g\t%.0f\t%.0f\t%.0f\t%.0f\t%.1f\t%.1f\t\n",
			c.title, c.peer, rate[0], rate[1], b.lowestRatio(c), c.goal, peerCPU, coveyCPU, peerOut, coveyOut, peerP99, coveyP99)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(w, "each ratio is that of the lowest round; the other columns are medians")
	b.notes(w)
	if b.json == "" {
		return nil
	}
	text, err := json.MarshalIndent(b.entries, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(b.json, text, 0o644)
}

// notes reports failures and the rounds in which the generator was the bottleneck.
func (b *scoreboard) notes(w io.Writer) {
	for _, e := range b.entries {
		if e.Result.Limited != "" {
			fmt.Fprintf(w, "round %d, %s, %s: the generator was the bottleneck: %s\n", e.Round+1, e.Contest, e.Server, e.Result.Limited)
		}
	}
	share := 0.0
	for _, e := range b.entries {
		share = max(share, e.Result.Generator)
		for _, f := range e.Result.Failures {
			fmt.Fprintf(w, "round %d, %s, %s: %d failed: %s\n", e.Round+1, e.Contest, e.Server, f.Count, f.What)
		}
	}
	fmt.Fprintf(w, "the generator used at most %.0f %% of the machine's CPU time\n", share*100)
}
