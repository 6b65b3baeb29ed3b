package lda

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/covey-mail/covey"
)

// maxPreamble is the longest line, in bytes, that stripPreamble examines.
const maxPreamble = 4096

// stripPreamble removes the lines that MTAs prepend for agents that write to files: the mbox "From
// sender date" line, and Return-Path, which the node adds again. It returns the sender address from
// the first of these lines, and whether there was such a line.
func stripPreamble(in *bufio.Reader) (sender string, named bool) {
	for {
		b, _ := in.Peek(len("Return-Path:"))
		mbox := bytes.HasPrefix(b, []byte("From "))
		if !mbox && !bytes.EqualFold(b, []byte("Return-Path:")) {
			return sender, named
		}
		b, _ = in.Peek(maxPreamble)
		end := bytes.IndexByte(b, '\n')
		if end < 0 {
			return sender, named
		}
		if !mbox && end+1 < len(b) && (b[end+1] == ' ' || b[end+1] == '\t') {
			return sender, named // MTAs do not fold the Return-Path that they add
		}
		line := string(b[:end])
		_, _ = in.Discard(end + 1)
		if named {
			continue
		}
		if _, sender, _ = strings.Cut(line, " "); mbox {
			sender, _, _ = strings.Cut(sender, " ")
		}
		sender, named = strings.TrimSpace(sender), true
	}
}

// unmaskEnvelope repairs an envelope taken from environment variables. Newer versions of OpenSMTPD
// replace shell metacharacters in those variables with a colon (o'brien becomes o:brien), but also
// prepend the real addresses to the message.
func (o *options) unmaskEnvelope(msg *bufio.Reader) {
	if !strings.Contains(o.rcpts[0]+o.sender, ":") {
		return
	}
	b, _ := msg.Peek(maxPreamble)
	for line := range strings.Lines(string(b)) {
		name, addr, _ := strings.Cut(strings.TrimRight(line, "\r\n"), ": ")
		addr = strings.Trim(addr, "<>")
		switch {
		case name == "Return-Path" && masks(o.sender, addr):
			o.sender = addr
		case name == "Delivered-To" && masks(o.rcpts[0], addr):
			o.rcpts[0] = addr
		case name != "Return-Path":
			return
		}
	}
}

// masks reports whether its first argument equals addr with some characters replaced by colons.
func masks(masked, addr string) bool {
	if len(masked) != len(addr) {
		return false
	}
	for i := range len(addr) {
		if masked[i] != addr[i] && masked[i] != ':' {
			return false
		}
	}
	return true
}

// deliver delivers the message on standard input, and returns the exit code and the reason for it.
func (a *agent) deliver(ctx context.Context, in io.Reader) (int, string) {
	msg := bufio.NewReaderSize(in, readSize)
	if a.fromEnv {
		a.unmaskEnvelope(msg)
	}
	var paths []string
	for _, s := range a.rcpts {
		to, err := address(s, a.domain, covey.ParseAddress)
		if err != nil && !strings.Contains(s, "@") && a.domain == "" {
			return exitUsage, fmt.Sprintf("4.3.5 recipient %q has no domain: use --domain", s)
		}
		if err != nil {
			return exitNoUser, fmt.Sprintf("5.1.3 <%s>: invalid address", oneLine(s))
		}
		paths = append(paths, to)
	}
	sender, named := stripPreamble(msg)
	if !a.hasSender && named {
		a.sender, a.hasSender = sender, true
	}
	if _, err := msg.Peek(1); err != nil {
		if errors.Is(err, io.EOF) {
			err = errors.New("it is empty")
		}
		return exitTempFail, "4.3.0 no message on standard input: " + err.Error()
	}
	r := relay{router: &a.router, mail: a.mailArg(paths)}
	defer r.quit()
	replies := make([]reply, len(paths))
	var accepted []int
	for i, to := range paths {
		if replies[i] = r.rcpt(ctx, to, "TO:<"+to+">"); replies[i].ok() {
			accepted = append(accepted, i)
		}
	}
	// One exit code covers all recipients, so if any recipient is deferred, defer them all.
	codes := a.codes(replies)
	if worst(codes) == exitTempFail || len(accepted) == 0 {
		_, _ = io.Copy(io.Discard, msg)
		return a.outcome(paths, replies)
	}
	if start := r.begin(); start.code != 354 {
		for _, i := range accepted {
			replies[i] = start
		}
		_, _ = io.Copy(io.Discard, msg)
		return a.outcome(paths, replies)
	}
	last, err := r.data(ctx, msg)
	if err != nil {
		return exitTempFail, "4.3.0 " + err.Error()
	}
	for k, i := range accepted {
		replies[i] = last[k]
	}
	return a.outcome(paths, replies)
}

// nullSender is the name that Postfix and sendmail use for the sender of a bounce.
const nullSender = "MAILER-DAEMON"

// mailArg returns the argument of MAIL. An invalid sender is replaced by <>, because the MTA has
// already accepted the message and it must be delivered.
func (a *agent) mailArg(rcpts []string) string {
	from := ""
	if !strings.EqualFold(strings.Trim(a.sender, "<>"), nullSender) {
		from, _ = address(a.sender, a.domain, covey.ParseSender)
	}
	arg := "FROM:<" + from + ">"
	for _, s := range append([]string{from}, rcpts...) {
		if strings.ContainsFunc(s, func(r rune) bool { return r > 127 }) {
			return arg + " SMTPUTF8"
		}
	}
	return arg
}

func (a *agent) codes(replies []reply) []int {
	list := make([]int, len(replies))
	for i, r := range replies {
		list[i] = exitOf(r)
		if class, subject, detail := r.status(); a.bounceFull && class == 4 && subject == 2 && detail == 2 {
			list[i] = exitCantCreate
		}
	}
	return list
}

// outcome returns the exit code for the recipients' final replies, and a line that names the failed
// recipients. The line starts with an enhanced status code (RFC 3463), which Postfix uses in its
// bounce.
func (a *agent) outcome(rcpts []string, replies []reply) (int, string) {
	codes := a.codes(replies)
	code := worst(codes)
	var text strings.Builder
	for i, c := range codes {
		if c == exitOK || code == exitTempFail && c != exitTempFail {
			continue
		}
		reason := oneLine(strings.Join(replies[i].lines, " "))
		class, subject, detail := replies[i].status()
		if class != 0 {
			_, reason, _ = strings.Cut(reason, " ")
		}
		if class = 5; c == exitTempFail {
			class = 4
		}
		reason = strings.TrimPrefix(reason, "<"+rcpts[i]+"> ") // LMTP replies to the final dot start with the recipient
		if text.Len() == 0 {
			fmt.Fprintf(&text, "%d.%d.%d ", class, subject, detail)
		} else {
			text.WriteString("; ")
		}
		fmt.Fprintf(&text, "<%s>: %s", rcpts[i], reason)
	}
	return code, text.String()
}

// oneLine sanitizes and truncates text for a log line or a bounce.
func oneLine(s string) string {
	const maxLen = 500
	s = strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, s)
	return strings.ToValidUTF8(s[:min(len(s), maxLen)], "?")
}
