package lda

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/covey-mail/covey"
)

// An Invocation is one run of the agent.
type Invocation struct {
	Name    string // program name, for the help
	Version string
	Args    []string
	Getenv  func(string) (string, bool)
	In      io.Reader
	Out     io.Writer
	Err     io.Writer

	timeouts timeouts // zero: the defaults
}

// An agent is the delivery agent: its options and the router that finds the nodes.
type agent struct {
	options
	router
}

// Run executes a command line and returns the exit code. If ctx is done, Run aborts the delivery;
// nodes discard the message unless they have already received all of it.
func Run(ctx context.Context, c Invocation) int {
	code, reason := c.run(ctx)
	if reason != "" {
		fmt.Fprintln(c.Err, reason)
	}
	return code
}

func (c Invocation) run(ctx context.Context) (int, string) {
	o, err := parseArgs(c.Args)
	if err != nil {
		return exitUsage, fmt.Sprintf("4.3.5 %s: %v; see %s --help", c.Name, err, c.Name)
	}
	if o.help || o.version {
		return c.printInfo(o)
	}
	code, reason := c.deliverInput(ctx, o)
	if o.soft && code != exitOK {
		code, reason = exitTempFail, "4"+reason[1:] // change the class of the leading status code
	}
	return code, reason
}

// deliverInput delivers the message or LMTP session on the input.
func (c Invocation) deliverInput(ctx context.Context, o options) (int, string) {
	o.fromEnvironment(c.Getenv)
	if o.lmtp == (len(o.rcpts) > 0) {
		return exitUsage, fmt.Sprintf("4.3.5 %s: specify either recipients or -l; see %s --help", c.Name, c.Name)
	}
	d, err := find(o, c.Getenv, packaged())
	if err != nil {
		return exitTempFail, "4.3.5 " + oneLine(err.Error()) // a configuration error is fixable and not the message's fault
	}
	a := &agent{options: o, router: router{hello: hostname(), local: d.lmtp, guess: d.guessed, timeouts: cmp.Or(c.timeouts, defaultTimeouts)}}
	if o.viaOwner {
		a.socketmaps = d.socketmap
	}
	from := c.In
	if o.file != "" {
		f, err := os.Open(o.file)
		if err != nil {
			return exitTempFail, "4.3.0 " + err.Error()
		}
		defer f.Close()
		from = f
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in := newInput(ctx, from, a.timeouts.input)
	if o.lmtp {
		if err := a.serve(ctx, in, c.Out); err != nil {
			return exitTempFail, "4.4.2 the session was interrupted: " + oneLine(err.Error())
		}
		return exitOK, ""
	}
	code, reason := a.deliver(ctx, in)
	if code == exitTempFail && ctx.Err() != nil { // report the signal rather than the error that it caused
		return code, "4.3.0 " + errStopped.Error()
	}
	return code, reason
}

// fromEnvironment fills in missing options from the environment, where Postfix's local(8), Exim's
// pipe transport and OpenSMTPD put the envelope.
func (o *options) fromEnvironment(getenv func(string) (string, bool)) {
	if rcpt, ok := getenv("RECIPIENT"); ok && rcpt != "" && len(o.rcpts) == 0 && !o.lmtp {
		o.rcpts, o.fromEnv = []string{rcpt}, true
		if sender, ok := getenv("SENDER"); ok && !o.hasSender {
			o.sender, o.hasSender = sender, true
		}
	}
	domain, _ := getenv("DOMAIN")
	o.domain = cmp.Or(o.domain, domain)
}

// hostname returns the agent's LHLO name.
func hostname() string {
	name, _ := os.Hostname()
	if _, err := covey.ParseDomain(name); err != nil {
		return "localhost"
	}
	return name
}

// printInfo prints the help or the version.
func (c Invocation) printInfo(o options) (int, string) {
	if o.version {
		fmt.Fprintln(c.Out, c.Version)
		return exitOK, ""
	}
	fmt.Fprintf(c.Out, "Usage: %s [-f SENDER] RCPT <MESSAGE\n       %s -l\n\n%s\n\n", c.Name, c.Name, About)
	w := tabwriter.NewWriter(c.Out, 0, 8, 2, ' ', 0)
	for _, f := range Flags() {
		if f.Help == "" {
			continue
		}
		names := ""
		if f.Short != 0 {
			names = "-" + string(f.Short)
		}
		if f.Long != "" {
			names = strings.TrimPrefix(names+", --"+f.Long, ", ")
		}
		fmt.Fprintf(w, "  %s %s\t%s\n", names, f.Value, f.Help)
	}
	_ = w.Flush()
	fmt.Fprintf(c.Out, "\nExit codes: %s\n", ExitCodes)
	return exitOK, ""
}

// Exit codes from sysexits.h. Postfix, sendmail, Exim and OpenSMTPD retry after exitTempFail. Only
// Exim retries after exitCantCreate, unless its transport has temp_errors = 75.
const (
	exitOK          = 0
	exitUsage       = 64 // invalid command line
	exitData        = 65 // the message is unacceptable, for example too large
	exitNoUser      = 67 // no such user
	exitUnavailable = 69 // rejected for another reason
	exitCantCreate  = 73 // the mailbox does not accept mail
	exitTempFail    = 75 // temporary failure
	exitNoPerm      = 77 // not permitted, for example mail for other domains
	exitConfig      = 78 // the node is not configured for this
)

// exitOf returns the exit code for a server's final reply for a recipient.
func exitOf(r reply) int {
	switch {
	case r.code/100 == 2:
		return exitOK
	case r.code/100 != 5:
		return exitTempFail
	}
	class, subject, detail := r.status()
	if class != 5 {
		subject = 0
	}
	switch {
	case subject == 1 && (detail == 7 || detail == 8): // the sender's address
		return exitUnavailable
	case subject == 1, subject == 0 && r.code == 550:
		return exitNoUser
	case subject == 2:
		return exitCantCreate
	case subject == 3 && detail == 5:
		return exitConfig
	case subject == 3 && detail == 4, subject == 6, subject == 5 && r.code == 550, subject == 0 && r.code == 552:
		return exitData
	case subject == 5, subject == 0 && r.code < 510: // a protocol error, which is not the message's fault
		return exitTempFail
	case subject == 7:
		return exitNoPerm
	}
	return exitUnavailable
}

// worst combines the recipients' exit codes. A temporary failure outweighs a permanent one. The MTA
// gets a single result, and a retry that gives some recipients a duplicate is better than a bounce
// that leaves others without the message.
func worst(codes []int) int {
	all := exitOK
	for _, c := range codes {
		if c == exitTempFail || all == exitOK {
			all = c
		}
		if all == exitTempFail {
			break
		}
	}
	return all
}

// status returns the three numbers of the enhanced status code (RFC 3463) at the start of a reply,
// or zeros if it has none.
func (r reply) status() (class, subject, detail int) {
	text := r.first()
	var n [3]int
	for i := range n {
		end := 0
		for end < len(text) && end < 4 && '0' <= text[end] && text[end] <= '9' {
			end++
		}
		if end == 0 || end > 3 || i < 2 && (end == len(text) || text[end] != '.') || i == 2 && end < len(text) && text[end] != ' ' {
			return 0, 0, 0
		}
		n[i], _ = strconv.Atoi(text[:end])
		if i < 2 {
			text = text[end+1:]
		}
	}
	return n[0], n[1], n[2]
}
