// Package sendmail implements the sendmail command. It reads a message from standard input, or
// several in an SMTP session, completes their headers, and stores them in the drop directory.
//
// It runs with the caller's privileges and enforces no policy. The node decides which sender may be
// used, and resolves the recipients. Only the header of a message is held in memory.
package sendmail

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"syscall"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/internal/durable"
)

// Exit codes from sysexits.h. EX_TEMPFAIL is never used, because PHP takes it to mean that the message
// was queued, and reports success.
const (
	exitUsage       = 64
	exitDataErr     = 65
	exitUnavailable = 69
	exitCantCreate  = 73
	exitIOErr       = 74
	exitNoPerm      = 77
	exitConfig      = 78
)

var (
	errUsage = errors.New("usage")
	errQueue = errors.New("cannot show the queue")
)

const aliasAdvice = `Covey does not read /etc/aliases, so there is nothing to rebuild. To import new entries, run:
  covey alias import /etc/aliases --domain DOMAIN
`

// An Invocation is one run of the command.
type Invocation struct {
	Args      []string
	Dir       string       // the drop directory
	UserName  string       // the default for -F
	ListQueue func() error // prints the queue, if the caller may see it
	In        io.Reader
	Out, Err  io.Writer
}

// Run executes a command line and returns its exit code. Reading has no timeout, because cron keeps
// the input open for as long as a job runs.
func Run(c Invocation) int {
	err := c.run()
	if err == nil {
		return 0
	}
	code, text := c.explain(err)
	fmt.Fprintf(c.Err, "sendmail: %s\n", text)
	return code
}

func (c Invocation) run() error {
	o := options{mode: modeMessage, fullName: c.UserName}
	if err := o.parse(c.Args); err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	switch o.mode {
	case modeAliases:
		fmt.Fprint(c.Out, aliasAdvice)
		return nil
	case modeQueue:
		if err := c.ListQueue(); err != nil {
			return fmt.Errorf("%w: %w", errQueue, err)
		}
		return nil
	case modeSMTP:
		return c.serve(o)
	}
	if !o.hasRecipients() { // only -q, and the node runs its queue by itself
		return nil
	}
	return c.send(o)
}

// send stores the message on standard input.
func (c Invocation) send(o options) error {
	settings, err := drop.ReadSettings(c.Dir)
	if err != nil {
		return err
	}
	m, err := readMessage(newTextReader(bufio.NewReader(c.In), o.ending))
	if err != nil {
		return err
	}
	if o.extract {
		listed, err := m.recipients()
		if err != nil {
			return err
		}
		o.recipients = append(o.recipients, listed...)
	}
	id, err := drop.Write(c.Dir, o.envelope(), m.complete(o.fullName, settings.Address), settings.MaxBytes)
	if err == nil && o.verbose {
		fmt.Fprintf(c.Out, "Queued as %s\n", id)
	}
	return err
}

// explain returns the exit code for an error, and its text with advice.
func (c Invocation) explain(err error) (code int, text string) {
	text = err.Error()
	denied := errors.Is(err, fs.ErrPermission) || covey.KindOf(err) == covey.Denied
	switch {
	case errors.Is(err, errUsage):
		return exitUsage, text + "; see: covey help sendmail"
	case errors.Is(err, errQueue) && denied:
		return exitNoPerm, "only root and the node's user may see the queue"
	case errors.Is(err, errQueue):
		return exitUnavailable, text
	case errors.Is(err, drop.ErrDisabled):
		return exitConfig, fmt.Sprintf("%s in %s; an operator must run: covey hostmail enable ADDRESS", text, c.Dir)
	case errors.Is(err, drop.ErrInvalid), errors.Is(err, drop.ErrTooLarge):
		return exitDataErr, text
	case durable.IsFull(err):
		return exitCantCreate, "the message was not stored: " + text
	case denied, errors.Is(err, syscall.EROFS):
		return exitNoPerm, fmt.Sprintf("%s; a sandboxed service needs write access to %s", text, c.Dir)
	}
	return exitIOErr, text
}
