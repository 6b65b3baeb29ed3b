package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/backups"
)

type backupSetCmd struct {
	dataFlags
	To string `help:"Directory or s3://BUCKET/PREFIX. If it is new, a missing key file is created. The key and the S3 credentials are stored in the cluster, encrypted with its secret." placeholder:"DEST"`
	repositoryFlags
	Every  *node.Duration `help:"Interval between runs, such as 15m or 1d (at first: 1h)." placeholder:"DURATION"`
	At     string         `help:"Time of day, in UTC, to which the runs are aligned (at first: 00:00)." placeholder:"HH:MM"`
	Keep   *string        `help:"Runs to keep. 30d keeps every run for 30 days (at first: 2d,daily=30d,weekly=26w)." placeholder:"RETENTION"`
	Pause  bool           `help:"Stop scheduled runs and pruning, but keep the setting." xor:"state"`
	Resume bool           `help:"Resume after --pause, a restore or a recovery." xor:"state"`
	Off    bool           `help:"Delete the setting, including the stored key. The backups remain." xor:"state"`
}

const inheritedAdvice = "backups are paused because this cluster was restored or recovered; if it replaces the original, run `covey backup set --resume`"

// Run changes the setting if any flag is given, and prints it.
func (c *backupSetCmd) Run(ctx context.Context, io stdio) error {
	req, err := c.request()
	if err == nil && c.To != "" {
		err = c.prepareDestination(ctx, io, &req)
	}
	if err != nil {
		return err
	}
	var status admin.BackupStatus
	if req == (admin.BackupRequest{}) {
		status, err = call(ctx, c.dataFlags, ops.BackupShow, admin.Empty{})
	} else {
		status, err = call(ctx, c.dataFlags, ops.BackupSet, req)
	}
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(status)
	}
	if set := status.Setting; set != nil {
		fmt.Fprintf(io.out, "destination  %s\n", oneLine(set.Destination))
		if set.Endpoint != "" {
			fmt.Fprintf(io.out, "S3 endpoint  %s\n", set.Endpoint)
		}
		fmt.Fprintf(io.out, "key          %s\n", set.KeyID)
		fmt.Fprintf(io.out, "schedule     every %s, aligned to %s UTC\n", intervalText(set.Every), time.Unix(set.At, 0).UTC().Format("15:04"))
		fmt.Fprintf(io.out, "keep         %s\n\n", set.Keep)
	}
	for _, p := range status.Problems {
		fmt.Fprintln(io.out, p)
	}
	_, err = fmt.Fprint(io.out, c.advice(backupText(&status)))
	return err
}

// request validates the flags, before anything is created.
func (c *backupSetCmd) request() (req admin.BackupRequest, err error) {
	if c.To == "" && c.repositoryFlags != (repositoryFlags{}) {
		return req, usageError("--key-file and --s3-endpoint require --to")
	}
	if c.Every != nil {
		every := time.Duration(*c.Every)
		if every < time.Second || every > backups.MaxInterval || every%time.Second != 0 {
			return req, usageError("--every must be a whole number of seconds from 1s to 366d")
		}
		req.Every = new(int64(every / time.Second))
	}
	if c.At != "" {
		at, err := time.Parse("15:04", c.At)
		if err != nil {
			return req, usageError("--at must be a time of day in UTC, such as 02:30")
		}
		req.At = new(int64(at.Hour()*3600 + at.Minute()*60))
	}
	if req.Keep = c.Keep; c.Keep != nil {
		if _, err := backup.ParseRetention(*c.Keep); err != nil {
			return req, usageError("--keep: " + err.Error())
		}
	}
	switch {
	case c.Off && (c.To != "" || req != admin.BackupRequest{}):
		return req, usageError("--off cannot be combined with other changes")
	case c.Off:
		req.State = admin.BackupOff
	case c.Pause:
		req.State = admin.BackupPaused
	case c.Resume:
		req.State = admin.BackupOn
	}
	return req, nil
}

// prepareDestination opens or creates the repository and adds it to the request. The command creates
// it, not the node, so that the node's check proves that both see the same place: under systemd,
// the node has its own /tmp.
func (c *backupSetCmd) prepareDestination(ctx context.Context, io stdio, req *admin.BackupRequest) error {
	if _, err := call(ctx, c.dataFlags, ops.BackupBegin, admin.Empty{}); err != nil {
		return err
	}
	d, err := c.locate(ctx, io, c.To, c.dataFlags)
	if err != nil {
		return err
	}
	defer backups.CloseStore(d.store)
	if !backups.IsS3(d.target.Destination) {
		data, err := c.dir()
		if err == nil {
			err = createForNode(d.target.Destination, data)
		}
		if err != nil {
			return err
		}
	}
	repo, key, err := d.openOrCreate(ctx, io)
	if err != nil {
		return err
	}
	d.warnVersioning(ctx, io)
	if d.secrets.SessionToken != "" {
		io.warn("these S3 credentials are temporary, so scheduled backups will fail when they expire")
	}
	d.target.Repository, d.secrets.Key = repo.ID(), key.Marshal()
	req.Target, req.Secrets = &d.target, &d.secrets
	return nil
}

// createForNode creates a missing directory. If root creates it, it gets the owner of the data
// directory, so that the node can write to it.
func createForNode(path, data string) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) || os.Geteuid() != 0 {
		return nil
	}
	info, err := os.Stat(data)
	if err != nil {
		return err
	}
	if err := errors.Join(durable.OS().MkdirAll(filepath.Dir(path), 0o755), durable.OS().MkdirAll(path, 0o700)); err != nil {
		return err
	}
	uid, gid := ownerOf(info)
	_ = os.Lchown(path, uid, gid) // some network file systems forbid it; the node's check then explains
	return nil
}

// intervalText formats a number of seconds in the largest unit that divides it.
func intervalText(seconds int64) string {
	for _, u := range []struct {
		size int64
		name string
	}{{86400, "d"}, {3600, "h"}, {60, "m"}} {
		if seconds%u.size == 0 {
			return fmt.Sprint(seconds/u.size, u.name)
		}
	}
	return fmt.Sprint(seconds, "s")
}

// backupText describes the last backup and the schedule. It returns "" for a node of an earlier
// version.
func backupText(b *admin.BackupStatus) string {
	if b == nil {
		return ""
	}
	var text strings.Builder
	if good := b.LastGood; good == nil || b.Age == nil {
		text.WriteString("last successful backup: none\n")
	} else {
		fmt.Fprintf(&text, "last successful backup: %s ago, run %s to %s on %s\n", ageText(time.Duration(*b.Age)*time.Second), good.Run, oneLine(good.Destination), good.Node)
	}
	if f := b.LastFailure; f != nil {
		fmt.Fprintf(&text, "last backup failure: %s on %s", f.Finished.Local().Format(time.DateTime), f.Node)
		// Old failures, and those that are listed as problems, need no details here.
		if (b.LastGood == nil || !f.Finished.Before(b.LastGood.Finished)) && !strings.Contains(strings.Join(b.Problems, "\n"), f.Error) {
			text.WriteString(": " + f.Error)
		}
		text.WriteString("\n")
	}
	if v := b.Verification; v != nil && v.Damaged == 0 { // a failure is listed as a problem
		extent := "all"
		if v.Partial {
			extent = "part"
		}
		fmt.Fprintf(&text, "last backup verification: %s on %s, no damage in %s of the data\n", v.Finished.Local().Format(time.DateTime), v.Node, extent)
	}
	switch {
	case b.Inherited:
		text.WriteString(inheritedAdvice)
	case b.State == admin.BackupPaused:
		text.WriteString("backups are paused: resume them with `covey backup set --resume`")
	case b.Next == nil:
		text.WriteString("backups are not scheduled: see `covey help backup set`")
	case b.RunningOn != "":
		text.WriteString("a scheduled backup is running on " + b.RunningOn)
	case b.Requested != nil:
		text.WriteString("a backup was requested and has not completed yet")
	default:
		text.WriteString("next backup: due at " + b.Next.Local().Format(time.DateTime))
	}
	return text.String() + "\n"
}
