// Package process runs the real covey binary in tests. It builds the binary, starts nodes with
// their own data directories and loopback ports, and runs subcommands against them.
package process

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// startTimeout limits how long a node may take to become ready. It is generous because CI machines
// are slow and shared, and because test/figures has to measure a start that misses its goal.
const startTimeout = 3 * time.Minute

// Build compiles cmd/covey into dir and returns the binary's path.
func Build(dir string) (string, error) {
	bin := filepath.Join(dir, "covey")
	cmd := exec.Command("go", "build", "-o", bin, "github.com/covey-mail/covey/cmd/covey")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build covey: %w\n%s", err, out)
	}
	return bin, nil
}

// A Node is a running `covey serve`.
type Node struct {
	Data string

	bin   string
	cmd   *exec.Cmd
	addrs map[string][]string
	done  chan struct{} // closed when the process has been reaped
	err   error         // result of Wait; valid once done is closed
	log   tail
}

// services lists the listeners of a test node. Each uses a free port.
var services = []string{"smtp", "submission", "submissions", "lmtp", "imap", "imaps", "pop3", "pop3s", "metrics"}

// Start starts a node on the data directory and waits until it is ready. Each env argument is an
// additional setting of the form COVEY_NAME=value. The node is killed when the test ends.
func Start(t testing.TB, bin, data string, env ...string) *Node {
	t.Helper()
	n, err := Launch(bin, data, env...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		n.Kill()
		if t.Failed() {
			t.Logf("node log:\n%s", n.Log())
		}
	})
	return n
}

// Launch is like Start, for use outside tests. The caller must kill or stop the node.
func Launch(bin, data string, env ...string) (*Node, error) {
	n := &Node{Data: data, bin: bin, addrs: make(map[string][]string), done: make(chan struct{}), log: tail{maxChunks: maxLog / chunkSize}}
	n.cmd = exec.Command(bin, "serve", "--data", data)
	n.cmd.Env = os.Environ()
	for _, s := range services {
		addr := "127.0.0.1:0"
		if s == "lmtp" {
			addr += ",unix:" + filepath.Join(data, "lmtp.sock")
		}
		n.cmd.Env = append(n.cmd.Env, "COVEY_LISTEN_"+strings.ToUpper(s)+"="+addr)
	}
	n.cmd.Env = append(n.cmd.Env, "COVEY_NODE_HOSTNAME=mail.example.org", "COVEY_OUTBOUND_DISABLED=true",
		"COVEY_LISTEN_PEER=127.0.0.1:0", "COVEY_LISTEN_GOSSIP=127.0.0.1:0")
	n.cmd.Env = append(n.cmd.Env, env...)
	n.cmd.Stderr = &n.log
	out, err := n.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := n.cmd.Start(); err != nil {
		return nil, err
	}
	ready := make(chan bool, 1)
	go n.watch(out, ready)
	select {
	case ok := <-ready:
		if ok {
			return n, nil
		}
		<-n.done
		return nil, fmt.Errorf("covey serve exited before it was ready: %v\n%s", n.err, n.Log())
	case <-time.After(startTimeout):
		n.Kill()
		return nil, fmt.Errorf("covey serve was not ready after %v\n%s", startTimeout, n.Log())
	}
}

// watch reads standard output until EOF and then waits for the process to exit.
func (n *Node) watch(out io.Reader, ready chan<- bool) {
	defer close(n.done)
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		f := strings.Fields(lines.Text())
		switch {
		case len(f) == 3 && f[0] == "listening":
			n.addrs[f[1]] = append(n.addrs[f[1]], f[2])
		case len(f) == 1 && f[0] == "ready":
			ready <- true
		}
	}
	n.err = n.cmd.Wait()
	select {
	case ready <- false:
	default:
	}
}

// maxLog limits how much of a node's log is kept. Under load, a node logs a line for every message.
const maxLog = 32 << 20

// Log returns the node's log, or its last maxLog bytes.
func (n *Node) Log() string { return n.log.String() }

// Addr returns the first TCP address of a service.
func (n *Node) Addr(service string) string {
	if a := n.addrs[service]; len(a) > 0 {
		return a[0]
	}
	return ""
}

// PID returns the process ID.
func (n *Node) PID() int { return n.cmd.Process.Pid }

// State returns the exit state of the process, or nil while it is running.
func (n *Node) State() *os.ProcessState {
	select {
	case <-n.done:
		return n.cmd.ProcessState
	default:
		return nil
	}
}

// Exited returns a channel that is closed when the process has exited.
func (n *Node) Exited() <-chan struct{} { return n.done }

// Kill simulates a crash by killing the process, and waits for it to exit.
func (n *Node) Kill() {
	_ = n.cmd.Process.Kill()
	<-n.done
}

// Freeze sends SIGSTOP and waits until no thread is running. A thread that is in a system call
// stops when the call returns. Only Kill may be called afterwards.
func (n *Node) Freeze() error { return Freeze(n.cmd.Process) }

// Freeze is like Node.Freeze, for any process.
func Freeze(p *os.Process) error { return freeze(p, "TtDZX") }

// FreezeIdle is like Freeze, but also waits until no thread is in a system call. Use it if the
// process will resume after its disk is shut down, because an fdatasync that is in progress during
// the shutdown may report success even though the data is lost.
func FreezeIdle(p *os.Process) error { return freeze(p, "TtZX") }

// freeze sends SIGSTOP and waits until every thread is in one of the given states (see proc(5)).
func freeze(p *os.Process, states string) error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	for end := time.Now().Add(startTimeout); time.Now().Before(end); {
		if frozen(p.Pid, states) {
			return nil
		}
		<-time.After(time.Millisecond)
	}
	return fmt.Errorf("process %d is still running %v after SIGSTOP", p.Pid, startTimeout)
}

// frozen reports whether every thread is in one of the given states. T and t mean stopped, Z and X
// exited, and D an uninterruptible wait, after which the thread stops.
func frozen(pid int, states string) bool {
	tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	if err != nil {
		return false
	}
	for _, name := range tasks {
		stat, err := os.ReadFile(name)
		if err != nil {
			continue // the thread has exited
		}
		_, rest, _ := strings.Cut(string(stat), ") ")
		if rest != "" && !strings.ContainsRune(states, rune(rest[0])) {
			return false
		}
	}
	return true
}

// Stop sends SIGTERM, waits for the process to exit and returns its error.
func (n *Node) Stop() error {
	if err := n.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	<-n.done
	return n.err
}

// Covey runs a subcommand against the node, with stdin as its standard input, and
// returns its standard output.
func (n *Node) Covey(ctx context.Context, stdin string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, n.bin, append(args, "--data", n.Data)...)
	cmd.Stdin = strings.NewReader(stdin)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("covey %s: %w: %s", strings.Join(args, " "), err, errs.String())
	}
	return out.String(), nil
}

// AddUsers creates a domain and accounts in it. Each password is the account's local part.
func (n *Node) AddUsers(ctx context.Context, domain string, names ...string) error {
	if _, err := n.Covey(ctx, "", "domain", "add", domain); err != nil {
		return err
	}
	for _, name := range names {
		if _, err := n.Covey(ctx, name+"\n", "user", "add", name+"@"+domain); err != nil {
			return err
		}
	}
	return nil
}

const chunkSize = 64 << 10 // bytes

// A tail keeps the most recent data written to it. It uses fixed-size chunks, because growing a
// single buffer to tens of MiB would stall the benchmarks that run in the same process. It is safe
// for concurrent use.
type tail struct {
	maxChunks int // at least 1

	mu     sync.Mutex
	chunks [][]byte // all but the last are full
}

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for rest := p; len(rest) > 0; {
		if n := len(t.chunks); n == 0 || len(t.chunks[n-1]) == chunkSize {
			t.grow()
		}
		last := &t.chunks[len(t.chunks)-1]
		n := min(chunkSize-len(*last), len(rest))
		*last, rest = append(*last, rest[:n]...), rest[n:]
	}
	return len(p), nil
}

// grow appends an empty chunk, reusing the oldest one if the limit has been reached.
func (t *tail) grow() {
	var chunk []byte
	if len(t.chunks) == t.maxChunks {
		chunk = t.chunks[0][:0]
		t.chunks = slices.Delete(t.chunks, 0, 1)
	} else {
		chunk = make([]byte, 0, chunkSize)
	}
	t.chunks = append(t.chunks, chunk)
}

// String returns the retained data.
func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(bytes.Join(t.chunks, nil))
}
