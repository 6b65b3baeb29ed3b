package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/listfile"
)

// A printer escapes control characters in command output. Names and errors can come from untrusted
// mail, and a terminal would interpret them. Newlines and tabs are kept. The escapes (\u001b) are
// valid JSON, so scripts read the original text. A character must not be split across writes.
type printer struct {
	w        io.Writer
	onClosed func() // called when the reader has gone away; may be nil
	journal  bool   // w is connected to journald
}

func (p printer) Write(b []byte) (int, error) {
	escaped := b
	if bytes.ContainsFunc(b, isControl) {
		escaped = appendEscaped(nil, b)
	}
	if _, err := p.w.Write(escaped); err != nil {
		if p.onClosed != nil && errors.Is(err, syscall.EPIPE) {
			p.onClosed()
		}
		return 0, err
	}
	return len(b), nil
}

// cancelOnHangup is for commands that must stop servers and remove directories before they exit. It
// returns a context that is canceled, as by an interrupt, when the output pipe (covey demo | head)
// or the terminal is closed. Other commands are simply killed by the signal. Call stop after
// cleaning up.
func (s stdio) cancelOnHangup(ctx context.Context) (_ context.Context, _ stdio, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	stopNotify := func() {}
	if !signal.Ignored(syscall.SIGHUP) { // respect nohup
		ctx, stopNotify = signal.NotifyContext(ctx, syscall.SIGHUP)
	}
	for _, w := range []*io.Writer{&s.out, &s.err} {
		if p, ok := (*w).(printer); ok {
			p.onClosed = cancel
			*w = p
		}
	}
	// Catching SIGPIPE turns it into a write error. The signal itself is not used, because sockets
	// raise it too.
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, syscall.SIGPIPE)
	return ctx, s, func() { signal.Stop(caught); stopNotify(); cancel() }
}

// isControl reports whether a terminal might interpret r instead of displaying it. Bytes that are
// not valid UTF-8 can be control codes on old terminals.
func isControl(r rune) bool {
	switch {
	case r == '\n' || r == '\t':
		return false
	case r < utf8.RuneSelf:
		return r < ' ' || r == 0x7f
	}
	return r == utf8.RuneError || unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) || r == '\u2028' || r == '\u2029'
}

func appendEscaped(to, b []byte) []byte {
	for len(b) > 0 {
		r, n := utf8.DecodeRune(b)
		switch {
		case r == utf8.RuneError && n == 1:
			to = fmt.Appendf(to, `\x%02x`, b[0])
		case r == utf8.RuneError, !isControl(r):
			to = append(to, b[:n]...)
		default:
			for _, u := range utf16.Encode([]rune{r}) {
				to = fmt.Appendf(to, `\u%04x`, u)
			}
		}
		b = b[n:]
	}
	return to
}

// redraw replaces the current terminal line with text, escaping control characters.
func (s stdio) redraw(text string) {
	w := s.err
	if p, ok := w.(printer); ok {
		w = p.w
	}
	fmt.Fprintf(w, "\r\x1b[K%s", appendEscaped(nil, []byte(text)))
}

// warn prints a warning to standard error.
func (s stdio) warn(format string, args ...any) {
	s.report(slog.LevelWarn, format, args...)
}

// report prints a message to standard error. Only the journal shows the level.
func (s stdio) report(level slog.Level, format string, args ...any) {
	_, _ = writeAtLevel(s.err, level, fmt.Appendf(nil, "covey: "+format+"\n", args...))
}

// isTerminal reports whether w is a terminal, where a progress line can be redrawn.
func isTerminal(w io.Writer) bool {
	if p, ok := w.(printer); ok {
		w = p.w
	}
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	st, err := f.Stat()
	return err == nil && st.Mode()&os.ModeCharDevice != 0
}

// readFile returns the named text file, or standard input if name is "-", in UTF-8 with \n line
// endings. It returns an error if the file has more than limit bytes.
func (s stdio) readFile(name string, limit int64) ([]byte, error) {
	b, err := s.readBytes(name, limit)
	return listfile.Text(b), err
}

// readList is like readFile, but splits the file into rows. It warns about skipped titles, which
// could be mistyped entries.
func (s stdio) readList(name string, limit int64) (listfile.List, error) {
	b, err := s.readBytes(name, limit)
	if err != nil {
		return listfile.List{}, err
	}
	list, err := listfile.Read(b)
	if err != nil {
		return list, fmt.Errorf("%s: %w", inputName(name), err)
	}
	for _, line := range list.Titles {
		s.warn("%s, line %d: skipped as a title, because it has no address", inputName(name), line)
	}
	if list.Assumed > 0 {
		s.warn("%s, line %d: not UTF-8, so it is read as Windows-1252; if that is wrong, save the file as UTF-8", inputName(name), list.Assumed)
	}
	return list, nil
}

func (s stdio) readBytes(name string, limit int64) ([]byte, error) {
	in := s.in
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	b, err := io.ReadAll(io.LimitReader(in, limit+1))
	if err == nil && int64(len(b)) > limit {
		return nil, fmt.Errorf("%s is larger than %s", inputName(name), formatSize(limit))
	}
	return b, err
}

// inputName returns the name of a file argument for use in messages.
func inputName(name string) string {
	if name == "-" {
		return "standard input"
	}
	return name
}
