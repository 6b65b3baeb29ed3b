package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/covey-mail/covey/bench"
	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/test/process"
)

// A build is the covey binary built from this tree, in a temporary directory that also holds the
// servers' data.
type build struct {
	options
	dir string
	bin string
}

func newBuild(o options) (*build, error) {
	parent := o.dir
	if parent == "" {
		parent = tempParent()
	}
	dir, err := os.MkdirTemp(parent, "covey-figures-")
	if err != nil {
		return nil, err
	}
	b := &build{options: o, dir: dir, bin: o.binary}
	err = os.Chmod(dir, 0o755) // Dovecot's processes run as other users
	if err == nil && b.bin == "" {
		b.bin, err = process.Build(dir)
	}
	if err != nil {
		return nil, errors.Join(err, b.remove())
	}
	return b, nil
}

func (b *build) remove() error { return os.RemoveAll(b.dir) }

// tempParent returns the temporary directory or, if that is in memory, the cache directory.
func tempParent() string {
	dir := os.TempDir()
	if thirdparty.InMemory(dir) {
		if cache, err := os.UserCacheDir(); err == nil && os.MkdirAll(cache, 0o755) == nil {
			return cache
		}
	}
	return dir
}

func (b *build) measureRow(ctx context.Context, r row) (rep report, err error) {
	rep = report{Row: r.name, Short: b.short, Machine: b.machine(), Began: time.Now().UTC().Truncate(time.Second)}
	l := &lab{options: b.options, row: r.name, dir: filepath.Join(b.dir, r.name), bin: b.bin}
	if err := os.Mkdir(l.dir, 0o755); err != nil {
		return rep, err
	}
	defer func() {
		l.stopAll()
		err = errors.Join(err, os.RemoveAll(l.dir))
	}()
	l.logf("%s", r.what)
	began := time.Now()
	rep.Figures, err = r.run(ctx, l)
	rep.Seconds = time.Since(began).Round(time.Second / 10).Seconds()
	return rep, errors.Join(err, ctx.Err())
}

// machine describes the machine and the software versions.
func (b *build) machine() string {
	s := fmt.Sprintf("%d × %s, %s MiB, %s %s, %s, %s, data on %s; covey %s", runtime.NumCPU(), cpuModel(), memory(),
		runtime.GOOS, thirdparty.Version("uname", "-r"), runtime.Version(), network(), filesystem(b.dir), cmp.Or(b.binary, thirdparty.Version("git", "describe", "--tags", "--always", "--dirty")))
	if thirdparty.Executable(thirdparty.DovecotBin) {
		s += "; dovecot " + thirdparty.Version(thirdparty.DovecotBin, "--version")
	}
	return s
}

func cpuModel() string { return procField("/proc/cpuinfo", "model name", "CPUs") }

func memory() string {
	kib, _, _ := strings.Cut(procField("/proc/meminfo", "MemTotal", "0 kB"), " ")
	var n int
	_, _ = fmt.Sscan(kib, &n) // 0 means unknown
	return fmt.Sprint(n / 1024)
}

// procField returns the value of the first "field: value" line in the named file, or fallback.
func procField(name, field, fallback string) string {
	f, err := os.Open(name)
	if err != nil {
		return fallback
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		if key, value, ok := strings.Cut(lines.Text(), ":"); ok && strings.TrimSpace(key) == field {
			return strings.TrimSpace(value)
		}
	}
	return fallback
}

// A lab is the environment for measuring one row (see the row type). Its directory is temporary.
type lab struct {
	options
	row   string
	dir   string
	bin   string
	stops []func()
}

// stopAll stops all servers, in reverse order of starting.
func (l *lab) stopAll() { l.stopSince(0) }

// stopSince stops the servers in l.stops[first:], in reverse order of starting.
func (l *lab) stopSince(first int) {
	for _, stop := range slices.Backward(l.stops[first:]) {
		stop()
	}
	l.stops = l.stops[:first]
}

// logf prints a progress message to standard error.
func (l *lab) logf(format string, args ...any) {
	fmt.Fprintf(os.Stderr, l.row+": "+format+"\n", args...)
}

// loadDuration returns the -duration flag if set, or else the default for a full or -short run.
func (l *lab) loadDuration(full, short time.Duration) time.Duration {
	switch {
	case l.duration > 0:
		return l.duration
	case l.short:
		return short
	}
	return full
}

// numConns returns the -conns flag if it is set, and otherwise the given default.
func (l *lab) numConns(full int) int {
	if l.conns > 0 {
		return l.conns
	}
	return full
}

// fullOrShort returns its first argument in a full run and its second in a -short run.
func (l *lab) fullOrShort(full, short int) int {
	if l.short {
		return short
	}
	return full
}

// covey starts a node in a new data directory and creates the accounts. The node has default
// settings, except for the per-address connection limit and the NAME=value entries in env.
func (l *lab) covey(ctx context.Context, accounts []thirdparty.Account, env ...string) (*server, error) {
	dir, err := os.MkdirTemp(l.dir, "data-")
	if err != nil {
		return nil, err
	}
	s, err := l.start(dir, env...)
	if err != nil {
		return nil, err
	}
	if _, err = s.node.Covey(ctx, "", "domain", "add", thirdparty.Domain); err == nil {
		_, err = s.node.Covey(ctx, thirdparty.Lines(accounts), "user", "import", "-")
	}
	return s, err
}

// start starts a node on an existing data directory, which need not be empty.
func (l *lab) start(dir string, env ...string) (*server, error) {
	return l.track(startCovey(l.bin, dir, env...))
}

// failuresAllowed is the fraction of operations that may fail. It allows for occasional POP3
// sessions that collide on a mailbox.
const failuresAllowed = 0.005

// load runs a load and logs its progress. Anything that would invalidate the results is returned as
// an error.
func (l *lab) load(ctx context.Context, cfg bench.Config) (*bench.Result, error) {
	const interval = 10 * time.Second
	cfg.ProgressEvery = interval
	cfg.Progress = func(p bench.Progress) {
		l.logf("%s %s %v: %d done, %.0f/s", cfg.Protocol, p.Phase, p.Elapsed.Round(time.Second), p.Done, p.Rate)
	}
	res, err := bench.Run(ctx, cfg)
	if err == nil {
		err = errors.Join(res.Err(), ctx.Err())
	}
	if err == nil && float64(res.Failed) > failuresAllowed*float64(res.Done) {
		err = fmt.Errorf("%d of %d operations failed: %s", res.Failed, res.Failed+res.Done, res.Failures[0].What)
	}
	if err == nil && res.Short > 0 {
		err = fmt.Errorf("%d sessions found too little mail", res.Short)
	}
	if err != nil {
		return nil, fmt.Errorf("%s to %s: %w", cfg.Protocol, cfg.Addr, err)
	}
	return res, nil
}

// filesystem names the file system that holds dir. This matters because fsync is free on an
// in-memory file system.
func filesystem(dir string) string {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		return "an unknown file system"
	}
	switch uint32(st.Type) {
	case 0xef53:
		return "ext4"
	case 0x01021994:
		return "tmpfs, IN MEMORY: these results do not reflect disk performance; use -dir"
	case 0x58465342:
		return "xfs"
	case 0x9123683e:
		return "btrfs"
	case 0x794c7630:
		return "overlayfs"
	}
	return fmt.Sprintf("file system type %#x", uint32(st.Type))
}

// limitedBinary returns a wrapper script for covey that puts each "covey serve" in its own cgroup
// with the given memory limit. It needs root. The cgroups are removed when the row ends.
func (l *lab) limitedBinary(limit int64) (string, error) {
	parent, limitFile, err := memoryCgroup()
	if err != nil {
		return "", err
	}
	prefix := filepath.Join(parent, "covey-figures-"+strconv.Itoa(os.Getpid())+"-")
	l.stops = append(l.stops, func() {
		groups, _ := filepath.Glob(prefix + "*") // the pattern is valid
		for _, dir := range groups {
			if err := os.Remove(dir); err != nil {
				l.logf("%v", err)
			}
		}
	})
	script := fmt.Sprintf(`#!/bin/sh -e
if [ "$1" = serve ]; then
	group='%s'$$
	mkdir "$group"
	echo %d >"$group/%s"
	echo $$ >"$group/cgroup.procs"
fi
exec '%s' "$@"
`, prefix, limit, limitFile, l.bin)
	name := filepath.Join(l.dir, "covey-limited")
	return name, os.WriteFile(name, []byte(script), 0o755)
}

// memoryCgroup returns where memory cgroups can be created, and the file that holds their limit.
func memoryCgroup() (parent, limitFile string, err error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", "", err
	}
	for line := range strings.Lines(string(own)) {
		if _, path, ok := strings.Cut(strings.TrimSpace(line), ":memory:"); ok {
			return filepath.Join("/sys/fs/cgroup/memory", path), "memory.limit_in_bytes", nil
		}
	}
	// In cgroup v2, only the root group can contain both processes and child groups with limits.
	return "/sys/fs/cgroup", "memory.max", nil
}

// A server is a running server under test.
type server struct {
	thirdparty.Server
	node *process.Node // nil unless the server is Covey
}

// startCovey starts a node on a data directory. The node has default settings, except for the
// per-address connection limit and the NAME=value entries in env.
func startCovey(bin, dir string, env ...string) (*server, error) {
	n, err := process.Launch(bin, dir, append([]string{"COVEY_LIMITS_PER_ADDRESS=4000"}, env...)...)
	if err != nil {
		return nil, err
	}
	stop := sync.OnceFunc(func() {
		if n.Stop() != nil {
			n.Kill()
		}
	})
	addr := make(map[string]string)
	for _, p := range []string{"smtp", "submission", "submissions", "lmtp", "pop3", "pop3s", "imap", "imaps", "metrics"} {
		addr[p] = n.Addr(p)
	}
	return &server{thirdparty.Server{Name: "covey", PID: n.PID(), Addr: addr, Dir: dir, Stop: stop, State: n.State}, n}, nil
}

// peerServer wraps a server that Covey is compared with.
func peerServer(s *thirdparty.Server, err error) (*server, error) {
	if err != nil {
		return nil, err
	}
	return &server{Server: *s}, nil
}
