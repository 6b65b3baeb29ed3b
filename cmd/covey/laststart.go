package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// startedFile is a file in the data directory that records how the node was last started, so that
// commands can tell the operator how to start it again. It is safe to delete.
const startedFile = "started.json"

// A startRecord is the content of startedFile.
type startRecord struct {
	Data    string `json:"data"` // used to recognize a copy of the directory
	Command string `json:"command"`
	New     bool   `json:"new,omitempty"` // the node has never been ready

	SecretFile string `json:"secret_file,omitempty"` // for commands that contact the cluster while the node is stopped

	Prepared bool `json:"prepared,omitempty"` // only covey init has run the node

	// From the command line, for covey doctor.
	Config     string `json:"config,omitempty"`
	Hostname   string `json:"hostname,omitempty"`
	PortOffset int    `json:"port_offset,omitempty"`
}

func (r startRecord) save() error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return durable.WriteFile(durable.OS(), filepath.Join(r.Data, startedFile), append(text, '\n'), 0o600)
}

// recordStart saves the command line of this start, and whether the node has yet to become ready.
func (c *serveCmd) recordStart(src configSource, cfg node.Config, isNew bool) {
	data := cfg.Node.Data
	record := startRecord{Data: data, Command: c.commandLine(src, data), New: isNew, Hostname: c.Hostname, PortOffset: c.PortOffset}
	if src.applyDefaults(); src.file != "" {
		record.Config = absolute(src.file)
	}
	if cfg.Cluster.SecretFile != "" {
		record.SecretFile = absolute(cfg.Cluster.SecretFile)
	}
	if err := record.save(); err != nil {
		cfg.Logger.Warn("cannot save the command line of this start", "err", err)
	}
}

// commandLine returns the command line for c, with absolute paths in its flags. It begins with the
// settings that came from the environment.
func (c *serveCmd) commandLine(src configSource, data string) (line string) {
	for _, name := range knownVariables() {
		if value, set := src.getenv(name); set && name != dataVariable {
			line += name + "=" + shellQuote(value) + " "
		}
	}
	line += src.serveCommand(data)
	add := func(flag, value string) { line += " " + flag + " " + shellQuote(value) }
	if c.Hostname != "" {
		add("--hostname", c.Hostname)
	}
	if c.PortOffset != 0 {
		add("--port-offset", strconv.Itoa(c.PortOffset))
	}
	if len(c.Join) > 0 {
		add("--join", strings.Join(c.Join, ","))
	}
	if c.SecretFile != "" {
		add("--secret-file", absolute(c.SecretFile))
	}
	if c.Init {
		line += " --init"
	}
	if c.Replicas != 0 {
		add("--replicas", strconv.Itoa(c.Replicas))
	}
	return line
}

// lastStart returns the record of the last start, or the zero value if there is none.
func lastStart(data string) (last startRecord) {
	const limit = 64 << 10
	text, err := durable.ReadFile(durable.OS(), filepath.Join(data, startedFile), limit)
	if err != nil || json.Unmarshal(text, &last) != nil {
		return startRecord{}
	}
	return last
}

// absolute returns the absolute form of path, or path itself on error.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

// shellQuote quotes s for a POSIX shell if necessary.
func shellQuote(s string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789%+,-./:=@_"
	if s != "" && strings.Trim(s, plain) == "" {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// sameDir reports whether two paths refer to the same existing directory.
func sameDir(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// hasNode reports whether the data directory contains a node.
func hasNode(data string) bool { return exists(filepath.Join(data, "node.toml")) }

// newNodeNotice tells the operator that a new node was created, in case the data directory was
// mistyped.
func newNodeNotice(cfg node.Config) string {
	text := "NEW NODE: created in " + cfg.Node.Data
	if len(cfg.Cluster.Join) > 0 {
		return "\n  " + text + ".\n"
	}
	text += ". It has no accounts or mail yet."
	if others := siblingNodes(cfg.Node.Data); len(others) > 0 {
		text += "\n  If you meant the existing node in " + strings.Join(others, " or ") + ", stop this one and start that one instead."
	}
	return "\n  " + text + "\n"
}

// nextSteps tells the operator of a new node which commands to run next.
func nextSteps(src configSource, cfg node.Config) string {
	data := ""
	if cfg.Node.Data != src.standard.data {
		data = " --data " + shellQuote(cfg.Node.Data)
	}
	if len(cfg.Cluster.Join) > 0 {
		return "\n  It has joined the cluster. Next, check the cluster's health:\n    covey status" + data + "\n"
	}
	return fmt.Sprintf(`
  Next, add your domain and an account, and list the DNS records to publish:
    covey domain add example.org%s
    covey user add alice@example.org%[1]s
    covey domain dns example.org%[1]s
`, data)
}

// notJoinedNotice is printed when --join is given to a node that has already formed its own
// cluster.
const notJoinedNotice = `
  NOT JOINED: the node in %s already has its own cluster, which includes none of the --join nodes.
  Only a new node can join: stop this one, move its data directory aside, and start it again.
  If this is a main node whose standby was removed or has yet to join, leave it as it is.

`

// notJoined reports whether the node is configured to join others but is the only member of its
// cluster.
func notJoined(ctx context.Context, cfg node.Config) bool {
	if len(cfg.Cluster.Join) == 0 || node.Restored(cfg.Node.Data) { // the others join a restored node
		return false
	}
	c := admin.NewClient(cfg.Node.Data)
	defer c.Close()
	s, err := ops.NodeStatus.Call(ctx, c, admin.Empty{})
	return err == nil && !s.Recovered && len(s.Peers) == 1 && !slices.Equal(cfg.Cluster.Join, []string{s.Peers[0].Address})
}

// siblingNodes returns up to three other data directories in the same parent directory as data.
// It skips the temporary directories of covey demo.
func siblingNodes(data string) (list []string) {
	const limit = 3
	entries, _ := os.ReadDir(filepath.Dir(data)) // on error, give no hint
	for _, e := range entries {
		if dir := filepath.Join(filepath.Dir(data), e.Name()); dir != data && len(list) < limit && !strings.HasPrefix(e.Name(), demoDirPrefix) && hasNode(dir) {
			list = append(list, dir)
		}
	}
	return list
}
