package main

import (
	"os"
	"os/exec"
	"runtime"

	"github.com/covey-mail/covey/mta"
)

// sidecarCmd is the process that answers an MTA's look-ups beside a node.
type sidecarCmd struct{}

// Run ends with the node, and not at a signal that both get: questions are answered while it drains.
func (sidecarCmd) Run(io stdio) error {
	_ = os.WriteFile("/proc/self/comm", []byte("covey-sidecar"), 0) // for top, which would say "exe"
	return mta.RunSidecar(logger(io.err, false).With("process", "sidecar"))
}

// sidecar is node.Config.Sidecar.
func sidecar() func() *exec.Cmd {
	if runtime.GOOS != "linux" {
		return nil
	}
	return func() *exec.Cmd {
		// This very program, also after an upgrade has replaced its file. One processor has
		// no threads that look for work, and none of the node's variables is needed.
		return &exec.Cmd{Path: "/proc/self/exe", Args: []string{os.Args[0], "sidecar"}, Env: []string{"GOMAXPROCS=1"}, Stderr: os.Stderr}
	}
}
