// Command covey is a clustered mail server: one program that serves, administers
// and checks a node. Each subcommand has a file of its own; `covey help` lists
// them.
package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"github.com/covey-mail/covey/bench/paper"
)

// version is set by the linker; see programVersion.
var version string

type commands struct {
	Demo    demoCmd    `cmd:"" help:"Run one node on high ports in a temporary folder, with accounts to try."`
	Serve   serveCmd   `cmd:"" help:"Run a node."`
	Domain  domainCmd  `cmd:"" help:"Domains that mail is taken for."`
	User    userCmd    `cmd:"" help:"Accounts."`
	Alias   aliasCmd   `cmd:"" help:"Addresses that lead to others."`
	Passwd  passwdCmd  `cmd:"" help:"Set an account's password."`
	Node    nodeCmd    `cmd:"" help:"Nodes of the cluster."`
	Cluster clusterCmd `cmd:"" help:"Settings of the whole cluster."`
	Queue   queueCmd   `cmd:"" help:"Mail that waits: for other servers, and for shards that cannot take it."`
	Trace   traceCmd   `cmd:"" help:"Show what became of a message, on any node of the cluster."`
	Secret  secretCmd  `cmd:"" help:"The secret that the nodes of a cluster share."`
	Status  statusCmd  `cmd:"" help:"Show the state of the node."`
	Health  healthCmd  `cmd:"" help:"Exit with 0 if the node is ready, else say why not."`
	Deliver deliverCmd `cmd:"" help:"Hand a message on standard input to Covey, for an MTA."`
	Bench   benchCmd   `cmd:"" help:"Drive load at any mail server and measure it."`
	Check   checkCmd   `cmd:"" help:"Verify every checksum and invariant of a data folder."`
	Version versionCmd `cmd:"" help:"Print the version."`

	ShowVersion versionFlag `name:"version" help:"Print the version."`

	Completion completionCmd `cmd:"" help:"Print a script that has a shell complete covey's commands."`
	Complete   completeCmd   `cmd:"" hidden:"" help:"Print what a word may become, for such a script."`
	Manual     manualCmd     `cmd:"" hidden:"" help:"Print the manual page."`
	Sidecar    sidecarCmd    `cmd:"" hidden:"" help:"Deprecated; does nothing."`
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// A second signal kills, as without us. Some send the first twice at once: timeout(1)
	// tells the process, and then its group.
	context.AfterFunc(ctx, func() { time.AfterFunc(time.Second, stop) })
	os.Exit(run(ctx, os.Args[1:], stdio{os.Stdin, os.Stdout, os.Stderr}))
}

// run parses args and runs the subcommand. It returns the exit status: 0, 1 for
// a failure, 2 for a command line that makes no sense.
func run(ctx context.Context, args []string, io stdio) int {
	if len(args) > 0 && args[0] == "deliver" {
		return deliver(ctx, args[1:], io)
	}
	if len(args) > 1 && args[0] == "bench" && args[1] == paper.PartCommand {
		return paperPart(ctx, args[2:], io)
	}
	io.out, io.err = printer{w: io.out}, printer{w: io.err}
	if len(args) > 0 && args[0] == "help" {
		args = append(slices.Clone(args[1:]), "--help")
	}
	args = joinNegative(flagsLast(args))
	for _, w := range unknownVariables(os.Environ()) {
		io.warn("%s", w)
	}
	var cli commands
	exit := -1
	parser, err := kong.New(&cli, kong.Name("covey"), kong.Description("A clustered mail server."),
		kong.Writers(io.out, io.err), kong.Exit(func(code int) { exit = code }),
		kong.BindTo(ctx, (*context.Context)(nil)), kong.Bind(io))
	if err != nil {
		panic(err) // the command table above is wrong
	}
	describeDeliver(parser.Model)
	kctx, err := parser.Parse(args)
	if exit >= 0 {
		return exit
	}
	if err != nil {
		fmt.Fprintf(io.err, "covey: %s\nSee: covey help%s\n", explain(err, args), commandOf(err))
		return 2
	}
	err = kctx.Run()
	if errors.As(err, new(usageError)) {
		fmt.Fprintf(io.err, "covey: %v\nSee: covey help%s\n", err, commandOf(&kong.ParseError{Context: kctx}))
		return 2
	}
	if err != nil {
		fmt.Fprintf(io.err, "covey: %v\n", interrupted(ctx, err))
		return 1
	}
	return 0
}

// interrupted returns what to say of err if it comes of the end of ctx.
func interrupted(ctx context.Context, err error) error {
	why := context.Cause(ctx)
	switch {
	case why == nil:
		return err
	case errors.As(err, new(*url.Error)): // a node was asked for something
		return fmt.Errorf("%w: what was asked for may be done all the same", why)
	case errors.Is(err, context.Canceled) && !errors.Is(err, why):
		return why
	}
	return err
}

// programVersion returns what the linker was told, or else the version of the module,
// which go install leaves in the program.
func programVersion() string {
	if version != "" {
		return version
	}
	if b, ok := debug.ReadBuildInfo(); ok && b.Main.Version != "" && b.Main.Version != "(devel)" {
		return b.Main.Version
	}
	return "dev"
}

// joinNegative has --quota -1 be what --quota=-1 is: the parser takes -1 for a flag.
func joinNegative(args []string) []string {
	if i := slices.Index(args, "-1"); i > 0 && args[i-1] == "--quota" {
		return slices.Concat(args[:i-1], []string{"--quota=-1"}, args[i+1:])
	}
	return args
}

// commandOf returns the command that a command line was about, as far as it was
// understood, with a blank before it.
func commandOf(err error) string {
	var parse *kong.ParseError
	if !errors.As(err, &parse) || parse.Context == nil {
		return ""
	}
	name := ""
	for _, p := range parse.Context.Path {
		if p.Command != nil {
			name += " " + p.Command.Name
		}
	}
	return name
}
