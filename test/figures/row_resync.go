package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/thirdparty"
)

var resyncRow = row{
	name: "resync",
	what: "SELECT with QRESYNC after 10 changes and a restart: a folder of 100,000 messages, relative to 1,000 messages",
	run:  runResync,
}

func runResync(ctx context.Context, l *lab) ([]figure, error) {
	s, err := l.covey(ctx, thirdparty.Accounts("user", 1))
	if err != nil {
		return nil, err
	}
	sizes := map[string]int{"INBOX": l.fullOrShort(100_000, 1000), "Small": l.fullOrShort(1000, 100)}
	c, err := dialRaw(s)
	if err != nil {
		return nil, err
	}
	_, err = c.do("CREATE Small")
	_ = c.conn.Close()
	if err != nil {
		return nil, err
	}
	took := map[string][]float64{}
	for mailbox, n := range sizes {
		l.logf("filling %s with %d messages", mailbox, n)
		if err := fillMailbox(s, mailbox, n, appendBatch, threadMessage); err != nil {
			return nil, err
		}
	}
	for range l.numRounds(10) {
		for mailbox, n := range sizes { // each measurement directly follows a restart
			known, err := changeTen(s, mailbox, n)
			if err != nil {
				return nil, err
			}
			s.Stop()
			if s, err = l.start(s.Dir); err != nil {
				return nil, err
			}
			ms, err := resync(s, mailbox, known)
			if err = errors.Join(err, ctx.Err()); err != nil {
				return nil, err
			}
			took[mailbox] = append(took[mailbox], ms)
		}
	}
	large, small := median(took["INBOX"]), median(took["Small"])
	return []figure{
		{Name: "large folder vs. small", Value: large / small, Unit: "×", Goal: 1.5, Most: true, Note: fmt.Sprintf("medians of %d restarts", len(took["INBOX"]))},
		{Name: "large folder", Value: large, Unit: "ms"},
		{Name: "small folder", Value: small, Unit: "ms"},
	}, nil
}

var resyncState = regexp.MustCompile(`\[(UIDVALIDITY|HIGHESTMODSEQ) (\d+)\]`)

// changeTen changes ten messages spread over the mailbox. It returns the QRESYNC parameters of a
// client that last saw the mailbox before the changes.
func changeTen(s *server, mailbox string, n int) (known string, err error) {
	c, err := dialRaw(s)
	if err != nil {
		return "", err
	}
	defer c.conn.Close()
	lines, err := c.lines("SELECT " + mailbox + " (CONDSTORE)")
	if err != nil {
		return "", err
	}
	state := map[string]string{}
	for _, m := range resyncState.FindAllStringSubmatch(strings.Join(lines, "\n"), -1) {
		state[m[1]] = m[2]
	}
	for i := range 10 {
		if _, err := c.do(fmt.Sprintf("STORE %d FLAGS (seen%d)", 1+i*n/10, time.Now().UnixNano())); err != nil {
			return "", err
		}
	}
	return state["UIDVALIDITY"] + " " + state["HIGHESTMODSEQ"], nil
}

// resync selects a mailbox with QRESYNC and returns the elapsed milliseconds.
func resync(s *server, mailbox, known string) (ms float64, err error) {
	c, err := dialRaw(s)
	if err != nil {
		return 0, err
	}
	defer c.conn.Close()
	if _, err := c.do("ENABLE QRESYNC"); err != nil {
		return 0, err
	}
	began := time.Now()
	lines, err := c.lines("SELECT " + mailbox + " (QRESYNC (" + known + "))")
	ms = time.Since(began).Seconds() * 1000
	if changed := strings.Count(strings.Join(lines, "\n"), " FETCH ("); err == nil && changed != 10 {
		err = fmt.Errorf("%s has %d changed messages, not 10", mailbox, changed)
	}
	return ms, err
}
