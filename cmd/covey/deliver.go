package main

import (
	"context"
	"os/signal"
	"reflect"
	"slices"
	"strings"
	"syscall"

	"github.com/alecthomas/kong"

	"github.com/covey-mail/covey/internal/lda"
)

// deliverCmd exists only for the help and the manual page. The delivery agent parses its own
// command line, because MTAs pass it options meant for other agents.
type deliverCmd struct {
	Recipients []string `arg:"" optional:"" name:"recipient" help:"Recipient address (default: the RECIPIENT environment variable)."`
}

// Help returns the end of the command's help.
func (deliverCmd) Help() string {
	return "The separate covey-deliver binary is equivalent to this command and starts faster. Exit codes: " + strings.ReplaceAll(lda.ExitCodes, "\n", " ")
}

// deliver runs the local delivery agent. Its exit codes and output are meant for MTAs.
func deliver(ctx context.Context, args []string, io stdio) int {
	signal.Ignore(syscall.SIGPIPE) // the exit code matters even if nobody reads the output
	return lda.Run(ctx, lda.Invocation{
		Name: "covey deliver", Version: programVersion(), Args: args, Getenv: io.env.lookup,
		In: io.in, Out: io.out, Err: io.err,
	})
}

// describeDeliver adds the delivery agent's flags to the help and the manual page.
func describeDeliver(app *kong.Application) {
	i := slices.IndexFunc(app.Children, func(n *kong.Node) bool { return n.Name == "deliver" })
	node := app.Children[i]
	for _, f := range lda.Flags() {
		if f.Help == "" || f.Long == "help" || f.Long == "version" { // every command has these
			continue
		}
		v := &kong.Value{Name: f.Long, Help: f.Help, Tag: &kong.Tag{}, Target: reflect.ValueOf(new(string)).Elem()}
		if f.Value == "" {
			v.Target = reflect.ValueOf(new(bool)).Elem()
		}
		if strings.Contains(f.Value, "|") {
			v.Enum = strings.ReplaceAll(f.Value, "|", ",")
		}
		v.Flag = &kong.Flag{Value: v, Short: rune(f.Short), PlaceHolder: f.Value}
		node.Flags = append(node.Flags, v.Flag)
	}
}
