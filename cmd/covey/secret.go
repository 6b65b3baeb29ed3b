package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/admin"
)

type secretCmd struct {
	New    secretNewCmd    `cmd:"" default:"withargs" help:"Create a secret file for a new cluster."`
	Rotate secretRotateCmd `cmd:"" help:"Replace the cluster secret without downtime. All nodes must be running."`
	List   secretListCmd   `cmd:"" help:"Show the fingerprints of the secrets that each node uses."`

	Password secretPasswordCmd `cmd:"" help:"Create a file with a random password, as the password_file of covey apply."`

	Restore secretRestoreCmd `cmd:"" help:"Create a secret file from a backup, for a restored cluster that keeps its secret outside the data directory."`
}

type secretNewCmd struct {
	File string `arg:"" help:"File to create. An existing file is left unchanged."`
}

// Run creates the secret file, or validates it if it exists.
func (c *secretNewCmd) Run(io stdio) error {
	_, err := os.Stat(c.File)
	if err == nil {
		_, err = peer.ReadSecrets(durable.OS(), c.File)
		return err
	}
	if !errors.Is(err, os.ErrNotExist) {
		return err
	}
	s, err := peer.NewSecret(rand.Reader)
	if err == nil {
		err = peer.WriteSecrets(durable.OS(), c.File, []peer.Secret{s})
	}
	return err
}

type secretRotateCmd struct{ dataFlags }

// Run rotates the secret, which takes about 15 seconds.
func (c *secretRotateCmd) Run(ctx context.Context, io stdio) error {
	fmt.Fprintln(io.err, "replacing the secret on every node; this takes about fifteen seconds")
	s, err := call(ctx, c.dataFlags, ops.SecretRotate, admin.Empty{})
	if err != nil {
		return err
	}
	return done(io, c.dataFlags, nil, "the secret is now "+strings.Join(s.Secrets, " ")+" on every node")
}

type secretListCmd struct{ dataFlags }

// Run prints a line for each node.
func (c *secretListCmd) Run(ctx context.Context, io stdio) error {
	list, err := call(ctx, c.dataFlags, ops.SecretList, admin.Empty{})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(list)
	}
	rows := make([][]string, len(list))
	for i, s := range list {
		text := cmp.Or(s.Error, strings.Join(s.Secrets, " "))
		rows[i] = []string{s.Node, text}
	}
	return io.table("node secrets", rows)
}
