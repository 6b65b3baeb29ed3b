package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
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

// A childNode is a "covey serve" child process that listens on loopback. It is a separate process so
// that it can be killed, and so that a benchmark can measure its CPU time apart from its own.
type childNode struct {
	data   string // data directory
	env    []string
	addrs  map[string]string // listen address by service
	cmd    *exec.Cmd
	ready  chan struct{} // closed when the process has become ready
	exited chan struct{} // closed when the process has exited; nil before the first start
}

// newChildNode returns a node with the given environment variables. It drops inherited COVEY_
// variables and systemd's notification socket, which are meant for another process.
func newChildNode(data string, settings []string) *childNode {
	n := &childNode{data: data, addrs: make(map[string]string)}
	n.env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "COVEY_") || strings.HasPrefix(v, "NOTIFY_SOCKET=")
	})
	n.env = append(n.env, "COVEY_NODE_DROP=") // the host's mail belongs to a real node
	n.env = append(n.env, settings...)
	return n
}

// childPorts returns the standard port of each service that a node has by default.
func childPorts() map[string]int {
	return map[string]int{
		"smtp": 25, "submission": 587, "submissions": 465, "lmtp": 24, "imap": 143, "imaps": 993,
		"pop3": 110, "pop3s": 995, "metrics": 9925, "peer": 7947, "gossip": 7946,
	}
}

// listen gives a service the address addr, or a free one if addr is empty, in use or in taken, and
// adds it to taken. The port is not ephemeral, so that no client takes it while the node is down.
func (n *childNode) listen(service, addr string, taken map[string]bool) (err error) {
	for addr == "" || taken[addr] || addrInUse(addr) {
		if addr, err = thirdparty.FreeAddr(); err != nil {
			return err
		}
	}
	taken[addr] = true
	n.addrs[service] = addr
	n.env = append(n.env, envName("listen."+service)+"="+addr)
	return nil
}

// addrInUse checks UDP as well as TCP, because gossip needs both.
func addrInUse(addr string) bool {
	tcp, err := net.Listen("tcp", addr)
	if err != nil {
		return errors.Is(err, syscall.EADDRINUSE)
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", addr)
	if err != nil {
		return errors.Is(err, syscall.EADDRINUSE)
	}
	udp.Close()
	return false
}

func (n *childNode) logPath() string { return n.data + ".log" }

// start starts the process and waits until the node is ready. Call kill even if it fails. Signals
// from the terminal reach the node too.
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
	if err := n.spawn(cmd); err != nil {
		return err
	}
	const timeout = time.Minute
	select {
	case <-n.ready:
		return nil
	case <-n.exited:
		return errors.New("the node exited before it was ready")
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(timeout):
		return fmt.Errorf("the node was not ready after %v", timeout)
	}
}

// spawn starts cmd as the node's process, and does not wait for it to become ready.
func (n *childNode) spawn(cmd *exec.Cmd) error {
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	n.cmd = cmd
	n.ready = make(chan struct{})
	n.exited = make(chan struct{})
	go func() { // runs until the process exits; kill waits for that
		if readUntilReady(out) {
			close(n.ready)
		}
		_, _ = io.Copy(io.Discard, out)
		_ = cmd.Wait()
		close(n.exited)
	}()
	return nil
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
