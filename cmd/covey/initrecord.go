package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/node"
)

// initRecordSuffix, appended to the path of a configuration file, names the record that covey init
// has set up a cluster with it. The record is one line with the path of the data directory. It is not
// a configuration key, because older versions reject unknown keys.
const initRecordSuffix = ".initialized"

// recordInit writes that record, unless it would be lost together with the data.
func recordInit(config, data string) error {
	if sameDir(filepath.Dir(config), data) {
		return nil
	}
	return writeConfig(config+initRecordSuffix, data+"\n", nil)
}

// checkDataPresent returns an error if starting the node would create a cluster in place of the one
// that covey init set up. It writes nothing, because a restore needs an empty directory.
func (s configSource) checkDataPresent(cfg node.Config) error {
	s.applyDefaults()
	data := cfg.Node.Data
	if s.file == "" || len(cfg.Cluster.Join) > 0 || hasNodeFiles(data) {
		return nil
	}
	const maxSize = 8 << 10
	record := s.file + initRecordSuffix
	text, err := durable.ReadFile(durable.OS(), record, maxSize)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("check whether this server already had a cluster: %w", err)
	}
	if recorded := strings.TrimSuffix(string(text), "\n"); recorded != data && !sameDir(recorded, data) {
		return nil
	}
	return fmt.Errorf("the data directory %s has no node, although covey init set up a cluster there: check that its disk is mounted. "+
		"If the data is lost, stop the service, and either run covey restore or set [cluster] join to a surviving node. "+
		"To start over without accounts or mail, delete %s", data, record)
}

// confirmNewCluster warns if init is about to create a cluster in place of one that it set up earlier. It asks
// only at a terminal, because scripts start over by emptying the data directory and running init again.
func (c *initCmd) confirmNewCluster(ctx context.Context, io stdio, src configSource, cfg node.Config) error {
	if src.checkDataPresent(cfg) == nil {
		return nil
	}
	io.warn("the cluster that covey init set up in %s is missing, so this creates a new one without its accounts and mail: check that the data disk is mounted", cfg.Node.Data)
	if !io.interactive() {
		return nil
	}
	return io.confirm(ctx, "This server will start over.")
}

// hasNodeFiles reports whether a data directory may hold a node or part of one. The node itself then
// resumes what was interrupted, or gives a more precise error.
func hasNodeFiles(data string) bool {
	entries, err := durable.OS().ReadDir(data)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return e.Name() == "node.toml" || e.Name() == "log" || filepath.Ext(e.Name()) == ".incomplete"
	})
}

// startRefusal returns why the stopped node would refuse to start, or nil.
func (s configSource) startRefusal(data string) error {
	if err := node.StartRefusal(data); err != nil {
		return err
	}
	cfg, err := s.load()
	if err != nil {
		return err
	}
	return s.checkDataPresent(cfg)
}
