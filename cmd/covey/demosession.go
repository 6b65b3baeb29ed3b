package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey/cmd/covey/internal/demo"
)

const demoCommands = `Type "kill N", "start N" or "quit", and press Enter. N is 1, 2 or 3.`

// A demoSession runs the trickle of mail and the user's commands on a cluster.
type demoSession struct {
	cluster demoCluster
	screen  *demoScreen
	trickle demo.Trickle    // belongs to the step in flight, if there is one
	step    chan demo.Count // the result of the step in flight, or nil
	count   demo.Count
	recheck bool // a node has stopped or started since the last step began
}

// run returns when ctx is canceled or the user quits. The end of the input does not stop the demo.
func (s *demoSession) run(ctx context.Context, in io.Reader) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	mailCtx := context.WithoutCancel(ctx) // an interrupt must not count as a failed delivery
	defer s.finish(mailCtx)
	lines := make(chan string)
	go readDemoInput(ctx, in, lines) // not awaited, because a read from a terminal cannot be canceled
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case line := <-lines:
			if quit := s.execute(line); quit {
				return
			}
		case <-tick.C:
			s.reportChanges()
			s.startStep(mailCtx)
		case s.count = <-s.step:
			s.step = nil
		}
		s.screen.setStatus(fmt.Sprintf("%d of %d nodes up: %v", len(s.cluster.servers()), demoNodes, s.count))
	}
}

// startStep sends a message in the background, so that commands work while the cluster does not.
func (s *demoSession) startStep(ctx context.Context) {
	if s.step != nil {
		return
	}
	if s.recheck {
		s.trickle.Recheck()
		s.recheck = false
	}
	servers := s.cluster.servers()
	result := make(chan demo.Count)
	s.step = result
	go func() { result <- s.trickle.Step(ctx, servers) }()
}

// parseDemoCommand returns the verb and the node number of a line. The verb is empty if it is invalid.
func parseDemoCommand(line string) (verb string, number int) {
	words := strings.Fields(strings.ToLower(line))
	if len(words) == 1 && words[0] == "quit" {
		return "quit", 0
	}
	if len(words) != 2 || words[0] != "kill" && words[0] != "start" {
		return "", 0
	}
	number, err := strconv.Atoi(words[1])
	if err != nil || number < 1 || number > demoNodes {
		return "", 0
	}
	return words[0], number
}

func (s *demoSession) execute(line string) (quit bool) {
	verb, number := parseDemoCommand(line)
	switch verb {
	case "quit":
		return true
	case "":
		fmt.Fprintln(s.screen, demoCommands)
		return false
	}
	s.reportChanges()
	n := s.cluster[number-1]
	switch {
	case verb == "kill" && n.state != demoDown:
		n.kill()
		s.reportChanges()
	case verb == "start" && n.state == demoDown:
		if err := n.restart(); err != nil {
			fmt.Fprintf(s.screen, "Node %d cannot start: %v\n", number, err)
			break
		}
		fmt.Fprintf(s.screen, "Node %d is starting as process %d.\n", number, n.cmd.Process.Pid)
	default:
		fmt.Fprintf(s.screen, "Node %d is already %s.\n", number, n.state)
	}
	return false
}

// reportChanges also notices nodes that were killed from another terminal.
func (s *demoSession) reportChanges() {
	for _, n := range s.cluster {
		if !n.refresh() {
			continue
		}
		s.recheck = true
		if n.state == demoUp {
			fmt.Fprintf(s.screen, "Node %d is up.\n", n.number)
			continue
		}
		fmt.Fprintf(s.screen, "Node %d is down (%s). Type \"start %[1]d\" to restart it.\n", n.number, n.exitReason())
		if !s.hasQuorum() {
			fmt.Fprintln(s.screen, "No mail can be accepted or read until two nodes are up.")
		}
	}
}

func (s *demoSession) hasQuorum() bool { return len(s.cluster.servers()) > demoNodes/2 }

// finish reads all messages once more, and prints the result.
func (s *demoSession) finish(ctx context.Context) {
	s.screen.endStatus()
	fmt.Fprintln(s.screen, "\nstopping")
	s.reportChanges()
	if !s.hasQuorum() {
		s.cluster.kill() // or the step in flight would wait for its timeouts
	}
	if s.step != nil {
		<-s.step
	}
	count := s.trickle.Recheck()
	if !s.hasQuorum() {
		fmt.Fprintf(s.screen, "Total: %d acknowledged. Too few nodes are up to read them again.\n", count.Acknowledged)
		return
	}
	var err error
	for _, server := range s.cluster.servers() { // a process may be frozen
		if count, err = s.trickle.Read(ctx, server); err == nil {
			break
		}
	}
	if err != nil {
		fmt.Fprintf(s.screen, "Total: %d acknowledged. They could not be read again: %v\n", count.Acknowledged, err)
		return
	}
	fmt.Fprintf(s.screen, "Total: %v.\n", count)
}
