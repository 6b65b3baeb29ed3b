package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/covey-mail/covey/node"
)

type serveCmd struct {
	Config     string `help:"Configuration file (TOML); without this and --data, /etc/covey/covey.toml if it is there." placeholder:"FILE"`
	Data       string `help:"Data folder; made if it is not there. Without it COVEY_NODE_DATA, that of the configuration, or /var/lib/covey if it is there." placeholder:"DIR"`
	PortOffset int    `help:"Number added to each default port, for several nodes on one host." placeholder:"N"`

	Join       []string `help:"Join the cluster of the node at this peer address; may be given again, or as a list with commas." placeholder:"HOST:PORT"`
	SecretFile string   `help:"File with the secret that all nodes of a cluster share; by default cluster.secret in the data folder." placeholder:"FILE"`
	Init       bool     `help:"Make a cluster of the nodes in --join, if this is the first of them and none of the others has one."`
	Replicas   int      `help:"Replicas wanted of each mailbox shard: 1, 3 or 5." placeholder:"N"`
}

// flags returns the keys of the configuration that the command line gives.
func (c *serveCmd) flags() map[string]string {
	given := make(map[string]string)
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

// Validate implements kong's check of a command line.
func (c *serveCmd) Validate() error {
	const highest = 9925 // of the default ports, that of metrics
	if most := 1<<16 - 1 - highest; c.PortOffset < 0 || c.PortOffset > most {
		return fmt.Errorf("--port-offset: want a number from 0 to %d", most)
	}
	return nil
}

// Run serves until ctx ends. That may be while the node starts, and is no error then
// either.
func (c *serveCmd) Run(ctx context.Context, io stdio) error {
	from := source{file: c.Config, data: c.Data, offset: c.PortOffset, flags: c.flags(), getenv: os.LookupEnv, usual: usualPlaces()}
	cfg, err := from.load()
	if err != nil {
		return err
	}
	if from.passesOver(cfg.Node.Data) {
		io.warn("%s is not read, as the data folder is named: add --config %[1]s if it is meant", from.usual.file)
	}
	cfg.Version = programVersion()
	cfg.Files = openFiles()
	cfg.Limits.Memory = cfg.Limits.MemoryLimit()
	defer limitHeap(cfg.Limits.Memory)()
	// To standard error, so that standard output has only the lines that a script
	// waits for.
	log := logger(io.err, cfg.Node.Debug)
	cfg.Logger = log
	fresh := !hasNode(cfg.Node.Data) || howStarted(cfg.Node.Data).New
	defer func() {
		if err := giveBack(cfg.Node.Data); err != nil {
			log.Warn("files in the data folder belong to root", "err", err)
		}
	}()
	n, err := node.Start(ctx, cfg)
	if fresh && err != nil && hasNode(cfg.Node.Data) { // whatever kept it from serving
		fmt.Fprintln(io.err, newNode(cfg))
		c.remember(from, cfg, fresh)
	}
	switch {
	case err != nil && ctx.Err() != nil: // it may wait for other nodes for as long as there are none
		log.Info("told to stop before it served", "err", err)
		return nil
	case errors.Is(err, node.ErrLocked):
		return fmt.Errorf("%w (its path is from %s)", err, from.named())
	case err != nil:
		return withOwner(err, cfg.Node.Data)
	}
	var pacing sync.WaitGroup
	defer pacing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	pacing.Go(func() { newCollector().pace(ctx) })
	for _, l := range n.Listening() {
		fmt.Fprintf(io.out, "listening %s %s\n", l.Service, l.Address)
	}
	fmt.Fprintln(io.out, "ready")
	notify("READY=1")
	if fresh {
		fmt.Fprintln(io.err, newNode(cfg))
	} else if alone(ctx, cfg) {
		fmt.Fprintf(io.err, aloneText, cfg.Node.Data)
	}
	c.remember(from, cfg, false)
	select {
	case <-ctx.Done():
	case <-n.Failed():
	}
	notify("STOPPING=1")
	return n.Stop()
}

// openFiles returns how many files the process may have open, 0 for any number.
// It raises the limit first as far as that goes without privileges.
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

// notify tells systemd, if it started us, about the state of the service
// (sd_notify(3)). No one else is concerned when that does not succeed.
func notify(state string) {
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" {
		return
	}
	if strings.HasPrefix(path, "@") {
		path = "\x00" + path[1:]
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return
	}
	defer conn.Close()
	_, _ = conn.Write([]byte(state))
}
