// Command covey is a clustered mail server. The one binary runs, administers and checks a node. Run
// "covey help" for the list of subcommands.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"github.com/covey-mail/covey/bench/paper"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// version is set by the linker; see programVersion.
var version string

// commands is the command table. A new command also needs a place in overview.
type commands struct {
	Demo    demoCmd    `cmd:"" help:"Run a temporary node or cluster on unprivileged ports, with sample accounts and mail."`
	Init    initCmd    `cmd:"" help:"Set up a new server: write the configuration, create a domain and an account, and print the DNS records."`
	Serve   serveCmd   `cmd:"" help:"Run a node."`
	Apply   applyCmd   `cmd:"" help:"Create the domains, accounts, aliases, roles, settings and backup schedule that a file declares."`
	Domain  domainCmd  `cmd:"" help:"Manage domains."`
	User    userCmd    `cmd:"" help:"Manage accounts."`
	Export  exportCmd  `cmd:"" help:"Write the mail of an account or a domain to Maildirs or mbox files, with calendars and contacts."`
	Alias   aliasCmd   `cmd:"" help:"Manage aliases."`
	Passwd  passwdCmd  `cmd:"" help:"Set an account's password."`
	Node    nodeCmd    `cmd:"" help:"Manage the nodes of the cluster."`
	Cluster clusterCmd `cmd:"" help:"Manage cluster-wide settings."`
	Queue   queueCmd   `cmd:"" help:"Manage the outbound queue and delayed local deliveries."`
	Sending sendingCmd `cmd:"" help:"Manage the sending limits of accounts, and accounts that are on hold."`
	Import  importCmd  `cmd:"" help:"Import mail from a Maildir, mbox files or an IMAP server, or calendars and contacts from files."`
	Trace   traceCmd   `cmd:"" help:"Show what happened to a message, across all nodes."`
	Spam    spamCmd    `cmd:"" help:"Manage spam filtering."`
	Backup  backupCmd  `cmd:"" help:"Make, schedule and check backups."`
	Restore restoreCmd `cmd:"" help:"Restore a cluster, an account, a folder or a message from a backup."`
	Secret  secretCmd  `cmd:"" help:"Manage the cluster's shared secret."`
	Status  statusCmd  `cmd:"" help:"Show the health and status of the node and the cluster."`
	Doctor  doctorCmd  `cmd:"" help:"Check DNS, PTR, certificates, ports, clock, disk, virus scanner and backup, and say how to fix each problem. Exit with status 1 if there is a problem."`
	Health  healthCmd  `cmd:"" help:"Check whether the node is ready. If it is not, print the reason and exit with status 1."`
	Deliver deliverCmd `cmd:"" help:"Deliver a message from standard input (local delivery agent for an MTA)."`
	Bench   benchCmd   `cmd:"" help:"Benchmark any mail server."`
	Check   checkCmd   `cmd:"" help:"Verify all checksums in a data directory, and check that its data is consistent."`
	Compact compactCmd `cmd:"" help:"Free the disk space of purged mail, and pack and compress the rest now, on every node. Exit with status 1 if anything was skipped."`

	Sendmail sendmailCmd `cmd:"" help:"Send a message from standard input, like sendmail. It works while the node is down."`
	Hostmail hostmailCmd `cmd:"" help:"Turn covey sendmail on or off."`
	Route    routeCmd    `cmd:"" help:"Manage routes: relays, split domains, devices, gateways, journals and host names."`

	Junk junkCmd `cmd:"" help:"Manage allow and block lists, and each account's spam filing."`
	Rule ruleCmd `cmd:"" help:"Manage the rules that reject incoming and outgoing mail, or file it in Junk."`
	Mail mailCmd `cmd:"" help:"Search for messages across accounts, remove them, or undo a removal."`

	Undelete undeleteCmd `cmd:"" help:"Recover deleted messages and folders, or a removed account."`
	Deleted  deletedCmd  `cmd:"" help:"List or purge deleted mail that can still be recovered."`

	Role  roleCmd  `cmd:"" help:"Manage the roles that give accounts access to the admin console."`
	Login loginCmd `cmd:"" help:"List or lift the blocks that follow too many failed logins."`
	Token tokenCmd `cmd:"" help:"Manage API tokens."`
	Audit auditCmd `cmd:"" help:"Show the audit log: who changed what, when and from where."`

	Version versionCmd `cmd:"" help:"Print the version."`

	ShowVersion versionFlag `name:"version" help:"Print the version."`

	Completion completionCmd `cmd:"" help:"Print a shell completion script."`
	Complete   completeCmd   `cmd:"" hidden:"" help:"Print completions; used by the completion scripts."`
	Manual     manualCmd     `cmd:"" hidden:"" help:"Print the manual page."`
	DemoNode   demoNodeCmd   `cmd:"" hidden:"" help:"Run a node of covey demo until standard input is closed."`
	Sidecar    sidecarCmd    `cmd:"" hidden:"" help:"Deprecated; does nothing."`
}

func main() {
	args := commandArgs(os.Args)
	io := stdio{os.Stdin, os.Stdout, os.Stderr, os.Environ()}
	if isSendmail(args) { // a signal must kill it, or it would send half a message
		os.Exit(run(context.Background(), args, io))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// A second signal kills the process. Signals in the first second do not count, because
	// timeout(1) signals both the process and its process group.
	context.AfterFunc(ctx, func() { time.AfterFunc(time.Second, stop) })
	os.Exit(run(ctx, args, io))
}

// run parses args and runs the subcommand. It returns the exit status: 0 for success, 1 for a
// failure and 2 for a usage error.
func run(ctx context.Context, args []string, io stdio) int {
	if len(args) > 0 && args[0] == "deliver" {
		return deliver(ctx, args[1:], io)
	}
	if isSendmail(args) {
		return runSendmail(ctx, args[1:], io)
	}
	if len(args) > 1 && args[0] == "bench" && args[1] == paper.PartCommand {
		return paperPart(ctx, args[2:], io)
	}
	io.out = printer{w: io.out}
	io.err = printer{w: io.err, journal: isJournal(io.err, io.env)}
	args, help := helpRequest(args)
	args = joinNegative(flagsLast(args))
	for _, w := range unknownVariables(io.env) {
		io.warn("%s", w)
	}
	ctx = notice.With(ctx, func(text string) { io.warn("%s", text) })
	exit := -1
	parser, err := kong.New(newCommands(), kong.Name("covey"), kong.Description("A clustered mail server."),
		kong.Writers(io.out, io.err), kong.Exit(func(code int) { exit = code }),
		kong.BindTo(ctx, (*context.Context)(nil)), kong.Bind(io), kong.Help(help), withoutOtherCommands(args),
		kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(decodeDuration)))
	if err != nil {
		panic(err) // the command table above is wrong
	}
	describeDeliver(parser.Model)
	kctx, err := parser.Parse(args)
	if exit >= 0 {
		return exit
	}
	if err != nil {
		var text bytes.Buffer
		printParseError(&text, err, args)
		_, _ = writeAtLevel(io.err, slog.LevelError, text.Bytes())
		return 2
	}
	if command, ok := kctx.Selected().Target.Addr().Interface().(environSetter); ok {
		command.setEnviron(io.env)
	}
	ensureTempDir(kctx.Selected(), io.env)
	err = kctx.Run()
	if errors.As(err, new(usageError)) {
		io.report(slog.LevelError, "%v\nSee: covey help%s", err, commandOf(&kong.ParseError{Context: kctx}))
		return 2
	}
	if err != nil {
		io.report(slog.LevelError, "%s", errorAdvice(kctx.Selected(), interrupted(ctx, err)))
		return 1
	}
	return 0
}

// newCommands returns the command table, with the flags that are derived from package settings.
func newCommands() *commands {
	var c commands
	c.Cluster.Set.Plugins = settingFlags()
	c.Domain.Add.Plugins = optionFlags(settings.DomainOptions())
	c.Domain.Set.Plugins = optionFlags(settings.DomainOptions())
	c.User.Set.Plugins = optionFlags(settings.AccountOptions())
	return &c
}

// withoutOtherCommands keeps the parser from reading the parts of the command table that args do not
// use. Reading all of it takes longer than most commands do.
func withoutOtherCommands(args []string) kong.Option {
	var others []string
	found := false
	for field := range reflect.TypeFor[commands]().Fields() {
		_, command := field.Tag.Lookup("cmd")
		_, hidden := field.Tag.Lookup("hidden") // these describe the other commands
		switch {
		case len(args) > 0 && args[0] == strings.ToLower(field.Name):
			found = command && !hidden
		case command && field.Name != "Deliver": // see describeDeliver
			others = append(others, field.Name)
		}
	}
	if !found {
		return kong.IgnoreFields()
	}
	return kong.IgnoreFields(`^commands\.(` + strings.Join(others, "|") + `)$`)
}

// interrupted returns a clearer error if err was caused by the cancellation of ctx.
func interrupted(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	switch {
	case cause == nil:
		return err
	case errors.As(err, new(*url.Error)): // the request had already been sent to the node
		return fmt.Errorf("%w: the operation may still have been carried out", cause)
	case errors.Is(err, context.Canceled) && !errors.Is(err, cause):
		return cause
	}
	return err
}

// programVersion returns the version set by the linker, or else the module version that go install
// records in the binary.
func programVersion() string {
	if version != "" {
		return version
	}
	if b, ok := debug.ReadBuildInfo(); ok && b.Main.Version != "" && b.Main.Version != "(devel)" {
		return b.Main.Version
	}
	return "dev"
}

// joinNegative rewrites "--quota -1" as "--quota=-1", because the parser would treat -1 as a flag.
func joinNegative(args []string) []string {
	if i := slices.Index(args, "-1"); i > 0 && args[i-1] == "--quota" {
		return slices.Concat(args[:i-1], []string{"--quota=-1"}, args[i+1:])
	}
	return args
}

// commandOf returns the subcommand names that were parsed before the error, each preceded by a
// space.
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

// logger returns a text logger that writes to w.
func logger(w io.Writer, debug bool) *slog.Logger {
	level := slog.LevelInfo
	if debug {
		level = slog.LevelDebug
	}
	if p, ok := w.(printer); ok && p.journal {
		w = journalLog{p}
	}
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: level}))
}

// A usageError reports a command line that parses but is invalid. Like a parse error, it causes
// exit status 2.
type usageError string

func (e usageError) Error() string { return string(e) }

// sidecarCmd remains so that "covey sidecar" is still a valid command.
type sidecarCmd struct{}

// Run prints a deprecation notice and succeeds.
func (sidecarCmd) Run(io stdio) error {
	io.warn("the sidecar command is deprecated and does nothing: the node answers MTA lookups itself")
	return nil
}

// dataFlags select the node that a command connects to, and the output format.
type dataFlags struct {
	Data   string `help:"Data directory of the node (default: COVEY_NODE_DATA, then [node] data in the configuration file, then /var/lib/covey)." placeholder:"DIR"`
	Config string `help:"Configuration file that specifies the data directory (default: /etc/covey/covey.toml, if it exists)." placeholder:"FILE"`
	JSON   bool   `help:"Print JSON." name:"json"`

	env    environ
	noWait bool // see withoutWaiting
}

func (f *dataFlags) setEnviron(env environ) { f.env = env }

// startTimeout is how long a command waits for a node that is starting.
const startTimeout = time.Minute

// withoutWaiting is for commands that report what a starting node is doing, or have their own time limit.
func (f dataFlags) withoutWaiting() dataFlags {
	f.noWait = true
	return f
}

// client returns an admin client for the node. The caller must close it.
func (f dataFlags) client() (*admin.Client, error) {
	dir, err := f.dir()
	if err != nil {
		return nil, err
	}
	c := admin.NewClient(dir)
	c.Start = f.source().startHint(dir)
	c.Runs = func() bool { return node.Runs(dir) }
	c.Refusal = func() error { return f.source().startRefusal(dir) }
	if !f.noWait {
		c.StartTimeout = startTimeout
	}
	return c, nil
}

func (f dataFlags) source() configSource {
	return configSource{file: f.Config, data: f.Data, getenv: f.env.lookup, standard: standardPaths()}
}

// dir returns the absolute path of the data directory.
func (f dataFlags) dir() (string, error) {
	cfg, err := f.source().load()
	if err != nil {
		return "", err
	}
	return filepath.Abs(cfg.Node.Data)
}

// call runs one operation on the node that f selects.
func call[Req, Resp any](ctx context.Context, f dataFlags, op ops.Op[Req, Resp], req Req) (Resp, error) {
	c, err := f.client()
	if err != nil {
		var zero Resp
		return zero, err
	}
	defer c.Close()
	return op.Call(ctx, c, req)
}
