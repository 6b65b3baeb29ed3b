package nodetest

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/covey-mail/covey"
)

// A diskCopy is a node's data directory at an earlier time, with what the node was then.
type diskCopy struct {
	dir        string
	number     int
	node       *Node
	id         covey.NodeID
	main       bool
	recoveries int // of the cluster, before the copy
}

// copyDisk adds a copy of a node's disk, taken while the node is running, stopped or killed.
func (s *historySchedule) copyDisk(n *Node) {
	dir := filepath.Join(s.t.TempDir(), "copy")
	state := []string{"running", "running", "stopped", "killed"}[s.rand.IntN(4)]
	number := len(s.copies)
	s.t.Logf("copy %d: node %d (%s), %s", number, n.number, n.Name(), state)
	switch state {
	case "stopped":
		n.Stop()
	case "killed":
		n.Kill()
	}
	s.WaitFor("the disk does not change during a copy", func() bool { return copyUnchanged(n.Config.Node.Data, dir) })
	s.copies = append(s.copies, diskCopy{dir: dir, number: number, node: n, id: n.ID(), main: n == s.main, recoveries: s.recoveries})
	if !n.Running() {
		n.Start()
		s.settle()
	}
	s.wantNoConflict()
}

// copyUnchanged copies a directory, and reports whether the copy is of a single moment. A node in this
// process cannot be frozen, and a rejoin cannot read the simulated disk, which has atomic copies.
func copyUnchanged(from, to string) bool {
	before, err := fileVersions(from)
	if err != nil || os.RemoveAll(to) != nil {
		return false
	}
	if exec.Command("cp", "-a", from, to).Run() != nil {
		return false
	}
	after, err := fileVersions(from)
	return err == nil && after == before
}

func fileVersions(dir string) (string, error) {
	var list strings.Builder
	err := filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		if err == nil {
			fmt.Fprintln(&list, name, info.Size(), info.ModTime())
		}
		return err
	})
	return list.String(), err
}
