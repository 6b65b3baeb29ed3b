package main

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"

	"github.com/covey-mail/covey/internal/durable"
)

type secretPasswordCmd struct {
	File string `arg:"" help:"File to create. An existing file is left unchanged."`
	Show bool   `help:"Print the password in an existing file instead, as from a container that has no other program."`
}

// Run prints nothing without --show, because the output of a container ends up in its log.
func (c *secretPasswordCmd) Run(io stdio) error {
	if c.Show {
		const maxSize = 8 << 10
		text, err := io.readFile(c.File, maxSize)
		if err != nil {
			return err
		}
		_, err = io.out.Write(text)
		return err
	}
	_, err := os.Stat(c.File)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.WriteFile(durable.OS(), c.File, []byte(rand.Text()+"\n"), 0o600)
}
