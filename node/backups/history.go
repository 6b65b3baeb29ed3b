package backups

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textedit"
	"github.com/covey-mail/covey/node/admin"
)

// A record is a directory text that holds one value as JSON. Values that different nodes may write
// concurrently are separate records, because a text can only be replaced as a whole.
type record[T any] string

const (
	lastGood      record[admin.BackupOutcome] = "backup.good"
	lastFailure   record[admin.BackupOutcome] = "backup.failure"
	lastScheduled record[scheduledRun]        = "backup.scheduled"
	running       record[claim]               = "backup.running"
	requested     record[request]             = "backup.requested"
)

// A scheduledRun is a completed run of the schedule. Manual runs do not postpone the schedule, so
// that they cannot hide that it is broken.
type scheduledRun struct {
	Repository string       `json:"repository"`
	Node       covey.NodeID `json:"node"`
	Hostname   string       `json:"hostname"`
	Finished   time.Time    `json:"finished"`
	Request    string       `json:"request,omitempty"` // the ID of the latest request when the run started
}

// A claim announces that a node is making a scheduled run.
type claim struct {
	Node     covey.NodeID `json:"node"`
	Hostname string       `json:"hostname"`
	Renewed  time.Time    `json:"renewed"`
}

const (
	renewInterval = time.Minute
	claimTTL      = 5 * time.Minute
	maxErrorText  = 1000 // bytes
)

// stamped is the stored form of a record.
type stamped[T any] struct {
	Cluster string `json:"cluster"`
	Value   *T     `json:"value"`
}

// load returns the record's value, or nil if this cluster has not stored one.
func (r record[T]) load(s *Service) *T { return r.decode(s, s.cfg.Directory.Text(string(r))) }

func (record[T]) decode(s *Service, text string) *T {
	var v stamped[T]
	if json.Unmarshal([]byte(text), &v) != nil || v.Cluster != s.clusterID() {
		return nil
	}
	return v.Value
}

// store replaces the record's value, which may be nil.
func (r record[T]) store(ctx context.Context, s *Service, value *T) error {
	b, err := json.Marshal(stamped[T]{s.clusterID(), value})
	if err != nil {
		return err
	}
	return s.cfg.Directory.SetText(ctx, string(r), string(b))
}

// update replaces the record's value with the result of edit, and calls edit again after a concurrent change.
func (r record[T]) update(ctx context.Context, s *Service, edit func(old T) T) error {
	return textedit.Update(ctx, s.cfg.Directory, string(r), func(text string) (string, error) {
		old := cmp.Or(r.decode(s, text), new(T))
		b, err := json.Marshal(stamped[T]{s.clusterID(), new(edit(*old))})
		return string(b), err
	})
}

// Report records the outcome of a run or a verification that was made on this node's machine.
func (s *Service) Report(ctx context.Context, o admin.BackupOutcome) error {
	if err := s.Supported(); err != nil {
		return err
	}
	if o.Verification != nil {
		return s.recordVerification(ctx, *o.Verification)
	}
	o.Node, o.Error, o.Versioning = s.cfg.Hostname, errorText(o.Error), errorText(o.Versioning)
	var errs []error
	if o.Run != "" {
		errs = append(errs, lastGood.store(ctx, s, &o))
	}
	if o.Error != "" {
		errs = append(errs, lastFailure.store(ctx, s, &o))
	}
	return errors.Join(errs...)
}

// errorText shortens a text to one line of limited length.
func errorText(text string) string {
	return strings.Join(strings.Fields(strings.ToValidUTF8(text[:min(len(text), maxErrorText)], "")), " ")
}

// liveClaim returns the claim of a run that is probably still in progress, or nil.
func (s *Service) liveClaim() *claim {
	c := running.load(s)
	if c == nil || s.cfg.Dead(c.Node) || s.cfg.Now().Sub(c.Renewed).Abs() > claimTTL {
		return nil
	}
	return c
}

// previousRun returns the last scheduled run into the setting's repository, or nil.
func (s *Service) previousRun(set *setting) *scheduledRun {
	last := lastScheduled.load(s)
	// A run in the future was made with a wrong clock, and must not suspend the schedule.
	if last == nil || last.Repository != set.Repository || last.Finished.After(s.cfg.Now().Add(claimTTL)) {
		return nil
	}
	return last
}

// nextRun returns when the next scheduled run is due.
func (s *Service) nextRun(set *setting) time.Time {
	if last := s.previousRun(set); last != nil {
		if next := set.slotAfter(last.Finished); next.After(set.Since) {
			return next
		}
	}
	return set.Since
}

// homeNode returns the node that most recently showed that it can write to the destination.
func (s *Service) homeNode(set *setting) (id covey.NodeID, hostname string) {
	if last := s.previousRun(set); last != nil && last.Finished.After(set.Since) {
		return last.Node, last.Hostname
	}
	return set.Node, set.Hostname
}
