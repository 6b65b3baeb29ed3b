package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/backup/s3"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/backups"
)

// repositoryFlags give access to a backup repository. Each command adds its own --to or --from.
type repositoryFlags struct {
	KeyFile    string `help:"File with the backup's key, or - for standard input (default: the key stored by covey backup set)." placeholder:"FILE"`
	S3Endpoint string `name:"s3-endpoint" help:"URL of the S3 server (default: AWS_ENDPOINT_URL, or Amazon S3)." placeholder:"URL"`
}

// A destination is the place of a repository, which may not exist yet.
type destination struct {
	target  admin.BackupTarget  // Repository is set if this is the destination of the cluster's setting
	secrets admin.BackupSecrets // Key is set if it comes from the setting
	keyFile string
	key     *backup.Key // from standard input, which can be read only once
	store   backup.Store
	stored  admin.BackupStatus // zero unless this is the destination of the cluster's setting
}

// settingTimeout limits the wait for the cluster's setting when a command can do without it.
const settingTimeout = 3 * time.Second

// openRepository opens the existing repository at dest. If dest is empty, it uses the backup setting
// of the running node that nodeFlags select.
func openRepository(ctx context.Context, io stdio, dest string, f repositoryFlags, nodeFlags dataFlags) (*backup.Repository, error) {
	d, err := f.locate(ctx, io, dest, nodeFlags)
	if err != nil {
		return nil, err
	}
	return d.open(ctx)
}

// locate combines the flags, the AWS variables and the cluster's setting. The setting fills in what
// is missing only for its own destination.
func (f repositoryFlags) locate(ctx context.Context, io stdio, dest string, nodeFlags dataFlags) (*destination, error) {
	d := &destination{keyFile: f.KeyFile}
	if dest != "" {
		if err := d.parse(dest, io.env); err != nil {
			return nil, err
		}
	}
	d.target.Endpoint = cmp.Or(f.S3Endpoint, d.target.Endpoint)
	if err := d.applySetting(ctx, nodeFlags); err != nil {
		return nil, err
	}
	if d.keyFile == "" && d.secrets.Key == nil {
		return nil, usageError("specify the backup's key with --key-file FILE")
	}
	var err error
	if d.keyFile == "-" {
		if d.key, err = readKeyFile(io, d.keyFile); err != nil {
			return nil, err
		}
	}
	d.store, err = backups.NewStore(d.target, d.secrets)
	return d, err
}

// parse sets the destination from the command line, and S3 settings from the environment.
func (d *destination) parse(dest string, env environ) (err error) {
	if !backups.IsS3(dest) {
		if scheme, _, ok := strings.Cut(dest, ":"); ok && (strings.EqualFold(scheme, "s3") || strings.HasPrefix(dest, scheme+"://")) {
			return usageError("a backup destination is a directory or s3://BUCKET/PREFIX")
		}
		d.target.Destination, err = filepath.Abs(dest)
		return err
	}
	cfg, err := s3.FromEnvironment(env.get)
	d.target = admin.BackupTarget{Destination: strings.TrimRight(dest, "/"), Endpoint: cfg.Endpoint, Region: cfg.Region}
	d.secrets = admin.BackupSecrets{AccessKey: cfg.AccessKey, SecretKey: cfg.SecretKey, SessionToken: cfg.SessionToken}
	if !backups.IsS3(d.target.Destination) {
		return usageError("the S3 destination has no bucket: use s3://BUCKET/PREFIX")
	}
	return err
}

func (d *destination) applySetting(ctx context.Context, nodeFlags dataFlags) error {
	explicit := d.target.Destination != ""
	if explicit {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, settingTimeout)
		defer cancel()
	}
	status, err := call(ctx, nodeFlags, ops.BackupShow, admin.Empty{})
	set := status.Setting
	switch {
	case explicit && (set == nil || path.Clean(set.Destination) != path.Clean(d.target.Destination) || d.target.Endpoint != "" && d.target.Endpoint != set.Endpoint):
		return nil
	case err != nil:
		return fmt.Errorf("no destination was specified, and the cluster's backup setting is not available: %w", err)
	case set == nil:
		return errors.New("no destination was specified, and the cluster has no backup setting: use --to DEST --key-file FILE")
	}
	d.stored = status
	d.target = admin.BackupTarget{
		Destination: set.Destination, Repository: set.Repository,
		Endpoint: cmp.Or(d.target.Endpoint, set.Endpoint), Region: cmp.Or(d.target.Region, set.Region),
	}
	needCredentials := backups.IsS3(set.Destination) && d.secrets.AccessKey == ""
	if d.keyFile != "" && !needCredentials {
		return nil
	}
	secrets, err := call(ctx, nodeFlags, ops.BackupKeys, admin.Empty{})
	if needCredentials {
		d.secrets = secrets
	}
	d.secrets.Key = secrets.Key
	return err
}

func (d *destination) loadKey() (*backup.Key, error) {
	if d.key != nil {
		return d.key, nil
	}
	if d.keyFile != "" {
		return backup.LoadKey(d.keyFile)
	}
	return backup.ParseKey(d.secrets.Key)
}

// open opens the repository, which must exist.
func (d *destination) open(ctx context.Context) (*backup.Repository, error) {
	key, err := d.loadKey()
	if err != nil {
		return nil, err
	}
	return backup.Open(ctx, d.store, key)
}

// openOrCreate opens the repository, or creates it along with a missing key file. It never creates
// a key for an existing repository.
func (d *destination) openOrCreate(ctx context.Context, io stdio) (*backup.Repository, *backup.Key, error) {
	exists, err := backup.Exists(ctx, d.store)
	if err != nil {
		return nil, nil, err
	}
	key, err := d.loadKey()
	switch {
	case admin.NotFound(err) && exists:
		err = fmt.Errorf("%s already holds a backup, but the key file %s does not exist: specify the key that it was created with, or use a new destination", d.store, d.keyFile)
	case admin.NotFound(err):
		key, err = d.createKey(io)
	}
	if err != nil {
		return nil, nil, err
	}
	if exists {
		repo, err := backup.Open(ctx, d.store, key)
		return repo, key, err
	}
	repo, err := backup.Create(ctx, d.store, key)
	if err == nil {
		fmt.Fprintf(io.err, "created a new backup repository in %s\n", d.store)
	}
	return repo, key, err
}

func (d *destination) createKey(io stdio) (*backup.Key, error) {
	if file, err := filepath.Abs(d.keyFile); err == nil && strings.HasPrefix(file, d.target.Destination+"/") {
		return nil, errors.New("the key file must be outside the destination, or anyone who has the backup can read it")
	}
	key, err := backup.CreateKey(d.keyFile)
	if err == nil {
		fmt.Fprintf(io.err, "created the key file %s\nKeep a copy of it somewhere else, away from this cluster and the backup. Without it, the backup cannot be restored.\n", d.keyFile)
		fmt.Fprintf(io.err, "To print it, as from a container, run: covey backup key --key-file %s\n", shellQuote(d.keyFile))
	}
	return key, err
}
