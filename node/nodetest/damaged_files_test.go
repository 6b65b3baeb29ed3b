package nodetest

import (
	"bytes"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node/admin"
)

// A fileChange returns a file's new content, or nil to delete it.
type fileChange func([]byte) []byte

func withFileDeleted([]byte) []byte     { return nil }
func withFileZeroed(data []byte) []byte { return make([]byte, len(data)) }

// withLastPEMBitFlipped leaves a certificate or an Ed25519 key well-formed.
func withLastPEMBitFlipped(data []byte) []byte {
	block, _ := pem.Decode(data)
	block.Bytes[len(block.Bytes)-1] ^= 1
	return pem.EncodeToMemory(block)
}

func (change fileChange) apply(t *testing.T, path string) (undo func()) {
	t.Helper()
	old, err := os.ReadFile(path)
	noError(t, err)
	noError(t, os.Remove(path))
	if data := change(old); data != nil {
		noError(t, os.WriteFile(path, data, 0o600))
	}
	return func() { noError(t, os.WriteFile(path, old, 0o600)) }
}

func newestSegmentOf(t *testing.T, n *Node) string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(n.Config.Node.Data, "log", "0*"))
	noError(t, err)
	return slices.Max(names)
}

func TestStartWithDamagedReplaceableFiles(t *testing.T) {
	takesLong(t)
	simtime.Test(t, func(t *testing.T) {
		n := Started(t, 1, Options{Shards: 1}).Nodes()[0]
		path := func(name string) string { return filepath.Join(n.Config.Node.Data, name) }
		for _, tt := range []struct {
			file   string
			change fileChange
			state  string
		}{
			{"tls/cert.pem", withFileZeroed, "\x00"},
			{"tls/cert.pem", withLastPEMBitFlipped, ""},
			{"tls/key.pem", withFileZeroed, `[{"`},
			{"tls/key.pem", withFileDeleted, "[null]"},
		} {
			n.Stop()
			tt.change.apply(t, path(tt.file))
			for _, name := range []string{"retries", "names", "disk", "scrub", "stats", "erase", "mta-sts", "contact"} {
				noError(t, os.WriteFile(path(name+".json"), []byte(tt.state), 0o600))
			}
			before, err := os.ReadFile(path("tls/cert.pem"))
			noError(t, err)
			n.Start()
			after, err := os.ReadFile(path("tls/cert.pem"))
			noError(t, err)
			if bytes.Equal(before, after) {
				t.Errorf("after damage to %s, the certificate was not replaced", tt.file)
			}
		}
		sendToAll(n, "works")
	})
}

func TestDamagedIdentityNamesTheRepair(t *testing.T) {
	takesLong(t)
	simtime.Test(t, func(t *testing.T) {
		const replace = "covey node replace OLD NEW"
		n := Started(t, 3, Options{Shards: 1}).Nodes()[2]
		n.Stop()
		path := func(name string) string { return filepath.Join(n.Config.Node.Data, name) }
		secret, err := os.ReadFile(n.Config.Cluster.SecretFile)
		noError(t, err)
		n.Config.Cluster.SecretFile = path("own.secret")
		noError(t, os.WriteFile(path("own.secret"), secret, 0o600))
		for _, tt := range []struct {
			path          string
			change        fileChange
			cause, advice string
		}{
			{newestSegmentOf(t, n), func(b []byte) []byte { return append([]byte{^b[0]}, b[1:]...) }, "segment", replace},
			{path("node.toml"), withFileZeroed, "node.toml", replace},
			{path("node.toml"), withFileDeleted, "node.toml", "covey restore"},
			{path("node.key"), withFileZeroed, "node.key", replace},
			{path("node.key"), withLastPEMBitFlipped, "node.key", replace},
			{path("node.key"), withFileDeleted, "node.key", replace},
			{path("lineage.json"), withFileZeroed, "lineage.json", replace},
			{path("own.secret"), withFileZeroed, "own.secret", "copy it from"},
			{path("own.secret"), withFileDeleted, "own.secret", "copy it from"},
		} {
			undo := tt.change.apply(t, tt.path)
			wantMention(t, "the start", n.TryStart(t.Context()), tt.cause, tt.advice)
			n.Kill()
			undo()
		}
		n.Start()
	})
}

// snapshotDatabases is like snapshotRunning, but leaves the node's identity and newest segment current.
func snapshotDatabases(t *testing.T, n *Node) (putBack func()) {
	revert := snapshotRunning(t, n)
	return func() {
		dir := n.Config.Node.Data
		for _, path := range []string{newestSegmentOf(t, n), filepath.Join(dir, "node.toml"), filepath.Join(dir, "lineage.json")} {
			undo := fileChange(withFileDeleted).apply(t, path)
			defer undo()
		}
		revert()
	}
}

// A segment that has lost its end looks like a torn write. Its node can then form a majority with one
// that never had those entries, and only the third node still has the mail.
func TestRejoinAfterAnotherNodeLostTheEndOfItsLog(t *testing.T) {
	takesLong(t)
	const subject = "only-on-two-nodes"
	for _, name := range []string{"cut", "zeroed"} {
		runSimulated(t, name, func(t *testing.T) {
			c := Started(t, 3, Options{Shards: 2})
			damaged, behind, sound := c.nodes[0], c.nodes[1], c.nodes[2]
			p := splitPair{c, sound, damaged}
			sendToAll(sound, "before")
			p.awaitThreeVoters(sound)
			behind.Stop()
			undoCheckpoints := snapshotDatabases(t, damaged) // a database that is ahead of the log reveals the loss
			sendToAll(sound, subject)
			awaitAllInboxes(sound, "before", subject)
			damaged.Kill()
			sound.Kill()
			undoCheckpoints()
			fileChange(func(data []byte) []byte {
				end := bytes.Index(data, []byte(subject))
				if name == "cut" {
					return data[:end]
				}
				clear(data[end:])
				return data
			}).apply(t, newestSegmentOf(t, damaged))

			started := make(chan error)
			go func() { started <- behind.TryStart(t.Context()) }()
			noError(t, errors.Join(damaged.TryStart(t.Context()), <-started))
			want := []string{"before"}
			awaitAllInboxes(damaged, want...)
			if name == "cut" { // otherwise the sound node has the longest log
				sendToAll(damaged, "after")
				want = append(want, "after")
			}
			sound.Start()
			awaitAlarm(damaged, sound.Name(), "covey cluster rejoin")
			sound.Kill()

			was := sound.Name()
			if r := p.rejoin(); !r.Renewed || r.Replace != was {
				t.Errorf("report: %+v", r)
			}
			p.expectAll(append(want, subject)...)
			sound.Start()
			c.WaitFor("the node is replaced", func() bool {
				m, err := Run(t.Context(), damaged, ops.NodeReplace, admin.NodeRequest{Node: was, By: sound.Name()})
				return err == nil && m.Done
			})
			awaitNoAlarm(c.nodes...)
		})
	}
}
