package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type backupKeyCmd struct {
	dataFlags
	KeyFile string `help:"Print the key in this file (default: the key stored by covey backup set)." placeholder:"FILE"`
	New     bool   `help:"Generate a key for a new repository, as the key_file of covey apply. With --key-file, also store it in that file, which must not exist."`
}

// Help implements kong.HelpProvider.
func (backupKeyCmd) Help() string {
	return "The output is a key file. Anyone who has it and the backup can read all mail."
}

// A backupKey is the JSON output of covey backup key.
type backupKey struct {
	ID   string `json:"id"`
	File string `json:"file"` // the contents of a key file
}

// Run prints the key. A container has no other program that could copy it out.
func (c *backupKeyCmd) Run(ctx context.Context, io stdio) error {
	key, err := c.key(ctx, io)
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(backupKey{key.ID(), string(key.Marshal())})
	}
	_, err = io.out.Write(key.Marshal())
	return err
}

func (c *backupKeyCmd) key(ctx context.Context, io stdio) (*backup.Key, error) {
	if c.New && (c.KeyFile == "" || c.KeyFile == "-") {
		return backup.NewKey()
	}
	if c.New {
		return backup.CreateKey(c.KeyFile)
	}
	if c.KeyFile != "" {
		return readKeyFile(io, c.KeyFile)
	}
	status, err := call(ctx, c.dataFlags, ops.BackupShow, admin.Empty{})
	if err != nil {
		return nil, err
	}
	if status.Setting == nil {
		return nil, errors.New("the cluster has no backup setting, so it stores no key: specify the key file with --key-file FILE")
	}
	secrets, err := call(ctx, c.dataFlags, ops.BackupKeys, admin.Empty{})
	if err != nil {
		return nil, err
	}
	return backup.ParseKey(secrets.Key)
}

// readKeyFile reads a backup key from a file, or from standard input if name is "-". The error is
// covey.NotFound only for a missing file.
func readKeyFile(io stdio, name string) (*backup.Key, error) {
	if name != "-" {
		return backup.LoadKey(name)
	}
	const maxSize = 16 << 10
	text, err := io.readFile(name, maxSize)
	if err != nil {
		return nil, fmt.Errorf("read the key from standard input: %w", err)
	}
	if len(text) == 0 {
		return nil, errors.New("standard input is empty, but should hold the key; docker and kubectl pass it on only with -i")
	}
	key, err := backup.ParseKey(text)
	if err != nil {
		return nil, fmt.Errorf("standard input: %w", err)
	}
	return key, nil
}
