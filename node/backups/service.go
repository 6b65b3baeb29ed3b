// Package backups keeps the cluster's backup setting, runs the schedule and reports on it.
//
// The setting and the outcomes of recent runs are directory texts, so every node knows them. Each
// names the cluster that wrote it. A restored or recovered cluster has a new ID, so it treats the
// setting as paused and ignores the outcomes.
//
// Every node watches the schedule. The node that made the last run starts the next one, and the
// others follow a few seconds apart if it does not. A node runs only if it finds the repository
// whose ID is in the setting, and it never creates one. The same rule therefore works for S3, for a
// shared directory and for a directory on one node. A node announces its run in the directory to
// spare the others the attempt, but only the repository's lock is needed for safety.
//
// A run that makes no progress is canceled and counts as failed. After a run, the node verifies a
// sample of the repository, and then prunes it.
package backups

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/redact"
	"github.com/covey-mail/covey/internal/textedit"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer"
)

// Directory is the part of directory.Service that a Service uses.
type Directory interface {
	Cluster() (covey.ClusterID, uint32)
	Level() uint32
	Nodes() []directory.Node
	Confirm(context.Context) error
	Text(name string) string
	SetText(ctx context.Context, name, value string) error
}

// A Config holds the dependencies of a Service. Fields are required unless noted otherwise.
type Config struct {
	Directory Directory
	Node      covey.NodeID
	Hostname  string
	Secrets   func() []peer.Secret    // the cluster secrets in use; the first encrypts
	Dead      func(covey.NodeID) bool // reports whether a node is known to be down
	Leads     func() bool             // reports whether this node leads the directory

	// Transfer and Dump read the cluster for a scheduled run.
	Transfer transfer.CallFunc
	Dump     func(context.Context, func(*directory.Dump) error) error

	// Reserve reserves memory for a scheduled run. It is optional.
	Reserve func(context.Context) (*memory.Reservation, error)

	Now    func() time.Time // the default is time.Now
	Logger *slog.Logger
}

// A Service manages the backups of the cluster on one node. It is safe for concurrent use.
type Service struct {
	cfg Config
	log *slog.Logger

	changing  sync.Mutex // held from reading the setting until the change is stored
	recording sync.Mutex // the same for the verifications

	callsMu sync.Mutex // guards the following; see storeCalls
	calls   chan struct{}
	callsTo admin.BackupTarget
}

// New returns a Service. It does no I/O.
func New(cfg Config) *Service {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Service{cfg: cfg, log: cfg.Logger.With("component", "backup")}
}

func (s *Service) clusterID() string {
	id, _ := s.cfg.Directory.Cluster()
	return id.String()
}

func (s *Service) setting() (*setting, error) { return parseSetting(s.cfg.Directory.Text(SettingText)) }

// active reports whether a setting asks this cluster to make backups.
func (s *Service) active(set *setting) bool {
	return set != nil && !set.Paused && set.Cluster == s.clusterID()
}

// Supported returns an error until every node supports backups.
func (s *Service) Supported() error {
	return feature.Backups.Require(s.cfg.Directory.Level())
}

var errNoSetting = covey.Errorf(covey.NotFound, "the cluster has no backup setting: create one with `covey backup set --to DEST --key-file FILE`")

// Set changes the setting. It first checks that this node can write to a new destination, or to one
// that is being resumed.
func (s *Service) Set(ctx context.Context, r admin.BackupRequest) (admin.BackupStatus, error) {
	err := s.Supported()
	if err == nil {
		err = s.cfg.Directory.Confirm(ctx)
	}
	if err != nil {
		return admin.BackupStatus{}, err
	}
	s.changing.Lock()
	defer s.changing.Unlock()
	if r.State == admin.BackupOff {
		err = s.cfg.Directory.SetText(ctx, SettingText, "")
	} else {
		err = textedit.Update(ctx, s.cfg.Directory, SettingText, func(old string) (string, error) {
			set, err := s.changed(ctx, old, r)
			if err != nil {
				return "", err
			}
			text, err := json.Marshal(set)
			return string(text), err
		})
	}
	if err != nil {
		return admin.BackupStatus{}, err
	}
	return s.Status(), nil
}

// changed returns the setting that results from a request.
func (s *Service) changed(ctx context.Context, old string, r admin.BackupRequest) (*setting, error) {
	set, err := parseSetting(old)
	switch {
	case (r.Target == nil) != (r.Secrets == nil), r.State != "" && r.State != admin.BackupOn && r.State != admin.BackupPaused:
		return nil, covey.Errorf(covey.Invalid, "invalid backup request")
	case r.Target == nil && err != nil:
		return nil, err
	case r.Target == nil && set == nil:
		return nil, errNoSetting
	case set == nil:
		set = &setting{BackupSetting: admin.BackupSetting{Every: int64(DefaultInterval / time.Second), Keep: DefaultKeep}}
	}
	set.Since = s.cfg.Now()
	assign(&set.BackupTarget, r.Target)
	assign(&set.Every, r.Every)
	assign(&set.At, r.At)
	assign(&set.Keep, r.Keep)
	if r.State != "" {
		set.Paused = r.State == admin.BackupPaused
	}
	if err := set.validate(); err != nil {
		return nil, err
	}
	if r.Target == nil && r.State != admin.BackupOn {
		return set, nil
	}

	var secrets admin.BackupSecrets
	if r.Secrets != nil {
		secrets = *r.Secrets
	} else if secrets, err = set.unseal(s.cfg.Secrets()); err != nil {
		return nil, err
	}
	key, err := backup.ParseKey(secrets.Key)
	if err != nil {
		return nil, err
	}
	if err := s.checkWritable(ctx, set.BackupTarget, secrets); err != nil {
		return nil, fmt.Errorf("node %s cannot write backups to %s: %w", s.cfg.Hostname, redact.URL(set.Destination), err)
	}
	set.Cluster, set.Node, set.Hostname, set.KeyID = s.clusterID(), s.cfg.Node, s.cfg.Hostname, key.ID()
	return set, set.seal(secrets, s.cfg.Secrets())
}

func assign[T any](to, from *T) {
	if from != nil {
		*to = *from
	}
}

// Secrets returns the key and the S3 credentials of the setting.
func (s *Service) Secrets() (admin.BackupSecrets, error) {
	set, err := s.setting()
	if err != nil {
		return admin.BackupSecrets{}, err
	}
	if set == nil {
		return admin.BackupSecrets{}, errNoSetting
	}
	return set.unseal(s.cfg.Secrets())
}

// Reseal encrypts the setting's secrets with this node's primary cluster secret, if they are
// encrypted with one of its others.
func (s *Service) Reseal(ctx context.Context) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	secrets := s.cfg.Secrets()
	if len(secrets) == 0 {
		return nil
	}
	return textedit.Update(ctx, s.cfg.Directory, SettingText, func(old string) (string, error) {
		return Reseal(old, secrets, secrets[0]), nil
	})
}
