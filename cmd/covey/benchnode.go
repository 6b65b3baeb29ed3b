package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/node/admin"
)

// A childNode is a "covey serve" child process that listens on loopback during a benchmark. It is a
// separate process so that its CPU time can be measured apart from the load generator's. Signals
// from the terminal reach both.
type childNode struct {
	data   string // data directory
	env    []string
	addrs  map[string]string // listen address by service
	cmd    *exec.Cmd
	exited chan struct{} // closed when the process has exited; nil before the first start
}

// newChildNode returns a node with the given environment variables. It drops inherited COVEY_
// variables, which are meant for another node. The ports are not ephemeral, so that no client takes
// them while the node is down.
func newChildNode(data string, settings []string) (*childNode, error) {
	n := &childNode{data: data, addrs: make(map[string]string)}
	n.env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "COVEY_") })
	n.env = append(n.env, settings...)
	for _, service := range []string{"smtp", "submission", "submissions", "lmtp", "imap", "imaps", "pop3", "pop3s", "metrics", "peer", "gossip"} {
		taken := slices.Collect(maps.Values(n.addrs))
		addr, err := thirdparty.FreeAddr()
		for err == nil && slices.Contains(taken, addr) {
			addr, err = thirdparty.FreeAddr()
		}
		if err != nil {
			return nil, err
		}
		n.addrs[service] = addr
		n.env = append(n.env, "COVEY_LISTEN_"+strings.ToUpper(service)+"="+addr)
	}
	return n, nil
}

func (n *childNode) logPath() string { return n.data + ".log" }

// start starts the process and waits until the node is ready. Call kill even if it fails.
func (n *childNode) start(ctx context.Context) error {
	err := n.launch(ctx)
	if err == nil || ctx.Err() != nil { // the node's shutdown log is not useful
		return context.Cause(ctx)
	}
	log, _ := os.ReadFile(n.logPath())
	return fmt.Errorf("start benchmark node: %w\n%s", err, log[max(0, len(log)-4096):])
}

func (n *childNode) launch(ctx context.Context) error {
	bin, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.Create(n.logPath())
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(bin, "serve", "--data", n.data)
	cmd.Env = n.env
	cmd.Stderr = log
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	n.cmd = cmd
	n.exited = make(chan struct{})
	ready := make(chan bool, 1)
	go func() { // runs until the process exits; kill waits for that
		ready <- readUntilReady(out)
		_, _ = io.Copy(io.Discard, out)
		_ = cmd.Wait()
		close(n.exited)
	}()
	const timeout = time.Minute
	select {
	case ok := <-ready:
		if !ok {
			return errors.New("the node exited before it was ready")
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(timeout):
		return fmt.Errorf("the node was not ready after %v", timeout)
	}
}

// readUntilReady reads a node's output, and reports whether the node became ready.
func readUntilReady(out io.Reader) bool {
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		if lines.Text() == "ready" {
			return true
		}
	}
	return false
}

func (n *childNode) status(ctx context.Context) (admin.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	client := admin.NewClient(n.data)
	defer client.Close()
	return ops.NodeStatus.Call(ctx, client, admin.Empty{})
}

// terminate stops a running node gracefully.
func (n *childNode) terminate() {
	_ = n.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-n.exited:
	case <-time.After(time.Minute):
		n.kill()
	}
}

// kill sends SIGKILL and waits for the process to exit. It is idempotent.
func (n *childNode) kill() {
	if n.exited != nil {
		_ = n.cmd.Process.Kill()
		<-n.exited
	}
}
