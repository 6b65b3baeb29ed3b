package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/covey-mail/covey/node"
)

type demoState string

const (
	demoDown     demoState = "down"
	demoStarting demoState = "starting"
	demoUp       demoState = "up"
)

// A demoNode is one process of a demoCluster.
type demoNode struct {
	*childNode
	number int       // from 1
	state  demoState // as of the last refresh
	log    demoLog
}

func demoNodeDir(dir string, number int) string {
	return filepath.Join(dir, fmt.Sprint("node", number))
}

func demoNodeHostname(number int) string { return fmt.Sprintf("node%d.%s", number, demoDomain) }

// newDemoNode gives node 1 the standard ports plus offset, and adds 1,000 for each further node.
func newDemoNode(dir string, number, offset int, taken map[string]bool) (*demoNode, error) {
	child := newChildNode(demoNodeDir(dir, number), []string{"COVEY_NODE_HOSTNAME=" + demoNodeHostname(number)})
	ports := childPorts()
	ports["http"] = 8080
	ports["console"] = 9926
	offset += 1000 * (number - 1)
	for service, port := range ports {
		if err := child.listen(service, fmt.Sprint("127.0.0.1:", port+offset), taken); err != nil {
			return nil, err
		}
	}
	return &demoNode{childNode: child, number: number, state: demoDown}, nil
}

// restart starts a node that is down. It does not wait, because the node may need others to start.
func (n *demoNode) restart() error {
	bin, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(bin, "demo-node", "--data", n.data)
	cmd.Env = n.env
	cmd.Stderr = &n.log
	// Ctrl-C must not reach the nodes, because the demo reads all mail once more before it stops.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if _, err := cmd.StdinPipe(); err != nil { // cmd keeps it open for exitWithDemo
		return err
	}
	if err := n.spawn(cmd); err != nil {
		return err
	}
	n.state = demoStarting
	return nil
}

type demoNodeCmd struct {
	Data string `required:"" help:"Data directory." placeholder:"DIR"`
}

func (c *demoNodeCmd) Run(ctx context.Context, io stdio) error {
	go exitWithDemo(io.in) // ends with the process
	serve := serveCmd{Data: c.Data}
	return serve.runWith(ctx, io, func(cfg *node.Config) { cfg.Demo = true })
}

// exitWithDemo runs in a node, whose standard input is a pipe from the demo. The kernel closes the
// pipe however the demo ends, even by SIGKILL.
func exitWithDemo(stdin io.Reader) {
	_, _ = io.Copy(io.Discard, stdin)
	os.Exit(1)
}

// refresh updates the state, and reports whether it has changed.
func (n *demoNode) refresh() bool {
	before := n.state
	select {
	case <-n.ready:
		n.state = demoUp
	default:
	}
	select {
	case <-n.exited:
		n.state = demoDown
	default:
	}
	return n.state != before
}

// exitReason describes a node that is down.
func (n *demoNode) exitReason() string {
	if n.cmd.ProcessState.ExitCode() > 0 && n.log.failure != "" {
		return n.log.failure
	}
	return n.cmd.ProcessState.String()
}

// seesRedundancy reports whether the node knows that mail survives the failure of a node.
func (n *demoNode) seesRedundancy(ctx context.Context) bool {
	if n.state != demoUp {
		return false
	}
	s, err := n.status(ctx)
	return err == nil && s.Ready && s.Redundancy != nil && s.Redundancy.Failures > 0
}

// A demoLog receives the standard error of a node.
type demoLog struct {
	copyTo  io.Writer // gets whole lines, so that nodes can share it; may be nil
	partial []byte
	failure string // the last error that the command printed
}

func (l *demoLog) Write(b []byte) (int, error) {
	l.partial = append(l.partial, b...)
	for {
		line, rest, complete := bytes.Cut(l.partial, []byte("\n"))
		if !complete {
			return len(b), nil
		}
		if text, ok := bytes.CutPrefix(line, []byte("covey: ")); ok {
			l.failure = string(text)
		}
		if l.copyTo != nil {
			fmt.Fprintf(l.copyTo, "%s\n", line)
		}
		l.partial = rest
	}
}
