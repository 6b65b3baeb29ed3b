package paper

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/thirdparty"
)

// ErrMissing means that the comparison cannot run because the machine lacks a prerequisite. The
// wrapping error lists what is missing and how to get it.
var ErrMissing = errors.New("missing prerequisites")

// checkPrerequisites returns an error that wraps ErrMissing and lists everything that is missing.
// It downloads packages to the cache where it can, but installs nothing.
func checkPrerequisites(ctx context.Context, c *Config) error {
	var missing []string
	switch {
	case runtime.GOOS != "linux":
		missing = append(missing, "Linux: the nodes run in Linux namespaces")
	case os.Geteuid() != 0:
		missing = append(missing, "root, for network namespaces and control groups: run it with sudo")
	default:
		missing = slices.Concat(missingTools(ctx), c.missingAgent(), c.missingDisk())
	}
	if len(missing) == 0 { // otherwise downloading is pointless
		if err := os.MkdirAll(c.Cache, 0o755); err != nil {
			return err
		}
		c.Say("packages for the other mail systems are cached in " + c.Cache)
		seen := make(map[string]bool)
		for _, name := range c.Systems {
			c.Say("checking prerequisites for " + name)
			if err := systemOf(name).fetch(ctx, c.Cache); err != nil && !seen[err.Error()] {
				seen[err.Error()] = true
				missing = append(missing, fmt.Sprintf("for %s: %v", name, err))
			}
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if len(missing) > 0 {
		return fmt.Errorf("%w:\n  %s", ErrMissing, strings.Join(missing, "\n  "))
	}
	return nil
}

// missingTools lists the missing prerequisites that all systems share.
func missingTools(ctx context.Context) (missing []string) {
	if _, err := exec.LookPath("ip"); err != nil {
		missing = append(missing, "the ip command: apt-get install iproute2")
	}
	probe := exec.CommandContext(ctx, "true")
	isolate(probe)
	if err := probe.Run(); err != nil {
		missing = append(missing, fmt.Sprintf("namespaces (%v): a container needs --privileged", err))
	} else if len(missing) == 0 {
		missing = append(missing, missingNetwork(ctx)...)
	}
	if _, err := findCgroups(cgroupRoot, fmt.Sprint("covey-paper-probe-", os.Getpid())); err != nil {
		missing = append(missing, err.Error())
	}
	if thirdparty.Executable("/usr/bin/dpkg") {
		return missing
	}
	return append(missing, "dpkg: the other mail systems come from Debian packages")
}

// missingAgent checks that every user can execute the local delivery agent, as Postfix requires.
func (c *Config) missingAgent() []string {
	program := cmp.Or(c.Agent, c.Binary)
	st, err := os.Stat(program)
	if err == nil && st.Mode()&0o001 != 0 || !slices.ContainsFunc(c.Systems, func(name string) bool { return systemOf(name).needsUnixUsers }) {
		return nil
	}
	return []string{"a local agent that every user can execute: chmod 755 " + program}
}

// nodeSpace is the disk space needed per node. A Covey node reserves 64 MiB that it does not use
// for mail.
const nodeSpace = 256 << 20

// missingDisk checks that there is enough disk space for the nodes' data.
func (c *Config) missingDisk() []string {
	dir := cmp.Or(c.Dir, os.TempDir())
	free, err := durable.Free(dir)
	need := int64(slices.Max(c.Nodes)) * nodeSpace
	if err != nil {
		return []string{fmt.Sprintf("a directory for the nodes' data: %v; set TMPDIR to use another", err)}
	}
	if free < need {
		return []string{fmt.Sprintf("disk space for the nodes' data: %s has %d MiB free, but %d MiB are needed; set TMPDIR to use another directory", dir, free>>20, need>>20)}
	}
	return nil
}

// missingNetwork checks for bridge and veth support, using a temporary network namespace.
func missingNetwork(ctx context.Context) (missing []string) {
	for _, device := range []string{"type bridge", "type veth peer name probe2"} {
		probe := exec.CommandContext(ctx, "ip", strings.Fields("link add probe "+device)...)
		isolate(probe)
		if out, err := probe.CombinedOutput(); err != nil {
			missing = append(missing, fmt.Sprintf("a kernel with network devices of %s: %s", device, bytes.TrimSpace(out)))
		}
	}
	return missing
}
