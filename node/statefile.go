package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/node/control"
)

// maxStateFile is the size limit of a JSON state file, in bytes.
const maxStateFile = 8 << 20

// readStateFile decodes a JSON file written by saveStateFile. A missing file is not an error.
func (n *Node) readStateFile(name string, list any) error {
	b, err := durable.ReadFile(n.sys.FS, n.dataDir.Path(name), maxStateFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(b, list)
	}
	return err
}

// saveStateFile writes the result of encode to a file in the data directory whenever it has
// changed. It checks on each tick, and a last time when ctx is canceled.
func (n *Node) saveStateFile(ctx context.Context, name string, tick <-chan time.Time, encode func() ([]byte, error)) {
	last := []byte("[]") // an empty list needs no file
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-tick:
		}
		job.Do(ctx, func() {
			b, err := encode()
			if err == nil && !bytes.Equal(b, last) {
				err = durable.WriteFile(n.sys.FS, n.dataDir.Path(name), b, 0o600)
			}
			if err != nil {
				job.Fail(ctx, err)
				n.log.Warn("cannot save state file", "file", name, "err", err)
				return
			}
			last = b
		})
	}
}

// encodeList encodes list as JSON, dropping elements from the front until it fits in maxStateFile.
func encodeList[T any](list []T) ([]byte, error) {
	list = append([]T{}, list...) // encode nil as []
	for {
		b, err := json.Marshal(list)
		if err != nil || len(b) <= maxStateFile {
			return b, err
		}
		list = list[(len(list)+1)/2:]
	}
}

const (
	retriesName = "retries.json"
	// retriesInterval is how often the file is saved. After a crash, messages that were deferred
	// during the last interval may be stored twice.
	retriesInterval = 5 * time.Second
)

// loadRetries restores the record of deferred messages, which is used to recognize their retries.
func (n *Node) loadRetries() {
	var list []delivery.Retry
	if err := n.readStateFile(retriesName, &list); err != nil {
		n.log.Warn("cannot load the record of deferred messages: some of their retries may be stored twice", "err", err)
		return
	}
	n.delivery.Restore(list)
}

// runRetries keeps the file up to date until ctx is canceled.
func (n *Node) runRetries(ctx context.Context, tick <-chan time.Time) {
	n.saveStateFile(ctx, retriesName, tick, func() ([]byte, error) { return encodeList(n.delivery.Retries()) })
}

const (
	namesName     = "names.json"
	namesInterval = time.Minute
)

// loadNames restores the other nodes' host names, so that they are known even if a node is down.
func (n *Node) loadNames() {
	var list []control.Named
	if err := n.readStateFile(namesName, &list); err != nil {
		n.log.Warn("cannot load the saved host names of other nodes", "err", err)
		return
	}
	n.control.Remember(list)
}

// savedHostnames returns a lookup in the names file of a stopped node. The names are only for display,
// so an unreadable file counts as empty.
func savedHostnames(path string) func(covey.NodeID) string {
	var list []control.Named
	if b, err := durable.ReadFile(durable.OS(), path, maxStateFile); err == nil {
		_ = json.Unmarshal(b, &list)
	}
	return func(id covey.NodeID) string {
		for _, n := range list {
			if n.Node == id {
				return n.Name
			}
		}
		return ""
	}
}

// runNames keeps the file up to date until ctx is canceled.
func (n *Node) runNames(ctx context.Context, tick <-chan time.Time) {
	// Exchange names right away, because a node that dies can no longer be asked.
	for pause := time.Second; pause < namesInterval/4; pause *= 2 {
		if len(n.control.Names(ctx)) == len(n.engine.directory.Nodes()) || !ctxtime.Sleep(ctx, pause) {
			break
		}
	}
	n.saveStateFile(ctx, namesName, tick, func() ([]byte, error) { return encodeList(n.control.Names(ctx)) })
}
