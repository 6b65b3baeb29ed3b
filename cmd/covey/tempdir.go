package main

import (
	"os"

	"github.com/alecthomas/kong"
	"golang.org/x/sys/unix"
)

// ensureTempDir makes the data directory the place for temporary files if the usual one is missing or
// read-only, as in a container. The usual one is preferred, because mail must be exportable from a
// data directory whose disk is full.
func ensureTempDir(command *kong.Node, env environ) {
	if writable(os.TempDir()) {
		return
	}
	var flags interface{ dir() (string, error) } = dataFlags{env: env}
	if own, ok := command.Target.Addr().Interface().(interface{ dir() (string, error) }); ok {
		flags = own
	}
	// Otherwise the command fails when it needs a temporary file, with an error that names TMPDIR.
	if dir, err := flags.dir(); err == nil && writable(dir) {
		_ = os.Setenv("TMPDIR", dir)
	}
}

func writable(dir string) bool { return unix.Access(dir, unix.W_OK|unix.X_OK) == nil }
