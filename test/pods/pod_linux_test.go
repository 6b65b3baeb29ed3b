package pods

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// imageEnv is the environment that the Dockerfile sets.
var imageEnv = []string{"TMPDIR=/var/lib/covey", "SQLITE_TMPDIR=/var/lib/covey", "COVEY_NODE_DATA=/var/lib/covey"}

// restartBackoff is the kubelet's delay before it restarts a container for the second time.
const restartBackoff = 10 * time.Second

// A pod has one address and one container, which is restarted until the pod is deleted.
type pod struct {
	name     string
	zone     string
	template podTemplate
	sandbox  sandbox
	root     string
	env      []string // NAME=value
	log      *os.File
	logf     func(format string, args ...any)

	terminate context.CancelFunc // begins the graceful shutdown
	done      chan struct{}      // closed when the container has exited for the last time

	process     atomic.Pointer[os.Process]
	ready       atomic.Bool
	terminating atomic.Bool
	restarts    atomic.Int32
}

func (p *pod) container() containerSpec { return p.template.Spec.Containers[0] }

// isEndpoint reports whether the Service routes to the pod, and the budget counts it as healthy.
func (p *pod) isEndpoint() bool { return p.ready.Load() && !p.terminating.Load() }

func (p *pod) addr(port portRef) string {
	return net.JoinHostPort(p.sandbox.addr.String(), strconv.Itoa(p.container().port(port)))
}

// resolveEnv computes the container's environment. A value can refer to earlier variables.
func (p *pod) resolveEnv() error {
	fields := map[string]string{
		"metadata.name":      p.name,
		"metadata.namespace": namespace,
		"status.podIP":       p.sandbox.addr.String(),
		"metadata.labels['topology.kubernetes.io/zone']": p.zone,
	}
	p.env = append(p.env, imageEnv...)
	for _, v := range p.container().Env {
		value := p.expand(v.Value)
		if v.ValueFrom != nil {
			var ok bool
			if value, ok = fields[v.ValueFrom.FieldRef.Path]; !ok {
				return fmt.Errorf("the source of variable %s is not supported", v.Name)
			}
		}
		p.env = append(p.env, v.Name+"="+value)
	}
	return nil
}

var variableReference = regexp.MustCompile(`\$\(\w+\)`)

// expand replaces each $(NAME) that is defined.
func (p *pod) expand(text string) string {
	return variableReference.ReplaceAllStringFunc(text, func(reference string) string {
		prefix := strings.Trim(reference, "$()") + "="
		for _, v := range p.env {
			if value, ok := strings.CutPrefix(v, prefix); ok {
				return value
			}
		}
		return reference
	})
}

// command returns a command for the container's binary. It must be started in the sandbox.
func (p *pod) command(ctx context.Context, args ...string) *exec.Cmd {
	security := p.template.Spec.Security
	cmd := exec.CommandContext(ctx, "/covey")
	for _, arg := range args {
		cmd.Args = append(cmd.Args, p.expand(arg))
	}
	cmd.Dir = "/"
	cmd.Env = p.env
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Chroot:     p.root,
		Credential: &syscall.Credential{Uid: security.User, Gid: security.Group, Groups: []uint32{security.FSGroup}},
	}
	return cmd
}

// exec runs the binary in the pod, like kubectl exec, and returns its standard output.
func (p *pod) exec(stdin string, args ...string) (stdout string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	cmd := p.command(ctx, args...)
	cmd.Stdin = strings.NewReader(stdin)
	err = p.sandbox.enter(func() error {
		stdout, err = output(cmd)
		return err
	})
	return stdout, err
}

// supervise runs the container until ctx is canceled.
func (p *pod) supervise(ctx context.Context) {
	defer close(p.done)
	for backoff := time.Duration(0); pause(ctx, backoff); backoff = max(restartBackoff, 2*backoff) {
		err := p.runContainer(ctx)
		if ctx.Err() == nil {
			p.logf("exited, and will be restarted: %v", err)
			p.restarts.Add(1)
		}
	}
}

// runContainer runs the container and its probes once.
func (p *pod) runContainer(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	cmd := p.command(ctx, p.container().Args...)
	cmd.Stdout = p.log
	cmd.Stderr = p.log
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = seconds(cmp.Or(p.template.Spec.GraceSeconds, 30))
	if err := p.sandbox.enter(cmd.Start); err != nil {
		return err
	}
	p.process.Store(cmd.Process)
	var probing sync.WaitGroup
	probing.Go(func() { p.runProbes(ctx, stop) })
	err := cmd.Wait()
	stop()
	probing.Wait()
	p.ready.Store(false)
	return err
}

// kill ends the container without a signal that it could handle.
func (p *pod) kill() {
	if process := p.process.Load(); process != nil {
		_ = process.Kill() // it may have exited
	}
}

// runProbes keeps p.ready current, and calls stop if the startup or the liveness probe fails.
func (p *pod) runProbes(ctx context.Context, stop func()) {
	c := p.container()
	for err := range p.verdicts(ctx, c.Startup) {
		if err == nil {
			break
		}
		p.logf("failed the startup probe: %v", err)
		stop()
	}
	var liveness sync.WaitGroup
	defer liveness.Wait()
	liveness.Go(func() {
		for err := range p.verdicts(ctx, c.Liveness) {
			if err != nil {
				p.logf("failed the liveness probe: %v", err)
				stop()
			}
		}
	})
	for err := range p.verdicts(ctx, c.Readiness) {
		p.ready.Store(err == nil)
		if err == nil {
			p.logf("is ready")
		} else {
			p.logf("is not ready: %v", err)
		}
	}
}

// verdicts runs a probe until ctx is canceled. It yields a result whenever a series of successes or
// failures reaches the probe's threshold. The defaults are those of Kubernetes.
func (p *pod) verdicts(ctx context.Context, pr probe) iter.Seq[error] {
	return func(yield func(error) bool) {
		var successes, failures int
		for delay := seconds(pr.InitialDelaySeconds); pause(ctx, delay); {
			next := time.Now().Add(seconds(cmp.Or(pr.PeriodSeconds, 10)))
			_, err := p.get(ctx, pr.HTTPGet.Port, pr.HTTPGet.Path, seconds(cmp.Or(pr.TimeoutSeconds, 1)))
			if err == nil {
				successes++
				failures = 0
			} else {
				failures++
				successes = 0
			}
			reached := successes == cmp.Or(pr.SuccessThreshold, 1) || failures == cmp.Or(pr.FailureThreshold, 3)
			if reached && ctx.Err() == nil && !yield(err) {
				return
			}
			delay = time.Until(next)
		}
	}
}

// get requests a path from outside the pod. If the status is not 200, it returns both the body and
// an error.
func (p *pod) get(ctx context.Context, port portRef, path string, timeout time.Duration) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.addr(port)+path, nil)
	if err != nil {
		return "", err
	}
	client := http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", path, response.Status, strings.TrimSpace(string(body)))
	}
	return string(body), err
}

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }

// pause waits for d, and reports whether ctx is still active.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
