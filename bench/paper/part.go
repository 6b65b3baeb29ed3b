package paper

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/covey-mail/covey/bench/paper/agent"
)

// PartCommand is the hidden subcommand of covey bench that must call Part with its arguments.
const PartCommand = "paper-part"

// A Process holds the arguments, environment and standard streams for Part.
type Process struct {
	Args   []string // the arguments after PartCommand
	Getenv func(string) string
	In     io.Reader
	Out    io.Writer
	Err    io.Writer
}

// Part runs one of the comparison's subprocesses: the lab, a node, or a local agent started by an
// MTA. It returns the exit status.
func Part(ctx context.Context, p Process) int {
	if len(p.Args) == 0 {
		p.Args = []string{""}
	}
	var err error
	switch name := p.Args[0]; {
	case agent.Knows(name):
		return agent.Run(ctx, agent.Call{Args: p.Args, Getenv: p.Getenv, In: p.In, Err: p.Err})
	case name == "lab":
		err = runLab(ctx, p)
	case name == "init":
		err = runInit(p.In)
	case name == "node":
		err = runNode(ctx, p)
	default:
		err = errors.New("this command is for internal use by covey bench paper")
	}
	if err != nil {
		fmt.Fprintln(p.Err, err)
		return 1
	}
	return 0
}
