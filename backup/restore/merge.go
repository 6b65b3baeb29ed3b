package restore

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/sievestore"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// MergeOptions are the settings of Selection.Merge.
type MergeOptions struct {
	Mail *transfer.Client
	To   transfer.Account // zero in a dry run for an account that does not exist yet

	// SameOwner is set if To is the account that was backed up. Only then are POP3 UIDLs kept, and
	// settings, filters, Sieve scripts, calendars, contacts and outbound mail restored.
	SameOwner bool

	// Directory dumps the cluster's directory. It is used if outbound mail refers to other accounts. If it
	// is nil, their IDs must be the same as in the backup.
	Directory func(context.Context, func(*directory.Dump) error) error

	DryRun   bool
	Progress func(backup.Progress) // may be nil
}

// Counts accounts for selected messages.
type Counts struct {
	Restored int64 `json:"restored"`
	Present  int64 `json:"alreadyThere"` // in any folder
	Failed   int64 `json:"failed"`
	Bytes    int64 `json:"bytes"` // size of the restored messages
}

// A FolderReport is the result of a merge for one folder of the backup.
type FolderReport struct {
	Name string `json:"name"`
	Counts
	Created bool             `json:"created,omitempty"`
	MovedTo map[string]int64 `json:"movedTo,omitempty"` // the other folders that have some of the present messages
	Error   string           `json:"error,omitempty"`   // why the first failed message was not restored
}

// A MergeReport is the result of Selection.Merge.
type MergeReport struct {
	Counts
	Folders []FolderReport `json:"folders"`
	Objects ObjectReport   `json:"objects,omitzero"`

	Records      int    `json:"records"` // settings, filters, Sieve scripts and contacts that were restored
	RecordsError string `json:"recordsError,omitempty"`

	// Undelivered counts the account's messages that were in a delivery queue during the run. A merge
	// of the whole account includes them in Folders, unless they are still queued.
	Undelivered int `json:"undelivered,omitempty"`

	Outbound   int    `json:"outbound,omitempty"` // outbound messages that were queued again, on hold
	QueueError string `json:"queueError,omitempty"`
}

// Complete reports whether everything that was missing has been restored.
func (r *MergeReport) Complete() bool {
	folderFailed := slices.ContainsFunc(r.Folders, func(f FolderReport) bool { return f.Error != "" })
	return r.RecordsError == "" && r.QueueError == "" && r.Objects.Error == "" && !folderFailed
}

// A merge is one call of Selection.Merge.
type merge struct {
	*Selection
	MergeOptions
	uidls   []uint64       // hashes of the POP3 UIDLs that the account uses
	reports map[string]int // indexes in report.Folders
	common  *job           // knows the accounts that both the backup and the cluster have; see translate
	report  MergeReport
}

// Merge adds the selected messages that an account lacks, under new UIDs. The account may be in use.
// Messages are compared by content, in all of its folders. Merge changes no existing mail, and
// ignores the quota. A restored message takes the place of its deleted copy. After an error, a new
// Selection continues where this one stopped. The error is covey.InUse if other mail is being copied into
// the account.
func (s *Selection) Merge(ctx context.Context, o MergeOptions) (_ MergeReport, err error) {
	m := &merge{Selection: s, MergeOptions: o, reports: map[string]int{}, report: MergeReport{Folders: []FolderReport{}}}
	if o.DryRun {
		err = m.run(ctx)
	} else {
		err = o.Mail.Exclusive(ctx, o.To, m.run)
	}
	return m.report, err
}

func (m *merge) run(ctx context.Context) (err error) {
	if err := m.mergeFolders(ctx); err != nil {
		return err
	}
	if err := m.mergeQueues(ctx); err != nil {
		return err
	}
	if err := m.mergeObjects(ctx); err != nil {
		return err
	}
	if m.SameOwner && m.filter == (Filter{}) {
		err = m.mergeRecords(ctx)
	}
	if m.SameOwner && !m.DryRun && err == nil {
		err = m.mergeSnoozes(ctx)
	}
	if isDamage(err) {
		m.report.RecordsError = err.Error()
		return nil
	}
	return err
}

// mergedKinds are the kinds of records that a merge restores. The others describe a passing state,
// or refer to UIDs.
var mergedKinds = []storage.RecordKind{
	storage.PreferencesRecord, storage.PictureRecord, storage.PersonRecord, storage.FilterRecord,
	storage.UserListRecord, storage.OperatorListRecord, storage.JunkSettingRecord,
}

// mergeRecords adds the records that the account lacks.
func (m *merge) mergeRecords(ctx context.Context) error {
	type recordKey struct {
		kind storage.RecordKind
		key  string
	}
	existing := map[recordKey]bool{}
	if m.To.ID != 0 {
		err := m.Mail.Records(ctx, m.To, func(r storage.Record) error {
			existing[recordKey{r.Kind, r.Key}] = true
			return nil
		})
		if err != nil {
			return err
		}
	}
	pipe, now := newPipeline(m.Mail), time.Now()
	done := func(r *storage.Result) {
		if r.Err == nil {
			m.report.Records++
		} else if !errors.Is(r.Err, covey.Conflict) { // the user has just created it
			m.report.RecordsError = r.Err.Error()
		}
	}
	var scripts sievestore.Snapshot
	damage := m.src.Records(ctx, m.saved, func(r storage.Record) error {
		if sievestore.Owns(r) {
			return scripts.Add(r)
		}
		if r.Kind == storage.FilterRecord && r.Key == rules.LeavingKey { // it would tell people that a colleague or a successor has left
			return nil
		}
		if !slices.Contains(mergedKinds, r.Kind) || existing[recordKey{r.Kind, r.Key}] || expired(r, now) {
			return nil
		}
		if m.DryRun {
			m.report.Records++
			return nil
		}
		change := storage.RecordChange{Kind: r.Kind, Key: r.Key, Value: r.Value, Expires: r.Expires, Conditional: true}
		cmd := storage.ChangeRecords{Account: m.To.ID, Time: now, Changes: []storage.RecordChange{change}, LimitPerKind: true}
		return pipe.add(ctx, m.To.Shard, step{cmd, int64(len(r.Value)), done})
	})
	if err := pipe.flush(ctx); err != nil {
		return err
	}
	if err := m.mergeScripts(ctx, &scripts, existing[recordKey{storage.FilterRecord, rules.FiltersKey}]); err != nil {
		return err
	}
	return damage
}
