// Command covey-paper-agent is the local delivery agent of the mail systems that "covey bench
// paper" compares with Covey. See package bench/paper/agent. It is a separate binary because it
// starts faster than covey, which is used if this one is missing.
package main

import (
	"context"
	"os"
	"runtime"

	"github.com/covey-mail/covey/bench/paper/agent"
)

func main() {
	runtime.GOMAXPROCS(1) // fewer threads: process startup dominates the run time
	os.Exit(agent.Run(context.Background(), agent.Call{Args: os.Args[1:], Getenv: os.Getenv, In: os.Stdin, Err: os.Stderr}))
}
