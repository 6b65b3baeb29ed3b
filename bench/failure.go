package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// A failure is the error of a failed operation.
type failure struct {
	step   string // the protocol step that failed, such as "connect" or "RCPT"
	reply  string // the server's reply, if any
	err    error  // the cause, if there was no reply
	closed bool   // the connection is no longer usable
}

func (f *failure) Error() string { return f.class() }

func (f *failure) Unwrap() error { return f.err }

// rejected returns a failure for a negative reply.
func rejected(step, reply string) *failure { return &failure{step: step, reply: reply} }

// connFailure returns a failure for a connection or protocol error.
func connFailure(step string, err error) *failure {
	return &failure{step: step, err: err, closed: true}
}

// connLost reports whether err leaves the connection unusable: it broke, or the server closed it
// with 421 (RFC 5321, section 3.8).
func connLost(err error) bool {
	f, ok := errors.AsType[*failure](err)
	return ok && (f.closed || strings.HasPrefix(f.reply, "421"))
}

// class returns the key under which the failure is counted: the protocol step and the first six
// words of the reply. Later words are dropped, because they often include queue IDs and names.
func (f *failure) class() string {
	if f.err == nil {
		words := strings.Fields(f.reply)
		return f.step + ": " + printable(strings.TrimRight(strings.Join(words[:min(len(words), 6)], " "), ",;:"))
	}
	return f.step + ": " + cause(f.err)
}

func cause(err error) string {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	case errors.Is(err, context.Canceled):
		return "interrupted"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "the server closed the connection"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return "the server reset the connection"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return "no free local port"
	case errors.Is(err, syscall.EMFILE):
		return "too many open files"
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err // drop the addresses, which vary
	}
	return printable(err.Error())
}

// printable truncates untrusted text and replaces everything but printable ASCII.
func printable(s string) string { return printableUpTo(s, 80) }

func printableUpTo(s string, maxLen int) string {
	s = strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, s[:min(len(s), maxLen)])
	return s
}

// maxClasses limits the number of distinct failure classes.
const maxClasses = 20

const otherClass = "other"

// classes counts failures by class (see failure.class).
type classes map[string]class

type class struct {
	count int64
	max   time.Duration // longest time until failure
}

func (c classes) add(err error, took time.Duration) {
	key := otherClass
	if f, ok := errors.AsType[*failure](err); ok {
		key = f.class()
	} else if err != nil {
		key = printable(err.Error())
	}
	if _, ok := c[key]; !ok && len(c) >= maxClasses {
		key = otherClass
	}
	c[key] = class{c[key].count + 1, max(c[key].max, took)}
}

// list returns the classes, the most frequent first.
func (c classes) list() []FailureClass {
	out := make([]FailureClass, 0, len(c))
	for key, entry := range c {
		out = append(out, FailureClass{What: key, Count: entry.count, MaxMS: entry.max.Seconds() * 1000, Hint: hint(key)})
	}
	slices.SortFunc(out, func(a, b FailureClass) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), strings.Compare(a.What, b.What))
	})
	return out
}

const (
	connectionsHint = "the server limits connections: in Covey, raise [limits] per_address and connections"
	unavailableHint = "the server is overloaded or partly down: check its log"
)

// needsTLS matches the replies with which servers reject a login over an unencrypted connection.
var needsTLS = regexp.MustCompile(`(?i)^login: .*(TLS|encrypt|PRIVACYREQUIRED|plaintext|cleartext)`)

// hint returns advice for a class of failures, or "" if it has none.
func hint(class string) string {
	if needsTLS.MatchString(class) {
		return "the server requires TLS for logins: use --tls starttls"
	}
	for _, h := range []struct{ part, text string }{
		{"all mailboxes are open", "if replies were fast, the server is not the bottleneck: raise --users and lower --compression"},
		{"all --sessions are", "if replies were fast, the server is not the bottleneck: raise --sessions"},
		{"connection refused", "is the server running and listening on this address and port?"},
		{"too many open files", "raise the limit: ulimit -n 65536"},
		{"no free local port", "use --per-session 0, or fewer connections"},
		{"too many connections", connectionsHint},
		{"greeting: 421", connectionsHint},
		{"greeting", "check that the protocol and --tls match this port"},
		{"timeout", "the server did not respond in time: check its log or raise --timeout"},
		{"failed log", "the server is throttling failed logins: wait a minute; --user-pattern, --users and --password must match valid accounts"},
		{"RCPT: 450 4.7.1", "the server may limit how much an account sends: in Covey, set [limits] outbound_recipients = 0"},
		{"421", connectionsHint},
		{"too many", connectionsHint},
		{"the server closed the connection", "the server exited or dropped this client: check its log"},
		{"the server reset the connection", "the server exited or dropped this client: check its log"},
		{"login: 454", unavailableHint},
		{"[SYS/TEMP]", unavailableHint},
		{"[UNAVAILABLE]", unavailableHint},
		{"login", "--user-pattern, --users and --password must match valid accounts"},
		{"MAIL: 530", "the server requires authentication: use --auth"},
		{"relay", "the server does not relay for this client: use --auth, or configure it to trust this host"},
		{"RCPT: 55", "--user-pattern and --users must match existing accounts: create them with covey user import"},
		{"MAIL: 55", "the server rejects the sender: change --from"},
		{"TLS", "check that --tls matches this port"},
	} {
		if strings.Contains(strings.ToLower(class), strings.ToLower(h.part)) {
			return h.text
		}
	}
	return ""
}

var (
	errTooLong   = errors.New("line too long")
	errMalformed = errors.New("malformed reply")
)

func malformed(line []byte) error {
	return fmt.Errorf("%w: %q", errMalformed, line[:min(len(line), 30)])
}
