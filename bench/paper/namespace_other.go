//go:build !linux

package paper

import (
	"errors"
	"io"
	"os/exec"
)

var errLinux = errors.New("running several nodes on one machine requires Linux")

func isolate(*exec.Cmd) {}

func privateMounts() error { return errLinux }

func mountPaths(labSetup) error { return errLinux }

func overrideFile(_, _, _ string) error { return errLinux }

func setHostname(string) error { return errLinux }

func runInit(io.Reader) error { return errLinux }
