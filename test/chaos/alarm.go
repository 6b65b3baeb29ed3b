package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// Parts of the errors with which a node refuses to serve.
const (
	olderText    = "is older than the state the cluster last saw"
	excludedText = "covey cluster rejoin"
)

// alarmLine is what a node logs for each new conflict.
const alarmLine = "another node has a different history"

// conflictWarning returns a host's warning about a node with another history, or "".
func (h *host) conflictWarning() (string, error) {
	s, err := call(h, ops.NodeStatus, admin.Empty{})
	i := slices.IndexFunc(s.Warnings, func(f admin.Finding) bool { return f.Code == "history_conflict" })
	if i < 0 {
		return "", err
	}
	return s.Warnings[i].Message, nil
}

// awaitAlarm checks that a host reports a conflict.
func (c *cluster) awaitAlarm(h *host) {
	c.recovers(h.name+" to report a conflict", func() error {
		warning, err := h.conflictWarning()
		if err == nil && warning == "" {
			return errors.New("its status has no such warning")
		}
		if len(c.loggedAlarms()) == 0 {
			return errors.New("no node has logged it")
		}
		return err
	})
}

// noAlarm returns an error if a host reports a conflict.
func (c *cluster) noAlarm() error {
	for _, h := range c.hosts {
		warning, err := h.conflictWarning()
		if err != nil {
			return err
		}
		if warning != "" {
			return fmt.Errorf("%s: %s", h.name, warning)
		}
	}
	return nil
}

// loggedAlarms returns the conflicts that the hosts have logged, including former hosts.
func (c *cluster) loggedAlarms() (lines []string) {
	logs, _ := filepath.Glob(filepath.Join(c.dir, "*.log")) // the pattern is valid
	for _, name := range logs {
		log, _ := os.ReadFile(name) // awaitAlarm fails if logs cannot be read
		for line := range bytes.Lines(log) {
			if bytes.Contains(line, []byte(alarmLine)) {
				lines = append(lines, string(line))
			}
		}
	}
	return lines
}

// checkAlarms checks that no conflict outlasts a round, and that the round had none without a cause. It
// reads the logs, because an alarm that clears itself has still woken the operator.
func (c *cluster) checkAlarms(earlier []string) {
	c.recovers("no node to report a conflict", c.noAlarm)
	for _, line := range c.loggedAlarms() {
		if !c.mayConflict && !slices.Contains(earlier, line) {
			c.ledger.report(falseAlarm, "%s", line)
		}
	}
}

// expectExit runs contact, which lets a host meet a node that knows better. The host must then exit with
// an error that contains text. If it does not, there is nothing to repair and the run ends.
func (c *cluster) expectExit(h *host, text string, contact func() error) error {
	before, err := h.logCount(text)
	if err != nil {
		return err
	}
	if err := contact(); err != nil {
		return err
	}
	select {
	case <-h.current().done:
	case <-time.After(recoverTimeout):
		c.ledger.report(secondHistory, "%s is still running %v after it could reach the cluster", h.name, recoverTimeout)
		return errors.New(h.name + " did not stop")
	}
	h.kill()
	h.crashed.Add(-1)
	after, err := h.logCount(text)
	if err == nil && after == before {
		c.ledger.report(crashed, "%s exited without %q: %s", h.name, text, h.logTail())
	}
	return err
}

// expectRemembered checks that a host that has refused to serve does so again without any contact.
func (c *cluster) expectRemembered(h *host, text string) error {
	if err := c.isolate(h); err != nil {
		return err
	}
	err := c.expectExit(h, text, h.start)
	return errors.Join(err, c.rejoin())
}
