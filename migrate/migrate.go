// Package migrate brings the mail of a transfer.Source into an account.
//
// Import moves an account in from another server, and can be repeated to follow that server's
// changes. DESIGN.md explains how a pass decides what to add, change and delete.
package migrate

import (
	"context"
	"errors"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/migrate/internal/listing"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A Destination is the account that receives the mail.
type Destination struct {
	Client  *transfer.Client
	Account transfer.Account
}

// apply runs one idempotent command.
func (d Destination) apply(ctx context.Context, cmd storage.Command) (*storage.Result, error) {
	results, err := d.Client.ApplyIdempotent(ctx, d.Account.Shard, cmd)
	if err != nil {
		return nil, err
	}
	return results[0], results[0].Err
}

// Options are the settings of Import.
type Options struct {
	DryRun  bool                     // report what would happen, and change nothing
	MaxSize int64                    // larger messages fail; 0 for no limit
	Folder  func(source string) bool // selects folders by their name in the source; nil selects all

	// Map renames folders and their subfolders when they are first imported. Its keys are names in the
	// source. Folders that get the same name are merged.
	Map map[string]string

	// OnProgress, if not nil, is called after each message. The expected total is 0 if unknown.
	OnProgress func(done Counts, expected int)

	// OnProblem, if not nil, receives every problem, including those omitted from the Report.
	OnProblem func(Problem)

	// Source names the source, and must be the same in every pass. A pass changes and deletes only
	// messages that were imported under this name.
	Source string

	More           bool // further passes follow, so the account stays closed
	RestoreDeleted bool // import messages again that the user has deleted or moved since a previous pass

	// AllowMassDelete lets a pass delete more than half of the messages that came from a folder.
	AllowMassDelete bool

	// ShareBodies stores a message once if several folders have it under the same key, as with
	// Gmail's labels. It costs a hash of every message.
	ShareBodies bool

	// Retention returns how the cluster keeps what a user deletes now. It applies to deletions from
	// an account that has been in use, and to folders that are imported again. If it is nil, undelete
	// is off.
	Retention func(context.Context) (storage.Retention, error)

	// SieveExtensions returns the extensions that the cluster offers; see sieve.Check. If it is nil, all
	// are offered.
	SieveExtensions func(context.Context) (string, error)

	// Migrating is the account's state before the pass, and SetMigrating changes it. A migrating
	// account defers mail and rejects logins.
	Migrating    bool
	SetMigrating func(ctx context.Context, on bool) error

	// MigrationID returns a value that changes whenever the account starts migrating. It reveals that
	// the operator has opened and closed the account between two passes. It may be nil.
	MigrationID func(context.Context) (string, error)
}

// A Prefetcher is a Source that is faster if it knows in advance which messages will be opened.
type Prefetcher interface {
	// PrefetchMessages is like Messages. It may call wanted for any message before it passes that
	// message to fn. The answer is only a hint: Open must work for every message.
	PrefetchMessages(ctx context.Context, f transfer.Folder, wanted func(*transfer.Message) bool, fn func(*transfer.Message) error) error
}

// A pass is one run over one source.
type pass struct {
	to  Destination
	src transfer.Source
	Options
	*recorder

	store *stateStore
	state *sourceState
	live  bool // the account has been open since the first pass from this source

	plans    []*folderPlan
	doubted  map[string]bool             // source folders whose listing may be incomplete
	arrivals map[inventory.Digest]uint32 // see loadArrivals; nil until it is needed

	boxes       map[string]storage.Mailbox // the account's folders and subscriptions before the pass
	skippedKeys map[uint64]bool            // entries that are not mail, by origin.key
	unread      bool                       // a message was not stored or not listed, and may be one that has left another folder
	overtaken   bool                       // a message has arrived in a folder after the pass read it
	bodies      map[uint64]storedBody      // with ShareBodies, by origin.key
	others      *inventory.Inventory       // see loadOthers; nil until it is needed
	validities  map[uint32]bool            // the UIDVALIDITY values of the source
	buffer      []byte                     // for the message being read
}

func newPass(to Destination, src transfer.Source, o Options) *pass {
	p := &pass{to: to, src: src, Options: o, recorder: newRecorder(o), skippedKeys: map[uint64]bool{}, bodies: map[uint64]storedBody{}}
	p.report.Migrating, p.validities, p.doubted = o.Migrating, map[uint32]bool{}, map[string]bool{}
	return p
}

// Import runs one pass: it makes the account's copy of the source match the source. The account is
// closed during the pass, and opened at the end unless o.More is set or a folder is unfinished. An
// account that was open and had mail is opened even then.
//
// Messages and folders that cannot be read are listed in the Report and do not cause an error. An
// error means that the pass stopped early; running it again resumes it. The Report is valid in both
// cases. The error is covey.InUse if other mail is being copied into the account.
//
// The source must allow a message to be opened more than once. A source error of kind
// covey.Unavailable stops the pass, because skipping the message would cost it its UID.
func Import(ctx context.Context, to Destination, src transfer.Source, o Options) (Report, error) {
	p := newPass(to, src, o)
	var err error
	if o.DryRun {
		err = p.runImport(ctx)
	} else {
		err = to.Client.Exclusive(ctx, to.Account, p.runImport)
	}
	return p.report, err
}

func (p *pass) runImport(ctx context.Context) error {
	folders, err := p.begin(ctx)
	if err != nil {
		return err
	}
	inUse := !p.Migrating && p.hasHeldMail()
	p.plans = p.plan(folders)
	p.checkFolderList()
	removals, err := p.importFolders(ctx, folders)
	if err != nil {
		return err
	}
	if err := p.recheck(ctx); err != nil {
		return err
	}
	if err := p.removeGone(ctx, removals, folders); err != nil {
		return err
	}
	if err := p.save(ctx); err != nil {
		return err
	}
	if err := p.importScripts(ctx); err != nil {
		return err
	}
	// A migration must not end with a folder missing: new mail would take its UIDs.
	if p.DryRun || p.More || !inUse && p.report.FailedFolders > 0 {
		return nil
	}
	// The period ends here too, because the operator can close the account without an import.
	if err := p.store.beginPeriod(ctx, p.store.setPending(false), markInUse()); err != nil {
		return err
	}
	if err := p.SetMigrating(ctx, false); err != nil {
		return fmt.Errorf("open the account: %w", err)
	}
	p.report.Migrating = false
	return nil
}

// hasHeldMail reports whether any folder of the account has assigned a UID.
func (p *pass) hasHeldMail() bool {
	for _, box := range p.boxes {
		if box.UIDNext > 1 {
			return true
		}
	}
	return false
}

// importFolders adds the new messages and flag changes of every plan, and returns what may be deleted.
func (p *pass) importFolders(ctx context.Context, folders []transfer.Folder) (removals []removal, _ error) {
	left := p.plans
	defer func() {
		for _, plan := range left {
			if !plan.source.NoSelect && !plan.source.Missing {
				p.report.NotRead = append(p.report.NotRead, plan.source.Name)
			}
		}
	}()
	if err := p.save(ctx); err != nil {
		return nil, err
	}
	if err := p.reserveInPlace(ctx, folders); err != nil {
		return nil, err
	}
	for ; len(left) > 0; left = left[1:] {
		f := &folderImport{pass: p, folderPlan: left[0]}
		if err := p.runFolder(ctx, f.folderPlan, f.run); err != nil {
			return nil, err
		}
		if f.removal.plan != nil {
			removals = append(removals, f.removal)
		}
	}
	return removals, nil
}

// begin checks the source, loads the state and closes the account. The account is closed last, so
// that a wrong source leaves it as it was.
func (p *pass) begin(ctx context.Context) ([]transfer.Folder, error) {
	var err error
	if p.store, p.state, err = loadState(ctx, p.to, p.Source); err != nil {
		return nil, err
	}
	if err := p.listBoxes(ctx); err != nil {
		return nil, err
	}
	if p.state != nil {
		if err := p.locateFolders(ctx); err != nil {
			return nil, err
		}
		p.remindSource()
	}
	folders, err := p.listSource(ctx)
	if err != nil {
		return nil, err
	}
	for _, f := range folders {
		p.validities[f.UIDValidity] = true
	}
	same := false
	if p.state != nil {
		if same, err = p.recognize(ctx, folders); err != nil {
			return nil, err
		}
	}
	if err := p.recordStart(ctx, same); err != nil {
		return nil, err
	}
	if !p.DryRun && !p.Migrating {
		if err := p.store.beginPeriod(ctx); err != nil {
			return nil, err
		}
		p.report.Migrating = true // the request may take effect even if it fails
		if err := p.SetMigrating(ctx, true); err != nil {
			return nil, fmt.Errorf("close the account: %w", err)
		}
		if err := p.listBoxes(ctx); err != nil {
			return nil, err
		}
	}
	period := p.store.period
	if p.MigrationID != nil {
		id, err := p.MigrationID(ctx)
		if err != nil {
			return nil, err
		}
		period += id
	}
	if same {
		p.live = !p.Migrating || p.state.period != period
		return folders, nil
	}
	state := &sourceState{period: period, folders: map[string]*folderState{}}
	if p.state != nil {
		state.epoch = p.state.epoch + 1
		p.note("the source has none of the messages that were imported from it before, so it is treated as a different source and those messages are kept")
	}
	p.state = state
	return folders, nil
}

func (p *pass) listBoxes(ctx context.Context) error {
	list, err := p.to.Client.Folders(ctx, p.to.Account)
	p.boxes = make(map[string]storage.Mailbox, len(list.Folders))
	for _, box := range list.Folders {
		p.boxes[box.Name] = box
	}
	return err
}

func (p *pass) save(ctx context.Context) error {
	if p.DryRun {
		return nil
	}
	dropped, err := p.store.saveOrShrink(ctx, p.state)
	for _, name := range dropped {
		p.note("%s: too many messages to record; once the account is in use, another import would bring back messages that the user has deleted", name)
	}
	return err
}

// A folderError is a failure that affects one folder. The pass continues with the next.
type folderError struct{ error }

// runFolder starts a folder's report and runs fn. It returns only errors that stop the pass.
func (p *pass) runFolder(ctx context.Context, plan *folderPlan, fn func(context.Context) error) error {
	plan.index = p.addFolder(plan.source.Name, plan.name)
	err := fn(ctx)
	if errors.As(err, new(folderError)) && ctx.Err() == nil {
		p.failFolder(plan.index, err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("folder %s: %w", plan.source.Name, err)
	}
	return nil
}

// errStop ends a scan early.
var errStop = errors.New("scan stopped")

// scan calls fn for each message of a source folder. It returns fn's error unchanged, and the
// source's own error as a folderError. It records a listing.Doubt in p.doubted.
func (p *pass) scan(ctx context.Context, f transfer.Folder, wanted func(*transfer.Message) bool, fn func(*transfer.Message) error) error {
	if f.NoSelect || f.Missing {
		return nil
	}
	var stopped, err error
	visit := func(m *transfer.Message) error {
		if stopped = ctx.Err(); stopped == nil {
			stopped = fn(m)
		}
		return stopped
	}
	if src, ok := p.src.(Prefetcher); ok && wanted != nil {
		err = src.PrefetchMessages(ctx, f, wanted, visit)
	} else {
		err = p.src.Messages(ctx, f, visit)
	}
	switch {
	case stopped != nil:
		return stopped
	case err == nil || stopsPass(ctx, err):
		return err
	case errors.As(err, new(listing.Doubt)):
		p.note("%s: %v", f.Name, err)
		p.doubted[f.Name], p.unread = true, true
		return nil
	}
	return folderError{err}
}

// stopsPass reports whether an error from the source would affect all further messages too.
func stopsPass(ctx context.Context, err error) bool {
	return ctx.Err() != nil || errors.Is(err, covey.Unavailable)
}

// owner returns the origin.owner of messages from a source folder.
func (p *pass) owner(folder string) uint64 { return hash(p.Source, fmt.Sprint(p.state.epoch), folder) }
