package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// overview is the top-level help. It is not generated from the command table, because related
// commands must share a line to fit on one screen. Tests check its size, and that it lists every command.
const overview = `Usage: covey <command> [flags]

Run a mail server
  demo                    Try Covey on a temporary node or cluster
  init, serve             Set up a new server, and run it
  apply                   Create the domains, accounts and settings in a file
  node, cluster, secret   Manage nodes, cluster settings and the shared secret
Manage accounts
  domain, alias           Manage domains, their DNS records, aliases and lists
  user, passwd, login     Manage accounts, set a password, lift login blocks
  role, token, audit      Manage admin roles and API tokens; see who did what
Control mail flow
  queue, sending, route   Manage queued mail, sending limits and mail routes
  spam, junk, rule        Train the spam filter; block senders or content
  sendmail, hostmail      Send mail from cron and scripts; turn that on or off
  deliver                 Deliver a message for an MTA
Manage stored mail
  backup, restore         Make backups, and restore from them
  import, export          Copy mail from other servers or files, or to files
  mail                    Find messages across accounts, and remove them
  undelete, deleted       Recover deleted mail, or list and purge it
  check, compact          Verify stored data; free disk space
Monitor and troubleshoot
  status, health, doctor  Show the status; check readiness; diagnose problems
  trace, bench            Follow a message; benchmark any mail server
Other
  version, completion     Print the version, or a shell completion script

Run "covey help <command>" for details, or "covey help --all" for the full list.
`

// helpRequest rewrites "help COMMAND" as "COMMAND --help", and chooses the help printer. It removes
// --all from a request for help, because that is not a flag that the parser knows there.
func helpRequest(args []string) ([]string, kong.HelpPrinter) {
	if len(args) == 0 || !slices.Contains([]string{"help", "--help", "-h"}, args[0]) {
		return args, printHelp
	}
	args = append(slices.Clone(args[1:]), "--help")
	if i := slices.Index(args, "--all"); i >= 0 {
		return slices.Delete(args, i, i+1), kong.DefaultHelpPrinter
	}
	return args, printHelp
}

// printHelp prints the overview, or the help of the selected command with one level of subcommands.
func printHelp(options kong.HelpOptions, k *kong.Context) error {
	if k.Selected() == nil {
		_, err := io.WriteString(k.Stdout, overview)
		return err
	}
	options.Compact = true
	options.NoExpandSubcommands = true
	return kong.DefaultHelpPrinter(options, k)
}

// printParseError explains why args did not parse. If they only lack a subcommand, it lists the choices.
func printParseError(w io.Writer, err error, args []string) {
	if len(args) == 0 {
		fmt.Fprint(w, overview)
		return
	}
	var parse *kong.ParseError
	if !errors.As(err, &parse) || !lacksSubcommand(parse.Context) {
		fmt.Fprintf(w, "covey: %s\nSee: covey help%s\n", explain(err, args), commandOf(err))
		return
	}
	k := parse.Context
	fmt.Fprintf(w, "covey: %s needs a subcommand\n\n", k.Selected().Path())
	k.Stdout = w
	_ = k.PrintUsage(false) // a failure to write to standard error cannot be reported
	fmt.Fprintf(w, "\nSee: covey help%s <command>\n", commandOf(err))
}

// lacksSubcommand reports whether the command line is only the name of a command that has subcommands.
func lacksSubcommand(k *kong.Context) bool {
	if k == nil || k.Selected() == nil || k.Selected().Leaf() {
		return false
	}
	depth := len(strings.Fields(k.Selected().Path()))
	return len(k.Args) == depth
}
