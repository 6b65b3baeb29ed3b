package setup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/backups"
)

// storeTimeout limits the inspection and the creation of a repository.
const storeTimeout = time.Minute

const needsDestination = "the cluster has no backup setting yet, so [backup] needs the keys to and key_file"

var errForeignRuns = errors.New("the repository holds only other clusters' backups")

func (p *plan) planBackup(ctx context.Context, want *setupfile.Backup) {
	status := p.Backups.Status()
	if p.past != nil && (p.past.backupSet || status.Setting != nil) {
		return
	}
	if err := p.Backups.Supported(); err != nil {
		p.problems.Add(want.Line, "%v", err)
		return
	}
	if status.State == admin.BackupPaused {
		p.skip(want.Line, "backups are paused, and stay paused: resume them with `covey backup set --resume`")
	}
	change := setupfile.Change{Line: want.Line, Action: setupfile.Set, Kind: setupfile.KindBackup}
	current := status.Setting
	if current == nil {
		change.Action = setupfile.Create
		current = &admin.BackupSetting{Every: int64(backups.DefaultInterval / time.Second), Keep: backups.DefaultKeep}
	}
	request := admin.BackupRequest{Every: want.Every.Pointer(), At: want.At.Pointer(), Keep: want.Keep.Pointer()}
	differences := scheduleDifferences(want, current)
	target, secrets, differs := p.destination(want, current)
	switch {
	case !differs && status.Setting == nil:
		p.problems.Add(want.Line, needsDestination)
	case differs && status.Inherited: // storing a destination would make the setting this cluster's own
		p.skip(want.Target.Line, "the backup destination is left as it is until backups are resumed")
	case differs:
		err := p.planRepository(ctx, &target, secrets, want.Target.Line)
		if errors.Is(err, errForeignRuns) && target.Repository != current.Repository {
			p.skip(want.Target.Line, "backups to %s were not started, because %v, which pruning would delete: "+
				"restore that cluster, choose another destination, or use `covey backup set`", target.Destination, err)
			return
		}
		if err != nil && !errors.Is(err, errForeignRuns) {
			p.problems.Add(want.Target.Line, "backup destination: %v", err)
		}
		request.Target = &target
		request.Secrets = &secrets
		differences = slices.Insert(differences, 0, describeDestination(target, current))
	}
	if len(differences) > 0 {
		change.Detail = strings.Join(differences, "; ")
		addStep(p, change, ops.BackupSet, request)
	}
}

func describeDestination(target admin.BackupTarget, current *admin.BackupSetting) string {
	if target.Destination == current.Destination {
		return "new endpoint, key or credentials for " + target.Destination
	}
	return "to " + target.Destination
}

func scheduleDifferences(want *setupfile.Backup, current *admin.BackupSetting) (differences []string) {
	if want.Every.IsSet() && want.Every.Value != current.Every {
		differences = append(differences, difference("every", time.Duration(current.Every)*time.Second, time.Duration(want.Every.Value)*time.Second))
	}
	if want.At.IsSet() && want.At.Value != current.At {
		clock := func(seconds int64) string { return time.Unix(seconds, 0).UTC().Format("15:04") }
		differences = append(differences, difference("at", clock(current.At), clock(want.At.Value)))
	}
	if want.Keep.IsSet() && canonicalRetention(want.Keep.Value) != canonicalRetention(current.Keep) {
		differences = append(differences, difference("keep", current.Keep, want.Keep.Value))
	}
	return differences
}

func canonicalRetention(text string) string {
	retention, _ := backup.ParseRetention(text) // the file and the stored setting have been validated
	return retention.String()
}

// destination returns the file's destination, and whether it differs from the cluster's. As in covey
// backup set, the stored endpoint and credentials fill in what is missing for the same destination.
func (p *plan) destination(want *setupfile.Backup, current *admin.BackupSetting) (admin.BackupTarget, admin.BackupSecrets, bool) {
	target, secrets := want.Target.Value, want.Secrets
	samePlace := target.Destination == current.Destination && (target.Endpoint == "" || target.Endpoint == current.Endpoint)
	if !want.Target.IsSet() || !samePlace {
		return target, secrets, want.Target.IsSet()
	}
	target.Endpoint = current.Endpoint
	target.Region = cmp.Or(target.Region, current.Region)
	stored, _ := p.Backups.Secrets() // unreadable secrets are replaced
	if secrets.AccessKey == "" {
		secrets = stored
		secrets.Key = want.Secrets.Key
	}
	sameCredentials := secrets.AccessKey == stored.AccessKey && secrets.SecretKey == stored.SecretKey && secrets.SessionToken == stored.SessionToken
	same := sameCredentials && bytes.Equal(secrets.Key, stored.Key) && target.Region == current.Region
	return target, secrets, !same
}

// planRepository sets the repository ID in target, now or when the repository has been created.
func (p *plan) planRepository(ctx context.Context, target *admin.BackupTarget, secrets admin.BackupSecrets, line int) error {
	key, err := backup.ParseKey(secrets.Key)
	if err != nil {
		return err
	}
	return withStore(ctx, *target, secrets, func(ctx context.Context, store backup.Store) error {
		exists, err := backup.Exists(ctx, store)
		if err != nil {
			return err
		}
		if !exists {
			// An unusable destination is the likeliest failure, so it must come before all other changes.
			p.prepare = func(ctx context.Context) error { return createRepository(ctx, target, secrets, key, line) }
			return nil
		}
		repo, err := backup.Open(ctx, store, key)
		if err != nil {
			return err
		}
		target.Repository = repo.ID()
		runs, err := repo.Runs(ctx)
		if err != nil {
			return err
		}
		self, _ := p.Directory.Cluster()
		if len(runs) > 0 && !slices.ContainsFunc(runs, func(run backup.Info) bool { return run.Cluster == self }) {
			return errForeignRuns
		}
		return nil
	})
}

func createRepository(ctx context.Context, target *admin.BackupTarget, secrets admin.BackupSecrets, key *backup.Key, line int) error {
	return withStore(ctx, *target, secrets, func(ctx context.Context, store backup.Store) error {
		repo, err := backup.Create(ctx, store, key)
		if err != nil {
			return fmt.Errorf("line %d: %w", line, err)
		}
		target.Repository = repo.ID()
		return nil
	})
}

func withStore(ctx context.Context, target admin.BackupTarget, secrets admin.BackupSecrets, use func(context.Context, backup.Store) error) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	store, err := backups.NewStore(target, secrets)
	if err != nil {
		return err
	}
	defer backups.CloseStore(store)
	return use(ctx, store)
}
