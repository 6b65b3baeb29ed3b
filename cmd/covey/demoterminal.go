package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/covey-mail/covey/internal/ctxtime"
)

// Terminal control sequences.
const (
	eraseLineAbove = "\x1b[A\r\x1b[K" // and move there
	eraseBelow     = "\x1b[J"
	saveCursor     = "\x1b7"
	restoreCursor  = "\x1b8"
	wrapOff        = "\x1b[?7l"
	wrapOn         = "\x1b[?7h"
)

// A demoScreen prints messages and a status. In a terminal, the status is updated in place above the
// line where the user types. That needs no raw mode, which a killed demo could not undo. Elsewhere
// each status is a new line.
type demoScreen struct {
	out   io.Writer
	plain bool // never move the cursor

	mu     sync.Mutex // guards status and writes to out
	status string     // empty if none is shown
}

// Write prints whole lines above the status.
func (s *demoScreen) Write(lines []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if tty := s.terminal(); tty != nil && s.status != "" {
		fmt.Fprint(tty, eraseLineAbove+eraseBelow)
		defer fmt.Fprintln(tty, wrapOff+s.status+wrapOn)
	}
	return s.out.Write(lines)
}

func (s *demoScreen) setStatus(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if text == s.status {
		return
	}
	if tty := s.terminal(); tty != nil && s.status != "" {
		fmt.Fprint(tty, saveCursor+eraseLineAbove+wrapOff+text+wrapOn+restoreCursor)
	} else {
		fmt.Fprintln(s.out, text)
	}
	s.status = text
}

// endStatus makes further messages appear below the status.
func (s *demoScreen) endStatus() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status = ""
}

// terminal returns the output if it is a terminal with the demo in the foreground, or else nil.
func (s *demoScreen) terminal() *os.File {
	p, _ := s.out.(printer)
	f, ok := p.w.(*os.File)
	if !ok || s.plain {
		return nil
	}
	group, err := unix.IoctlGetInt(int(f.Fd()), unix.TIOCGPGRP)
	if err != nil || group != syscall.Getpgrp() {
		return nil
	}
	return f
}

// readDemoInput sends each line of in, cut to the size of a buffer, until in or ctx ends.
func readDemoInput(ctx context.Context, in io.Reader, lines chan<- string) {
	signal.Ignore(syscall.SIGTTIN) // a background job then gets EIO instead of being stopped
	r := bufio.NewReader(in)
	continued := false
	for {
		line, more, err := r.ReadLine()
		if errors.Is(err, syscall.EIO) && ctxtime.Sleep(ctx, time.Second) {
			continue
		}
		if err != nil {
			return
		}
		if !continued {
			select {
			case lines <- string(line):
			case <-ctx.Done():
				return
			}
		}
		continued = more
	}
}
