package main

import (
	"context"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/backup/restore"
	"github.com/covey-mail/covey/internal/calendar/objectfile"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// An exportSource has the data of one account.
type exportSource struct {
	mail    transfer.Source
	objects objectfile.Account
}

func nodeExportSource(client *transfer.Client, a transfer.Account) exportSource {
	return exportSource{client.Source(a), objectfile.OpenAccount(client, a)}
}

func backupExportSource(ctx context.Context, run *backup.Reader, a transfer.Account) (exportSource, error) {
	saved, err := run.Account(ctx, a)
	if err != nil {
		return exportSource{}, err
	}
	return exportSource{run.Source(a), objectfile.Account{
		Store:   restore.Collections(run, saved),
		Records: func(ctx context.Context, fn func(storage.Record) error) error { return run.Records(ctx, saved, fn) },
	}}, nil
}
