package lda

import (
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
)

// options holds the parsed command line.
type options struct {
	sender    string
	hasSender bool
	fromEnv   bool // the envelope came from the environment
	rcpts     []string

	lmtp          bool // speak LMTP on standard input and output
	viaOwner      bool // --via owner: deliver directly to the mailbox's leader node
	bounceFull    bool // a full mailbox is a permanent failure
	soft          bool // all failures are temporary
	data          string
	config        string
	domain        string // default domain for unqualified addresses
	file          string // read the message from this file instead of standard input
	help, version bool
}

// A Flag is a command-line flag of the agent.
type Flag struct {
	Short byte   // single-letter name, or 0
	Long  string // long name, or empty
	Value string // placeholder in the help, or choices separated by |; empty if the flag takes no value
	Help  string // empty for a flag that is accepted only for compatibility with other agents

	set func(o *options, value string) error
}

// Flags returns all flags, the documented ones first.
func Flags() []Flag {
	ignore := func(*options, string) error { return nil }
	text := func(field func(*options) *string) func(*options, string) error {
		return func(o *options, v string) error { *field(o) = v; return nil }
	}
	list := []Flag{
		{'f', "from", "SENDER", "Envelope sender; empty, <> or MAILER-DAEMON for none.", (*options).setSender},
		{'d', "to", "RCPT", "Recipient, the same as a positional argument; may be repeated.", func(o *options, v string) error { o.rcpts = append(o.rcpts, v); return nil }},
		{'l', "lmtp", "", "Speak LMTP on standard input and output.", func(o *options, _ string) error { o.lmtp = true; return nil }},
		{0, "via", "node|owner", "With 'node' (the default), deliver to the local node. With 'owner', deliver directly to the node that leads the mailbox's shard, as reported by the local node.", (*options).setVia},
		{0, "domain", "DOMAIN", "Domain for addresses that have none (default: $DOMAIN).", text(func(o *options) *string { return &o.domain })},
		{0, "data", "DIR", "Data directory of the node (default: $COVEY_NODE_DATA, the configured one, or /var/lib/covey).", text(func(o *options) *string { return &o.data })},
		{0, "config", "FILE", "Configuration file of the node (default: /etc/covey/covey.toml, if it exists).", text(func(o *options) *string { return &o.config })},
		{'b', "bounce-full", "", "Bounce mail for a full mailbox instead of deferring it.", func(o *options, _ string) error { o.bounceFull = true; return nil }},
		{'t', "soft", "", "Report every failure as temporary, so that the MTA retries.", func(o *options, _ string) error { o.soft = true; return nil }},
		{'p', "file", "FILE", "Read the message from a file.", text(func(o *options) *string { return &o.file })},
		{0, "help", "", "Show this help.", func(o *options, _ string) error { o.help = true; return nil }},
		{0, "version", "", "Print the version.", func(o *options, _ string) error { o.version = true; return nil }},
	}
	for _, short := range "7BeknsY" {
		list = append(list, Flag{Short: byte(short), set: ignore})
	}
	for _, short := range "acDhmo" {
		list = append(list, Flag{Short: byte(short), Value: "VALUE", set: ignore})
	}
	return list
}

func (o *options) setSender(v string) error {
	o.sender, o.hasSender = v, true
	return nil
}

func (o *options) setVia(v string) error {
	if v != "node" && v != "owner" {
		return fmt.Errorf("--via %s: want node or owner", v)
	}
	o.viaOwner = v == "owner"
	return nil
}

// parseArgs parses a command line like getopt(3), with flags and recipients in any order.
func parseArgs(args []string) (options, error) {
	var o options
	rFlag := "" // -r names the sender (mail.local), or the recipient if -f is given (dovecot-lda)
	flags := append(Flags(), Flag{Short: 'r', Value: "VALUE", set: func(_ *options, v string) error { rFlag = v; return nil }})
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		var err error
		switch {
		case arg == "--":
			o.rcpts = append(o.rcpts, args...)
			args = nil
		case strings.HasPrefix(arg, "--"):
			args, err = o.long(flags, arg[2:], args)
		case len(arg) > 1 && arg[0] == '-':
			args, err = o.short(flags, arg[1:], args)
		default:
			o.rcpts = append(o.rcpts, arg)
		}
		if err != nil {
			return o, err
		}
	}
	if rFlag != "" && !o.hasSender {
		o.sender, o.hasSender = rFlag, true
	}
	return o, nil
}

// long applies a --flag and returns the remaining arguments.
func (o *options) long(flags []Flag, arg string, rest []string) ([]string, error) {
	name, value, has := strings.Cut(arg, "=")
	i := slices.IndexFunc(flags, func(f Flag) bool { return f.Long == name && name != "" })
	switch {
	case i < 0:
		return nil, fmt.Errorf("unknown flag --%s", name)
	case flags[i].Value == "" && has:
		return nil, fmt.Errorf("--%s does not take a value", name)
	case flags[i].Value != "" && !has:
		if len(rest) == 0 {
			return nil, fmt.Errorf("--%s requires a value", name)
		}
		value, rest = rest[0], rest[1:]
	}
	return rest, flags[i].set(o, value)
}

// short applies a group of single-letter flags and returns the remaining arguments.
func (o *options) short(flags []Flag, letters string, rest []string) ([]string, error) {
	for letters != "" {
		c := letters[0]
		letters = letters[1:]
		i := slices.IndexFunc(flags, func(f Flag) bool { return f.Short == c })
		if i < 0 {
			return nil, fmt.Errorf("unknown flag -%c", c)
		}
		value := ""
		if flags[i].Value != "" {
			switch {
			case letters != "":
				value, letters = letters, ""
			case len(rest) == 0 && c != 'd':
				return nil, fmt.Errorf("-%c requires a value", c)
			case len(rest) == 0 || isFlag(rest[0]):
				// The value is empty: a shell drops an unquoted empty argument, and mail.local's -d
				// takes no value.
			default:
				value, rest = rest[0], rest[1:]
			}
			if c == 'd' && value == "" {
				continue
			}
		}
		if err := flags[i].set(o, value); err != nil {
			return nil, err
		}
	}
	return rest, nil
}

// isFlag reports whether an argument must be a flag rather than an address or path.
func isFlag(arg string) bool {
	return len(arg) > 1 && arg[0] == '-' && !strings.Contains(arg, "@")
}

// address converts a command-line address to the form used in an SMTP path, adding the given domain
// if the address has none. It quotes the local part if necessary, because Exim and Postfix's
// local(8) pass it unquoted, as does pipe(8) without flags=q.
func address(s, domain string, parse func(string) (covey.Address, error)) (string, error) {
	s = strings.TrimSpace(s)
	for _, quotes := range []string{`""`, "''", "<>"} { // pipe(8) and sendmail pass on quotes from their configuration
		if len(s) > 1 && s[0] == quotes[0] && s[len(s)-1] == quotes[1] && (quotes == "<>" || strings.Contains(s, "@")) {
			s = s[1 : len(s)-1]
		}
	}
	if domain != "" && !strings.Contains(s, "@") {
		s += "@" + domain
	}
	a, err := parse(s)
	if at := strings.LastIndexByte(s, '@'); err != nil && at > 0 && s[0] != '"' {
		if b, parseErr := parse(covey.Address{Local: s[:at], Domain: s[at+1:]}.String()); parseErr == nil {
			a, err = b, nil
		}
	}
	if err != nil {
		return "", err
	}
	return a.String(), nil
}
