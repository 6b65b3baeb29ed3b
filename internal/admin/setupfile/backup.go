package setupfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/backup/s3"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/listfile"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/backups"
)

const maxKeyFile = 16 << 10 // bytes

func (s Source) readBackup(t *table) *Backup {
	to := field(t, "to", fromString(s.parseDestination))
	key := field(t, "key_file", fromString(s.readKey))
	endpoint := field(t, "s3_endpoint", fromString(func(url string) (string, error) { return url, nil }))
	b := &Backup{
		Line:  t.line,
		Every: field(t, "every", fromScalar(parseInterval)),
		At:    field(t, "at", fromString(parseTimeOfDay)),
		Keep:  field(t, "keep", validString(backup.ParseRetention)),
	}
	if t.has("to") || t.has("key_file") || t.has("s3_endpoint") {
		t.require("to")
		t.require("key_file")
	}
	if !to.IsSet() {
		return b
	}
	b.Target = Field[admin.BackupTarget]{admin.BackupTarget{Destination: to.Value, Endpoint: endpoint.Value}, to.Line}
	b.Secrets.Key = key.Value
	if backups.IsS3(to.Value) {
		if err := s.addS3Access(b); err != nil {
			t.problems.Add(to.Line, "to: %v", err)
		}
	} else if endpoint.IsSet() {
		t.problems.Add(endpoint.Line, "s3_endpoint applies only to an s3:// destination")
	}
	return b
}

// addS3Access completes a destination from the AWS variables.
func (s Source) addS3Access(b *Backup) error {
	cfg, err := s3.FromEnvironment(s.Getenv)
	if err != nil {
		return err
	}
	target := &b.Target.Value
	target.Endpoint = cmp.Or(target.Endpoint, cfg.Endpoint)
	target.Region = cfg.Region
	b.Secrets.AccessKey = cfg.AccessKey
	b.Secrets.SecretKey = cfg.SecretKey
	b.Secrets.SessionToken = cfg.SessionToken
	return nil
}

func (s Source) parseDestination(text string) (string, error) {
	if bucket := strings.TrimRight(text, "/"); backups.IsS3(bucket) {
		return bucket, nil
	}
	if strings.HasPrefix(strings.ToLower(text), "s3:") || strings.Contains(text, "://") {
		return "", errors.New("expected a directory or s3://BUCKET/PREFIX")
	}
	return s.path(text)
}

// readKey returns the key in a file, in the form that the cluster stores.
func (s Source) readKey(name string) ([]byte, error) {
	path, err := s.path(name)
	if err != nil {
		return nil, err
	}
	content, err := s.ReadFile(path, maxKeyFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s does not exist, and a backup key is never generated here: create one with `covey backup key --new`, and keep a copy elsewhere", path)
	}
	if err != nil {
		return nil, err
	}
	key, err := backup.ParseKey(listfile.Text(content))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return key.Marshal(), nil
}

func parseInterval(text string) (seconds int64, err error) {
	every, err := settings.ParseDuration(text)
	if err != nil || every < time.Second || every > backups.MaxInterval || every%time.Second != 0 {
		return 0, errors.New("expected a whole number of seconds from 1s to 366d, such as 15m or 1d")
	}
	return int64(every / time.Second), nil
}

func parseTimeOfDay(text string) (seconds int64, err error) {
	at, err := time.Parse("15:04", text)
	if err != nil {
		return 0, errors.New("expected a time of day in UTC, such as 02:30")
	}
	return int64(at.Hour()*3600 + at.Minute()*60), nil
}
