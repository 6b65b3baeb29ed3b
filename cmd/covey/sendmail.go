package main

import (
	"bytes"
	"cmp"
	"context"
	"os/signal"
	"os/user"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/pelletier/go-toml/v2"

	"github.com/covey-mail/covey/cmd/covey/internal/sendmail"
	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/internal/durable"
)

// sendmailCmd exists only for the help and the manual page. The command parses its own options.
type sendmailCmd struct {
	Recipients []string `arg:"" optional:"" name:"recipient" help:"An address, a name such as root, or a comma-separated list."`
}

// Help returns the end of the command's help.
func (sendmailCmd) Help() string {
	return "Options: -t also sends to the recipients in the header; -i or -oi reads past a line with only a dot; " +
		"-f or -r sets the sender, and -F the name for a missing From; -N, -R and -V set DSN options; -v prints the ID; " +
		"-bs speaks SMTP on standard input and output; -bp (mailq) lists the queue; -bi (newaliases) prints advice. " +
		"-B and other -o options are ignored. Exit codes: 0 stored, 64 usage error, 65 invalid or too large, " +
		"69 queue unavailable, 73 disk full, 74 I/O error, 77 permission denied, 78 host mail not enabled."
}

// commandArgs returns the arguments in argv, preceded by those that the program's name stands for.
func commandArgs(argv []string) []string {
	var implied []string
	switch filepath.Base(argv[0]) {
	case "sendmail", "send-mail": // some versions of mail(1) use the second name
		implied = []string{"sendmail"}
	case "mailq":
		implied = []string{"sendmail", "-bp"}
	case "newaliases":
		implied = []string{"sendmail", "-bi"}
	}
	return append(implied, argv[1:]...)
}

// isSendmail reports whether args run the sendmail command, rather than ask for its help.
func isSendmail(args []string) bool {
	if len(args) == 0 || args[0] != "sendmail" {
		return false
	}
	return !slices.Equal(args[1:], []string{"--help"}) && !slices.Equal(args[1:], []string{"-h"})
}

// runSendmail runs the sendmail command, and returns a code from sysexits.h.
func runSendmail(ctx context.Context, args []string, io stdio) int {
	signal.Ignore(syscall.SIGPIPE) // the exit code matters even if nobody reads the output
	name := ""
	if u, err := user.Current(); err == nil {
		name = cmp.Or(u.Name, u.Username)
	}
	return sendmail.Run(sendmail.Invocation{
		Args:     args,
		Dir:      cmp.Or(io.env.get(drop.DirVariable), configuredDropDir(standardPaths().file), drop.DefaultDir),
		UserName: name,
		ListQueue: func() error {
			list := queueListCmd{Limit: 1000}
			list.setEnviron(io.env)
			return list.Run(ctx, stdio{io.in, printer{w: io.out}, printer{w: io.err}, io.env})
		},
		In: io.in, Out: io.out, Err: io.err,
	})
}

// configuredDropDir returns [node] drop from a configuration file, or "". The file may be private, or
// so wrong that the node does not start, and neither must stop the host's mail.
func configuredDropDir(file string) string {
	var cfg struct{ Node struct{ Drop string } }
	if text, err := durable.ReadFile(durable.OS(), file, maxConfig); err == nil {
		_ = toml.Unmarshal(bytes.TrimPrefix(text, []byte("\ufeff")), &cfg)
	}
	return cfg.Node.Drop
}
