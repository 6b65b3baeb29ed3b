package restore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/inventory"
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
	// settings, filters, Sieve scripts, contacts and outbound mail restored.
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
	return r.RecordsError == "" && r.QueueError == "" && !slices.ContainsFunc(r.Folders, func(f FolderReport) bool { return f.Error != "" })
}

// A merge is one call of Selection.Merge.
type merge struct {
	*Selection
	MergeOptions
	live       *liveAccount
	validities []uint32 // for folders that have to be created
	common     *job     // knows the accounts that both the backup and the cluster have; see translate
	report     MergeReport
}

// Merge adds the selected messages that an account lacks, under new UIDs. The account may be in use.
// Messages are compared by content, in all of its folders. Merge changes no existing mail, and
// ignores the quota. A restored message takes the place of its deleted copy. After an error, a new
// Selection continues where this one stopped.
func (s *Selection) Merge(ctx context.Context, o MergeOptions) (_ MergeReport, err error) {
	m := &merge{Selection: s, MergeOptions: o, report: MergeReport{Folders: []FolderReport{}}}
	if m.live, err = readLiveAccount(ctx, o.Mail, o.To, &s.sizes); err != nil {
		return m.report, err
	}
	// The shard remembers no earlier UIDVALIDITY of an account that was purged and created again.
	if m.validities = make([]uint32, len(s.folders)); len(m.live.named) == 0 {
		m.validities = newValidities(s.saved.Folders, time.Now())
	}
	if err := m.reserveInPlace(ctx); err != nil {
		return m.report, err
	}
	for i := range s.folders {
		if err := m.mergeFolder(ctx, i); err != nil {
			return m.report, err
		}
	}
	if err := m.mergeQueues(ctx); err != nil {
		return m.report, err
	}
	if o.SameOwner && s.filter == (Filter{}) {
		err = m.mergeRecords(ctx)
	}
	if o.SameOwner && !o.DryRun && err == nil {
		err = m.mergeSnoozes(ctx)
	}
	if isDamage(err) {
		m.report.RecordsError, err = err.Error(), nil
	}
	return m.report, err
}

// reserveInPlace reads the messages that the account may have, and reserves the copies that are still
// in the folder where the backup has them. It covers unselected messages too.
func (m *merge) reserveInPlace(ctx context.Context) error {
	have, compared := m.live.messages, int64(0)
	for i := range m.folders {
		f := &m.folders[i]
		if have.Empty() || !have.Lists(f.Name) && len(f.items) == 0 {
			continue
		}
		err := m.src.Messages(ctx, f.Folder, func(msg *backup.Message, damage error) error {
			if damage != nil || !have.MayHave(sizeOf(msg)) {
				return nil
			}
			digest, err := inventory.Sum(msg.Prefix, m.src.OpenBody(ctx, msg.Body))
			if isDamage(err) { // reported when it is restored
				return nil
			} else if err != nil {
				return err
			}
			if it := f.item(msg.UID); it != nil {
				it.digest = digest
				have.Reserve(digest, f.Name)
			} else {
				have.Exclude(digest, f.Name, msg.UID)
			}
			compared++
			m.notify(backup.Progress{Phase: "comparing", Messages: compared})
			return ctx.Err()
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *merge) notify(p backup.Progress) {
	if m.Progress != nil {
		m.Progress(p)
	}
}

// A folderMerge is the part of a merge that handles one folder.
type folderMerge struct {
	*merge
	folder   *selectedFolder
	validity uint32
	result   FolderReport

	opened   bool
	appender *transfer.Appender // nil in a dry run, or if the folder cannot be created
	refused  error              // why it cannot be created
}

func (m *merge) mergeFolder(ctx context.Context, i int) error {
	f := &folderMerge{merge: m, folder: &m.folders[i], validity: m.validities[i], result: FolderReport{Name: m.folders[i].Name}}
	if !f.folder.selected || m.filter.selectsMessages() && len(f.folder.items)+f.folder.unreadable == 0 {
		return nil
	}
	if f.folder.damage != nil {
		f.fail(int64(f.folder.unreadable), f.folder.damage)
	}
	err := m.src.Messages(ctx, f.folder.Folder, func(msg *backup.Message, damage error) error {
		if damage != nil { // counted by Select
			return nil
		}
		return f.visit(ctx, msg)
	})
	// A folder whose messages are all elsewhere has been renamed, but an empty one cannot be traced.
	if err == nil && f.folder.Messages == 0 {
		err = f.open(ctx)
	}
	err = cmp.Or(err, f.flush(ctx))
	m.report.Folders = append(m.report.Folders, f.result)
	return err
}

func (f *folderMerge) flush(ctx context.Context) error {
	if f.appender == nil {
		return nil
	}
	return f.appender.Flush(ctx)
}

func (f *folderMerge) count(d Counts) {
	for _, c := range []*Counts{&f.result.Counts, &f.report.Counts} {
		c.Restored, c.Present, c.Failed, c.Bytes = c.Restored+d.Restored, c.Present+d.Present, c.Failed+d.Failed, c.Bytes+d.Bytes
	}
	f.notify(backup.Progress{Phase: "restoring", Messages: f.report.Restored, Bytes: f.report.Bytes})
}

func (f *folderMerge) fail(messages int64, err error) {
	if f.count(Counts{Failed: messages}); f.result.Error == "" {
		f.result.Error = err.Error()
	}
}

func (f *folderMerge) visit(ctx context.Context, m *backup.Message) error {
	it := f.folder.item(m.UID)
	if it == nil {
		return nil
	}
	match := f.live.messages.Claim(it.digest, f.folder.Name)
	if match.Present && match.Folder != f.folder.Name {
		if f.result.MovedTo == nil {
			f.result.MovedTo = map[string]int64{}
		}
		f.result.MovedTo[match.Folder]++
	}
	return f.add(ctx, m, match)
}

// add restores a message unless the account has it.
func (f *folderMerge) add(ctx context.Context, m *backup.Message, match inventory.Match) error {
	if match.Present {
		f.count(Counts{Present: 1})
		return nil
	}
	if err := f.open(ctx); err != nil {
		return err
	}
	restored := Counts{Restored: 1, Bytes: sizeOf(m)}
	switch {
	case f.refused != nil:
		f.fail(1, f.refused)
		return nil
	case f.DryRun:
		f.count(restored)
		return nil
	}
	n := transfer.NewMessage{Flags: m.Flags, Date: m.Date, Prefix: m.Prefix, Replaces: match.Deleted, Done: func(s transfer.Stored) {
		if s.Err != nil {
			f.fail(1, s.Err)
		} else {
			f.count(restored)
		}
	}}
	n.Flags.System &^= covey.Deleted // or the next expunge would remove it again
	if f.SameOwner && f.folder.Name == storage.Inbox && !f.live.usesUIDL(m.UIDL) {
		n.UIDL = m.UIDL
	}
	if f.filter.UID != 0 {
		n.Origin = uidOrigin(m.UID)
	}
	return f.appender.Add(ctx, n, f.src.OpenBody(ctx, m.Body))
}

// open finds or creates the folder in the account.
func (f *folderMerge) open(ctx context.Context) error {
	if f.opened {
		return nil
	}
	box, exists := f.live.named[f.folder.Name]
	if f.opened, f.result.Created = true, !exists; f.DryRun {
		return nil
	}
	if exists {
		f.appender = f.Mail.NewAppender(f.To, box)
		return nil
	}
	create := storage.ImportMailbox{Account: f.To.ID, Name: f.folder.Name, UIDValidity: f.validity, Time: time.Now()}
	if !slices.ContainsFunc(f.live.boxes, func(box storage.Mailbox) bool { return box.Use == f.folder.Use }) {
		create.Use = f.folder.Use
	}
	cmds := []storage.Command{create}
	if f.folder.Subscribed {
		cmds = append(cmds, storage.Subscribe{Account: f.To.ID, Name: f.folder.Name, On: true})
	}
	results, err := f.Mail.ApplyIdempotent(ctx, f.To.Shard, cmds...)
	if err != nil {
		return err
	}
	if f.refused = results[0].Err; f.refused != nil {
		f.result.Created = false
		f.fail(0, f.refused)
		return nil
	}
	f.live.named[f.folder.Name] = results[0].Mailbox
	f.appender = f.Mail.NewAppender(f.To, results[0].Mailbox)
	return nil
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
