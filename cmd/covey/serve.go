package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/node"
)

type serveCmd struct {
	Config     string `help:"Configuration file in TOML format (default: /etc/covey/covey.toml, if it exists and --data is not given)." placeholder:"FILE"`
	Data       string `help:"Data directory, created if missing (default: COVEY_NODE_DATA, then [node] data in the configuration file, then /var/lib/covey, if it exists)." placeholder:"DIR"`
	Hostname   string `help:"Public host name of this node, such as mail.example.org, used in greetings, Received headers and DNS records (default: the system's host name)." placeholder:"NAME"`
	PortOffset int    `help:"Add this number to every default port, to run several nodes on one host." placeholder:"N"`

	Join       []string `help:"Join an existing cluster through the node at this address (its [listen] peer address, port 7947 by default). To give several addresses, repeat the flag or separate them with commas." placeholder:"HOST:PORT"`
	SecretFile string   `help:"File containing the cluster's shared secret (default: cluster.secret in the data directory)." placeholder:"FILE"`
	Init       bool     `help:"Create a new cluster from the nodes in --join. The first node listed creates it, unless one of the others already belongs to a cluster. The other nodes join it."`
	Replicas   int      `help:"Number of replicas of each mailbox shard: 1, 3 or 5." placeholder:"N"`
}

// flags returns the configuration keys set on the command line.
func (c *serveCmd) flags() map[string]string {
	given := make(map[string]string)
	if c.Hostname != "" {
		given["node.hostname"] = c.Hostname
	}
	if len(c.Join) > 0 {
		given["cluster.join"] = strings.Join(c.Join, ",")
	}
	if c.SecretFile != "" {
		given["cluster.secret_file"] = c.SecretFile
	}
	if c.Init {
		given["cluster.init"] = "true"
	}
	if c.Replicas != 0 {
		given["cluster.replicas"] = strconv.Itoa(c.Replicas)
	}
	return given
}

// Validate is called by kong to check the command line.
func (c *serveCmd) Validate() error {
	const highest = 9925 // the highest default port (metrics)
	if limit := 1<<16 - 1 - highest; c.PortOffset < 0 || c.PortOffset > limit {
		return fmt.Errorf("--port-offset must be from 0 to %d", limit)
	}
	return nil
}

// Run runs a node until ctx is canceled. Cancellation during startup is not an error.
func (c *serveCmd) Run(ctx context.Context, io stdio) error {
	return c.runWith(ctx, io, func(*node.Config) {})
}

func (c *serveCmd) runWith(ctx context.Context, io stdio, adjust func(*node.Config)) (err error) {
	// A SIGHUP during startup waits in the channel, because the node may have read the old files.
	reload := make(chan os.Signal, 1)
	signal.Notify(reload, syscall.SIGHUP)
	defer signal.Stop(reload)
	notify := newNotifier(io.env.get("NOTIFY_SOCKET"))
	defer func() {
		if err != nil {
			notify.status("Failed: " + err.Error())
		}
	}()
	src := configSource{file: c.Config, data: c.Data, offset: c.PortOffset, flags: c.flags(), getenv: io.env.lookup, standard: standardPaths()}
	var explicit fileConfig
	cfg, err := src.loadInto(&explicit)
	if err != nil {
		return err
	}
	if err := checkFinalizeSpelling(io.env); err != nil {
		return err
	}
	if err := src.checkDataPresent(cfg); err != nil {
		return err
	}
	cfg.MayRehearse = c.PortOffset != 0 && !explicit.set["node.drop"]
	if c.PortOffset != 0 && explicit.Node.Drop != "" && node.Restored(cfg.Node.Data) { // the variable may be meant for sendmail
		io.warn("this restored node picks up the host mail in %s: if it is a rehearsal, stop it and unset [node] drop and %s", cfg.Node.Drop, drop.DirVariable)
	}
	if src.ignoresStandardFile(cfg.Node.Data) {
		io.warn("ignoring %s because a data directory was specified: add --config %[1]s to use it", src.standard.file)
	} else if file := filepath.Join(cfg.Node.Data, "covey.toml"); c.Config == "" && exists(file) { // written by covey init
		io.warn("ignoring %s: add --config %[1]s to use it", file)
	}
	cfg.Version = programVersion()
	cfg.Files, cfg.HostTimeZone = openFiles(), hostTimeZone
	adjust(&cfg)
	cfg.Getenv = io.env.get
	cfg.Limits.Memory = cfg.Limits.MemoryLimit()
	defer limitHeap(io.env, cfg.Limits.Memory)()
	// Log to standard error, so that standard output has only the lines that scripts wait for.
	log := logger(io.err, cfg.Node.Debug)
	cfg.Logger = log
	isNew := !hasNode(cfg.Node.Data) || lastStart(cfg.Node.Data).New
	defer func() {
		if err := restoreOwner(cfg.Node.Data); err != nil {
			log.Warn("cannot restore the owner of files that root created in the data directory", "err", err)
		}
	}()
	n, err := startServing(ctx, cfg, notify)
	if isNew && err != nil && hasNode(cfg.Node.Data) { // the node was created, even though it did not start
		fmt.Fprintln(io.err, newNodeNotice(cfg))
		c.recordStart(src, cfg, isNew)
	}
	switch {
	case err != nil && ctx.Err() != nil: // startup can wait indefinitely for other nodes
		log.Info("stopped during startup", "err", err)
		return nil
	case errors.Is(err, node.ErrLocked):
		return fmt.Errorf("%w (the path comes from %s)", err, src.dataOrigin())
	case err != nil:
		return withOwnerHint(err, cfg.Node.Data)
	}
	var tuner sync.WaitGroup
	defer tuner.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tuner.Go(func() { newGCTuner().run(ctx, io.env) })
	for _, l := range n.Listening() {
		fmt.Fprintf(io.out, "listening %s %s\n", l.Service, l.Address)
	}
	fmt.Fprintln(io.out, "ready")
	notify("READY=1")
	if isNew {
		fmt.Fprintln(io.err, newNodeNotice(cfg)+nextSteps(src, cfg))
	} else if notJoined(ctx, cfg) {
		fmt.Fprintf(io.err, notJoinedNotice, cfg.Node.Data)
	}
	c.recordStart(src, cfg, false)
	if isNew && len(cfg.Cluster.Join) > 0 {
		dataFlags{Data: cfg.Node.Data, env: io.env}.warnOfMissingJoin(ctx, io)
	}
	return keepRunning(ctx, n, cfg, notify, reload)
}

// testSegmentVariable sets the size of log segments in bytes, ignoring the minimum of [limits]
// segment_size. It is only for tests, which use it to get many segments from little mail.
const testSegmentVariable = "COVEY_TEST_SEGMENT_SIZE"

// startServing starts the node of covey serve, and reports its progress.
func startServing(ctx context.Context, cfg node.Config, notify notifier) (_ *node.Node, err error) {
	stopExtending := notify.extendStart(ctx)
	defer stopExtending()
	defer notify.status("")
	sys := node.System{Progress: func(step string) { notify.status("Starting: " + step) }}
	if text := cfg.Getenv(testSegmentVariable); text != "" {
		if sys.SegmentSize, err = strconv.ParseInt(text, 10, 64); err != nil {
			return nil, fmt.Errorf("%s is %q: expected a number of bytes", testSegmentVariable, text)
		}
		cfg.Logger.Warn(testSegmentVariable+" is set: use it only for tests", "bytes", sys.SegmentSize)
	}
	return node.StartOn(ctx, cfg, sys)
}

// keepRunning waits until ctx is canceled or the node fails, and stops the node. It restarts the node
// when a recovery requires that, and reloads its certificates on a signal.
func keepRunning(ctx context.Context, n *node.Node, cfg node.Config, notify notifier, reload <-chan os.Signal) error {
	for {
		select {
		case <-ctx.Done():
			notify("STOPPING=1")
		case <-n.Failed():
		case <-reload:
			if err := n.ReloadCertificates(); err != nil {
				cfg.Logger.Warn("cannot reload a certificate; keeping the old one", "err", err)
			} else {
				cfg.Logger.Info("reloaded the certificates; changes to the configuration need a restart")
			}
			continue
		}
		n.PinPorts(&cfg.Listen)
		err := n.Stop()
		if !errors.Is(err, node.ErrRestart) {
			return err
		}
		if n, err = startServing(ctx, cfg, notify); err != nil {
			if ctx.Err() != nil { // the next start continues the recovery
				return nil
			}
			return err
		}
	}
}

// openFiles raises the open file limit as far as possible without privileges and returns it, or 0
// if it is unknown.
func openFiles() int {
	var lim syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &lim); err != nil {
		return 0
	}
	if raised := (syscall.Rlimit{Cur: lim.Max, Max: lim.Max}); syscall.Setrlimit(syscall.RLIMIT_NOFILE, &raised) == nil {
		lim = raised
	}
	return int(min(lim.Cur, math.MaxInt32))
}
