// Command covey-deliver is Covey's local delivery agent, which an MTA runs for each message. See
// package internal/lda.
package main

import (
	"context"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/covey-mail/covey/internal/lda"
)

// version is set by the linker.
var version = "dev"

func main() {
	runtime.GOMAXPROCS(1) // fewer threads: process startup dominates the run time
	// The caller may have closed our output, but it still needs the exit code.
	signal.Ignore(syscall.SIGPIPE)
	ctx, cancel := context.WithCancel(context.Background())
	cancelOnSignal(cancel)
	os.Exit(lda.Run(ctx, lda.Invocation{
		Name: "covey-deliver", Version: version, Args: os.Args[1:], Getenv: os.LookupEnv,
		In: os.Stdin, Out: os.Stdout, Err: os.Stderr,
	}))
}

// cancelOnSignal calls cancel on SIGINT or SIGTERM. The process must not simply die, or Exim would
// bounce the message. Installing a handler starts two threads and adds a sixth to a typical run, so
// SIGTERM is ignored for the first 50 ms, within which most runs finish.
func cancelOnSignal(cancel func()) {
	const delay = 50 * time.Millisecond
	signal.Ignore(syscall.SIGTERM)
	time.AfterFunc(delay, func() {
		signals := make(chan os.Signal, 1)
		signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
		<-signals
		cancel()
	})
}
