// Package agent is the command line of the local delivery agents that the MTAs in the paper's
// systems run for each message. It is separate from package paper to keep the binary small, because
// every delivery pays for the program's startup time.
//
//	module VERSION DIR [SENDER RECIPIENT]
//	earthlink DATABASE DIR NODE SERVER/… SENDER RECIPIENT
//
// DIR is the node's directory. Postfix passes the envelope in the environment instead of in
// arguments.
package agent

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/covey-mail/covey/bench/paper/earthlink"
	"github.com/covey-mail/covey/bench/paper/module"
)

// A Call is one invocation of an agent.
type Call struct {
	Args   []string
	Getenv func(string) string
	In     io.Reader // the message
	Err    io.Writer
}

// Names of subdirectories in a node's directory. The Waiting directory has one file for each agent
// that is blocked on NFS, and the Home directory holds the mailboxes.
const (
	Waiting = "waiting"
	Home    = "home"
)

// Source returns the data source name for the account database at addr. It enables client-side
// parameter interpolation, so that a query takes one round trip instead of three, as it would in C.
func Source(addr string) string { return "root@tcp(" + addr + ")/mail?interpolateParams=true" }

// Knows reports whether name is the name of an agent.
func Knows(name string) bool { return name == "module" || name == "earthlink" }

// Run delivers the message and returns the exit code for the MTA (sysexits.h).
func Run(ctx context.Context, c Call) int {
	code, err := c.run(ctx)
	if err != nil {
		fmt.Fprintln(c.Err, err)
	}
	return code
}

func (c Call) run(ctx context.Context) (int, error) {
	a := c.Args
	switch {
	case len(a) == 3 && a[0] == "module":
		a = append(a, c.Getenv("SENDER"), c.Getenv("RECIPIENT"))
		fallthrough
	case len(a) == 5 && a[0] == "module":
		version, err := strconv.Atoi(a[1])
		if err != nil {
			return module.TryAgain, fmt.Errorf("version %q: %w", a[1], err)
		}
		return module.Agent{Version: version, Dir: a[2], From: a[3], To: a[4]}.Deliver(ctx, c.In)
	case len(a) == 7 && a[0] == "earthlink":
		node, err := strconv.Atoi(a[3])
		if err != nil {
			return module.TryAgain, fmt.Errorf("node %q: %w", a[3], err)
		}
		return earthlink.Agent{
			Source: Source(a[1]), Node: node, Nodes: strings.Split(a[4], "/"), Dir: a[2], Home: filepath.Join(a[2], Home), Waiting: filepath.Join(a[2], Waiting),
			From: a[5], To: a[6],
		}.Deliver(ctx, c.In)
	}
	return module.TryAgain, fmt.Errorf("invalid agent arguments %q", c.Args)
}
