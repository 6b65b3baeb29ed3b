package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A loader restores one shard of the backup, whose accounts may belong to several new shards. It
// reads the accounts in the order in which the backup stores their mail.
//
// Messages can be sent only once their folder's new ID is known. The loader therefore creates the
// folders of many accounts in one batch, and then streams everything else.
type loader struct {
	*job
	from   covey.ShardID
	pipe   *pipeline
	bodies bodyTable

	waiting map[queuedCopy]bool // see stillQueued; loaded when first needed

	group     []*account // accounts whose folders are being created
	groupSize int        // their number plus that of their folders
}

// An account is one that is being restored.
type account struct {
	transfer.Account // in the cluster
	saved            *backup.Account
	boxes            []storage.Mailbox // the new mailbox of each saved folder; zero if there is none
}

func newLoader(j *job, from covey.ShardID) *loader {
	return &loader{job: j, from: from, pipe: newPipeline(j.mail), bodies: bodyTable{}}
}

func (l *loader) run(ctx context.Context) error {
	defer l.pipe.await()
	err := l.src.Accounts(ctx, l.from, func(old transfer.Account) error { return l.begin(ctx, old) })
	if isDamage(err) {
		err = l.findUnlisted(ctx, err)
	}
	if err == nil {
		err = l.fillGroup(ctx)
	}
	if err == nil {
		err = l.pipe.flush(ctx) // scheduled messages refer to restored mail
	}
	if err == nil {
		err = l.loadQueues(ctx)
	}
	if err == nil {
		err = l.pipe.flush(ctx)
	}
	return err
}

// findUnlisted reports the accounts that damage in the shard's list of accounts has hidden.
func (l *loader) findUnlisted(ctx context.Context, damage error) error {
	l.problem(0, fmt.Sprintf("list of the accounts in shard %d", l.from), 0, damage)
	err := eachSavedAccount(ctx, l.src, func(old transfer.Account) error {
		if shard, ok := l.home(old.ID); old.Shard != l.from || !ok || !l.fills(shard) {
			return nil
		}
		_, err := l.src.Account(ctx, old)
		return l.tolerate(old.ID, "all mail", err)
	})
	if isDamage(err) { // in the directory, and already listed
		return nil
	}
	return err
}

// begin queues the creation of an account's folders.
func (l *loader) begin(ctx context.Context, old transfer.Account) error {
	// Mail without an account belongs to one that was being purged, or was created during the run.
	// Restoring it would give it to the next account with that ID.
	h, ok := l.findHome(old.ID)
	shard := h.now
	if !ok || !l.fills(shard) {
		return nil
	}
	if h.saved != l.from { // a recovery can leave a second copy behind, whose UIDs would clash
		l.problem(old.ID, fmt.Sprintf("copy in shard %d", l.from), 0, covey.Errorf(covey.Conflict, "skipped, because the account was in shard %d", h.saved))
		return nil
	}
	saved, err := l.src.Account(ctx, old)
	if err != nil {
		return l.tolerate(old.ID, "all mail", err)
	}
	if l.dryRun {
		for _, f := range saved.Folders {
			l.restored(int64(f.Messages), f.Bytes)
		}
		return nil
	}
	saved.Folders = append(saved.Folders, saved.Collections...) // they are loaded alike
	// What was in the outbox has probably been sent since.
	saved.Folders = slices.DeleteFunc(saved.Folders, func(f backup.Folder) bool { return f.Name == storage.OutboxName })
	a := &account{transfer.Account{ID: old.ID, Shard: shard}, saved, make([]storage.Mailbox, len(saved.Folders))}
	validities := newValidities(saved.Folders, l.now)
	for i, f := range saved.Folders {
		if f.ID == 0 || f.NoSelect {
			continue
		}
		cmd := storage.ImportMailbox{Account: a.ID, Name: f.Name, Use: f.Use, UIDValidity: validities[i], Time: l.now}
		err := l.pipe.add(ctx, shard, step{cmd: cmd, done: func(r *storage.Result) {
			if a.boxes[i] = r.Mailbox; r.Err != nil {
				l.folderProblem(a.ID, f.Mailbox, int64(f.Messages), r.Err)
			}
		}})
		if err != nil {
			return err
		}
	}
	if l.group, l.groupSize = append(l.group, a), l.groupSize+1+len(a.boxes); l.groupSize >= pagesize.Of(batchCommands) {
		return l.fillGroup(ctx)
	}
	return nil
}

func folderSubject(box storage.Mailbox) string {
	if box.Use == storage.Collection {
		return collection.Label(box.Name)
	}
	return "folder " + box.Name
}

// folderProblem records that a part of a folder or collection was not restored.
func (l *loader) folderProblem(id covey.AccountID, box storage.Mailbox, messages int64, err error) {
	if box.Use == storage.Collection {
		messages = 0
	}
	l.problem(id, folderSubject(box), messages, err)
}

// fillGroup waits for the group's folders, and queues everything else that its accounts have.
func (l *loader) fillGroup(ctx context.Context) error {
	group := l.group
	l.group, l.groupSize = nil, 0
	if err := l.pipe.flush(ctx); err != nil {
		return err
	}
	for _, a := range group {
		for i, box := range a.boxes {
			if box.ID == 0 {
				continue
			}
			if err := l.loadFolder(ctx, a, a.saved.Folders[i], box); err != nil {
				return err
			}
		}
		for _, cmd := range folderListCommands(a) {
			if err := l.apply(ctx, a, "folder list", step{cmd: cmd}); err != nil {
				return err
			}
		}
		if err := l.tolerate(a.ID, recordsSubject, l.loadRecords(ctx, a)); err != nil {
			return err
		}
	}
	return nil
}

// apply queues a command whose result matters only if it is rejected.
func (l *loader) apply(ctx context.Context, a *account, what string, s step) error {
	id := a.ID
	s.done = func(r *storage.Result) {
		if r.Err != nil {
			l.problem(id, what, 0, r.Err)
		}
	}
	return l.pipe.add(ctx, a.Shard, s)
}

// folderListCommands returns the commands that restore placeholders, deleted default folders and
// subscriptions, once the selectable folders exist.
func folderListCommands(a *account) (cmds []storage.Command) {
	exists := map[string]bool{}
	for _, f := range a.saved.Folders {
		if f.NoSelect { // it was created as a parent
			cmds = append(cmds, storage.DeleteMailbox{Account: a.ID, Name: f.Name})
		}
		isDefault := isDefaultFolder(f.Name)
		if subscribed := isDefault && f.ID != 0; subscribed != f.Subscribed { // creating a default folder subscribes to it
			cmds = append(cmds, storage.Subscribe{Account: a.ID, Name: f.Name, On: f.Subscribed})
		}
		if isDefault {
			exists[f.Name] = f.ID != 0
		}
	}
	for _, name := range a.saved.Hidden {
		if !exists[name] {
			cmds = append(cmds, storage.DeleteMailbox{Account: a.ID, Name: name})
		}
	}
	return cmds
}

var defaultFolders = storage.DefaultFolders()

func isDefaultFolder(name string) bool {
	return name == storage.Inbox || slices.ContainsFunc(defaultFolders, func(d storage.DefaultFolder) bool { return d.Name == name })
}

func (l *loader) loadFolder(ctx context.Context, a *account, f backup.Folder, box storage.Mailbox) error {
	next := box.UIDNext
	err := l.src.Messages(ctx, f, func(m *backup.Message, err error) error {
		var s step
		if err == nil {
			s, err = l.importStep(ctx, a, box, m, next)
		}
		if isDamage(err) {
			l.folderProblem(a.ID, box, 1, err)
			return nil
		} else if err != nil {
			return err
		}
		next = m.UID + 1
		return l.pipe.add(ctx, a.Shard, s)
	})
	if err != nil || f.UIDNext <= next {
		return err
	}
	raise := storage.ImportMailbox{Account: a.ID, Name: f.Name, Use: box.Use, UIDValidity: box.UIDValidity, UIDNext: f.UIDNext, Time: l.now}
	return l.apply(ctx, a, folderSubject(box), step{cmd: raise})
}

// importStep reads a message and returns its command. The folder's UIDNEXT will be next by the time
// the command is applied.
func (l *loader) importStep(ctx context.Context, a *account, box storage.Mailbox, m *backup.Message, next covey.UID) (step, error) {
	cmd := storage.Import{
		Account: a.ID, Mailbox: box.ID, UIDValidity: box.UIDValidity, UIDNext: next, UID: m.UID, Time: time.Now(),
		Date: m.Date, Flags: m.Flags, Prefix: m.Prefix, Origin: m.Origin,
	}
	if box.Name == storage.Inbox { // POP3 serves no other folder
		cmd.UIDL = m.UIDL
	}
	key, size := bodyKey{a.Shard, m.Body.ID}, int64(len(m.Prefix))+m.Body.Size
	if id, seen := l.bodies[key]; seen && id == 0 { // its new ID is not known yet
		if err := l.pipe.flush(ctx); err != nil {
			return step{}, err
		}
	}
	if cmd.SameAs = l.bodies[key]; cmd.SameAs == 0 {
		up, err := l.upload(ctx, a.Shard, m.Body)
		if err != nil {
			return step{}, err
		}
		cmd.Heading, cmd.Summary, cmd.Body = up.Heading, up.Summary, up.Body
		l.bodies.expect(key, m.Body.Size)
	}
	id := a.ID
	return step{cmd, cmd.Body.Size + int64(len(cmd.Summary)+len(cmd.Prefix)), func(r *storage.Result) {
		if l.bodies.settle(key, r.Body); r.Err != nil {
			l.folderProblem(id, box, 1, r.Err)
		} else if box.Use != storage.Collection {
			l.restored(1, size)
		}
	}}, nil
}

// upload reads a body from the backup and prepares it for a command.
func (l *loader) upload(ctx context.Context, shard covey.ShardID, body backup.Body) (transfer.Upload, error) {
	up, err := l.mail.Upload(ctx, shard, l.src.OpenBody(ctx, body))
	if err != nil && !errors.As(err, new(*transfer.ReadError)) {
		err = storeError(shard, err)
	}
	return up, err
}

const (
	maxSharedBodies = 100_000  // entries of a bodyTable, which then needs about 4 MiB
	minSharedSize   = 16 << 10 // once the table is full, it takes only bodies of at least this size
)

// A bodyTable has the new IDs of bodies that have been stored, so that messages share them again.
// The ID is 0 while the command is in flight. A body that is not in the table is stored once more.
type bodyTable map[bodyKey]covey.BodyID

type bodyKey struct {
	shard covey.ShardID // in the cluster
	id    covey.BodyID  // in the backup
}

func (t bodyTable) expect(key bodyKey, size int64) {
	if len(t) >= maxSharedBodies {
		if size < minSharedSize {
			return
		}
		for other := range t {
			delete(t, other)
			break
		}
	}
	t[key] = 0
}

// settle records the outcome of a command. The ID is 0 if it was rejected.
func (t bodyTable) settle(key bodyKey, id covey.BodyID) {
	if _, expected := t[key]; expected && id != 0 {
		t[key] = id
	} else if expected {
		delete(t, key)
	}
}
