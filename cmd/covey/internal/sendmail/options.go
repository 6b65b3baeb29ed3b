package sendmail

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/drop"
)

// A mode is the value of -b.
type mode string

const (
	modeMessage mode = "m"
	modeSMTP    mode = "s"
	modeQueue   mode = "p"
	modeAliases mode = "i"
	modeVerify  mode = "v"
)

// Options that set does not mention are accepted and ignored.
const (
	plainOptions = "GIUcimntvx"
	valueOptions = "ABFLNORVXbefhopr"
)

type options struct {
	mode       mode
	ending     ending
	extract    bool // -t
	runQueue   bool // -q
	verbose    bool
	sender     string
	fullName   string
	notify     drop.Notify
	returnPart string
	envelopeID string
	recipients []string
}

// parse reads a command line as GNU getopt does: options may be combined, and may follow recipients.
func (o *options) parse(args []string) (err error) {
	var lists []string
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		if arg == "--" {
			lists = append(lists, args...)
			break
		}
		if !strings.HasPrefix(arg, "-") {
			lists = append(lists, arg)
			continue
		}
		if args, err = o.parseGroup(arg, args); err != nil {
			return err
		}
	}
	for _, list := range lists {
		addresses, err := splitAddresses(list)
		if err != nil {
			return err
		}
		o.recipients = append(o.recipients, addresses...)
	}
	switch {
	case o.mode == modeMessage && !o.hasRecipients() && !o.runQueue:
		return errors.New("specify recipients, or -t to read them from the header")
	case o.mode == modeSMTP && len(o.recipients) > 0:
		return errors.New("-bs takes no recipients")
	}
	return nil
}

func (o *options) hasRecipients() bool { return o.extract || len(o.recipients) > 0 }

// parseGroup applies an argument such as -ti or -fNAME, and returns the arguments that remain.
func (o *options) parseGroup(arg string, rest []string) ([]string, error) {
	for letters := arg[1:]; letters != ""; {
		name, value := letters[:1], ""
		letters = letters[1:]
		switch {
		case strings.Contains(plainOptions, name):
		case name == "q": // its value is optional
			value, letters = letters, ""
		case !strings.Contains(valueOptions, name):
			return nil, fmt.Errorf("unsupported option %q", arg)
		case letters != "":
			value, letters = letters, ""
		case len(rest) > 0:
			value, rest = rest[0], rest[1:]
		default:
			return nil, fmt.Errorf("-%s needs a value", name)
		}
		if err := o.set(name, value); err != nil {
			return nil, fmt.Errorf("-%s %q: %w", name, value, err)
		}
	}
	return rest, nil
}

func (o *options) set(name, value string) (err error) {
	switch name {
	case "b":
		o.mode = mode(value)
		if o.mode == modeVerify {
			return errors.New("to see where mail for an address goes, run: covey route test FROM TO")
		}
		if o.mode != modeMessage && o.mode != modeSMTP && o.mode != modeQueue && o.mode != modeAliases {
			return errors.New("the supported modes are -bm, -bs, -bp and -bi")
		}
	case "I":
		o.mode = modeAliases
	case "q":
		// Ignoring any value would make -qt report success without reading the message.
		if value != "" && !strings.Contains("0123456789IRS", value[:1]) {
			return errors.New("expected an interval, -qI, -qR or -qS")
		}
		o.runQueue = true
	case "X":
		if strings.HasPrefix(value, "V") {
			return errors.New("VERP is not supported; send one message per recipient, each with its own -f")
		}
		return errors.New("unsupported option")
	case "t":
		o.extract = true
	case "v":
		o.verbose = true
	case "i":
		o.ending = atEOF
	case "o", "O":
		switch strings.ToLower(value) {
		case "i", "itrue", "ignoredots", "ignoredots=true":
			o.ending = atEOF
		}
	case "f", "r":
		o.sender, err = parseSender(value)
	case "F":
		o.fullName = value
	case "N":
		o.notify, err = parseNotify(value)
	case "R":
		o.returnPart, err = parseReturn(value)
	case "V":
		o.envelopeID = value
	}
	return err
}

// envelope returns the envelope, without repeated recipients.
func (o *options) envelope() drop.Envelope {
	e := drop.Envelope{Sender: o.sender, Return: o.returnPart, EnvelopeID: o.envelopeID}
	seen := make(map[string]bool)
	for _, address := range o.recipients {
		if !seen[address] {
			e.Recipients = append(e.Recipients, drop.Recipient{Address: address, Notify: o.notify})
		}
		seen[address] = true
	}
	return e
}

func parseSender(text string) (string, error) {
	list, err := splitAddresses(text)
	switch {
	case err != nil:
		return "", err
	case len(list) == 0:
		return drop.NullSender, nil
	case slices.ContainsFunc(list, func(a string) bool { return !strings.Contains(a, "@") }):
		return strings.Join(list, " "), nil // may be a name such as "Web Shop", which the node replaces
	case len(list) > 1:
		return "", errors.New("expected one address")
	}
	return list[0], nil
}

// parseNotify parses the value of NOTIFY (RFC 3461 section 4.1).
func parseNotify(text string) (n drop.Notify, err error) {
	if strings.EqualFold(text, "never") {
		return drop.NotifyNever, nil
	}
	for word := range strings.SplitSeq(strings.ToLower(text), ",") {
		switch strings.TrimSpace(word) {
		case "success":
			n |= drop.NotifySuccess
		case "failure":
			n |= drop.NotifyFailure
		case "delay":
			n |= drop.NotifyDelay
		default:
			return 0, errors.New("expected never, or a list of success, failure and delay")
		}
	}
	return n, nil
}

// parseReturn parses the value of RET (RFC 3461 section 4.3).
func parseReturn(text string) (string, error) {
	part := strings.ToUpper(text)
	if part != "FULL" && part != "HDRS" {
		return "", errors.New("expected full or hdrs")
	}
	return part, nil
}
