package mailbox

import (
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// An Account is a handle on one account's mailboxes. It holds no state and is
// safe for concurrent use. Names of mailboxes are UTF-8 with '/' between levels.
//
// Where a method that changes something returns covey.Unknown, that may be done, or a
// part of it; after any other error it is certainly not.
type Account struct {
	s     *Service
	id    covey.AccountID
	shard covey.ShardID
	quota int64
}

// A Folder is a mailbox as a list shows it.
type Folder struct {
	storage.Mailbox      // ID 0: not made yet, or only a name
	Exists          bool // it can be selected, or has children; else the name is only subscribed to
}

// ID returns the account's id.
func (a *Account) ID() covey.AccountID { return a.id }

// Shard returns the shard that stores the account.
func (a *Account) Shard() covey.ShardID { return a.shard }

// Quota returns the bytes that the account may hold, 0 for no limit.
func (a *Account) Quota() int64 { return a.quota }

// Usage returns what the account uses now.
func (a *Account) Usage(ctx context.Context) (storage.Account, error) {
	r, err := a.s.cfg.Shards.Read(ctx, a.shard)
	if err != nil {
		return storage.Account{}, err
	}
	return r.Account(a.id)
}

// List returns the folders in the order of their names: those that exist, the
// default folders whether used or not, and names only subscribed to.
func (a *Account) List(ctx context.Context) ([]Folder, error) {
	r, err := a.s.cfg.Shards.Read(ctx, a.shard)
	if err != nil {
		return nil, err
	}
	boxes, err := r.Mailboxes(a.id)
	if err != nil {
		return nil, err
	}
	acct, err := r.Account(a.id)
	if err != nil {
		return nil, err
	}
	out := make([]Folder, 0, len(boxes)+6)
	named := make(map[string]int, len(boxes))
	for _, b := range boxes {
		named[b.Name] = len(out)
		out = append(out, Folder{Mailbox: b, Exists: b.ID != 0})
	}
	for _, d := range storage.DefaultFolders() {
		if slices.Contains(acct.Hidden, d.Name) {
			continue
		}
		if i, ok := named[d.Name]; ok {
			if !out[i].Exists {
				out[i] = unused(a.id, d)
			}
			continue
		}
		out = append(out, unused(a.id, d))
	}
	slices.SortFunc(out, func(x, y Folder) int { return strings.Compare(x.Name, y.Name) })
	return out, nil
}

// unused is a default folder that no one has used yet; it is subscribed to, so
// that clients which list only subscriptions find it.
func unused(id covey.AccountID, d storage.DefaultFolder) Folder {
	return Folder{
		Mailbox: storage.Mailbox{Account: id, Name: d.Name, Use: d.Use, Subscribed: true, UIDNext: 1},
		Exists:  true,
	}
}

// Status returns a mailbox with its counts; a default folder is made if this is
// its first use. NotFound if there is no such mailbox.
func (a *Account) Status(ctx context.Context, name string) (storage.Mailbox, error) {
	_, m, err := a.find(ctx, name)
	return m, err
}

// find returns the mailbox and the reader it was found in.
func (a *Account) find(ctx context.Context, name string) (storage.Reader, storage.Mailbox, error) {
	r, err := a.s.cfg.Shards.Read(ctx, a.shard)
	if err != nil {
		return nil, storage.Mailbox{}, err
	}
	m, err := r.Mailbox(a.id, name)
	if !errors.Is(err, covey.NotFound) {
		if err == nil && m.NoSelect {
			err = covey.Errorf(covey.NotFound, "mailbox %q only has children", name)
		}
		return r, m, err
	}
	if shown, herr := a.defaultShown(r, name); herr != nil || !shown {
		return nil, m, errors.Join(herr, err)
	}
	res, err := a.proposeOnce(ctx, storage.CreateMailbox{
		Account: a.id, Name: name, Time: a.s.cfg.Now(), IfMissing: true,
	})
	if err != nil {
		return nil, m, err
	}
	return r, res.Mailbox, nil
}

// defaultShown reports whether name is a default folder that was not deleted.
func (a *Account) defaultShown(r storage.Reader, name string) (bool, error) {
	i := slices.IndexFunc(storage.DefaultFolders(), func(d storage.DefaultFolder) bool {
		return d.Name == name || d.Name == storage.Inbox && strings.EqualFold(name, storage.Inbox)
	})
	if i < 0 {
		return false, nil
	}
	acct, err := r.Account(a.id)
	return err == nil && !slices.Contains(acct.Hidden, name), err
}

// Create makes a mailbox and the levels above it. Exists if it is there, as a
// default folder also before its first use.
func (a *Account) Create(ctx context.Context, name string, use storage.SpecialUse) error {
	if err := a.s.cfg.Room(a.shard); err != nil {
		return err
	}
	r, err := a.s.cfg.Shards.Read(ctx, a.shard)
	if err != nil {
		return err
	}
	if shown, err := a.defaultShown(r, name); err != nil {
		return err
	} else if shown {
		return covey.Errorf(covey.Exists, "mailbox %q is a default folder and exists", name)
	}
	return a.propose(ctx, storage.CreateMailbox{
		Account: a.id, Name: name, Use: use, Time: a.s.cfg.Now(), Most: a.s.cfg.MaxMailboxes,
	})
}

// Delete removes a mailbox and its messages; see storage.DeleteMailbox. Of a large one
// the messages go first.
func (a *Account) Delete(ctx context.Context, name string) error {
	r, err := a.s.cfg.Shards.Read(ctx, a.shard)
	if err != nil {
		return err
	}
	s := series{a: a}
	if box, err := r.Mailbox(a.id, name); err == nil && box.Messages > sliceSize && box.Name != storage.Inbox {
		if err := s.empty(ctx, r, box); err != nil {
			_, err = s.result(err)
			return err
		}
	}
	_, err = s.result(s.do(ctx, storage.DeleteMailbox{Account: a.id, Name: name}))
	return err
}

// Rename renames a mailbox and all below it; see storage.RenameMailbox.
func (a *Account) Rename(ctx context.Context, from, to string) error {
	if err := a.make(ctx, from); err != nil {
		return err
	}
	r, err := a.s.cfg.Shards.Read(ctx, a.shard)
	if err != nil {
		return err
	}
	if shown, err := a.defaultShown(r, to); err != nil {
		return err
	} else if shown {
		return covey.Errorf(covey.Exists, "mailbox %q is a default folder and exists", to)
	}
	if box, err := r.Mailbox(a.id, from); err == nil && box.Messages > sliceSize && box.Name == storage.Inbox {
		return a.moveInbox(ctx, r, box, to)
	}
	return a.propose(ctx, storage.RenameMailbox{Account: a.id, From: from, To: to, Time: a.s.cfg.Now()})
}

// moveInbox is Rename for a large INBOX: its messages move to a new mailbox, those
// that come meanwhile stay.
func (a *Account) moveInbox(ctx context.Context, r storage.Reader, inbox storage.Mailbox, to string) error {
	if _, err := r.Mailbox(a.id, to); !errors.Is(err, covey.NotFound) {
		if err == nil {
			err = covey.Errorf(covey.Exists, "mailbox %q exists", to)
		}
		return err
	}
	_, uids, _, err := r.View(a.id, inbox.ID)
	if err != nil {
		return err
	}
	s := series{a: a}
	err = s.do(ctx, storage.CreateMailbox{Account: a.id, Name: to, Time: a.s.cfg.Now()})
	if err == nil {
		err = s.over(ctx, uids, func(part []storage.UIDRange) storage.Command {
			return storage.Copy{Account: a.id, Mailbox: inbox.ID, UIDs: part, To: to, Time: a.s.cfg.Now(), Move: true}
		})
	}
	_, err = s.result(err)
	return err
}

// Drop removes all that the account holds, for one that was removed, and what it wrote that is to
// leave later. It may be called again after an error; dropping nothing is a success.
func (a *Account) Drop(ctx context.Context) error {
	r, err := a.s.cfg.Shards.Read(ctx, a.shard)
	if err != nil {
		return err
	}
	if err := a.dropWaiting(ctx, r); err != nil {
		return err
	}
	boxes, err := r.Mailboxes(a.id)
	if err != nil {
		return err
	}
	s := series{a: a}
	for _, box := range boxes {
		if box.Messages == 0 {
			continue
		}
		if err := s.empty(ctx, r, box); err != nil {
			return err
		}
	}
	if err := s.do(ctx, storage.DropAccount{Account: a.id}); err != nil {
		return err
	}
	if x := a.s.indexer; x != nil {
		x.ask(owner{a.shard, a.id}, true)
	}
	return nil
}

// make sees to it that a default folder that is shown has a row; any other name
// is left to the command that follows.
func (a *Account) make(ctx context.Context, name string) error {
	_, _, err := a.find(ctx, name)
	if errors.Is(err, covey.NotFound) {
		return nil
	}
	return err
}

// Subscribe puts a name, which need not exist, on the list of subscriptions.
func (a *Account) Subscribe(ctx context.Context, name string) error {
	if err := a.make(ctx, name); err != nil {
		return err
	}
	return a.propose(ctx, storage.Subscribe{Account: a.id, Name: name, On: true})
}

// Unsubscribe takes a name off the list; one that is not on it is a success.
func (a *Account) Unsubscribe(ctx context.Context, name string) error {
	if err := a.make(ctx, name); err != nil {
		return err
	}
	return a.propose(ctx, storage.Subscribe{Account: a.id, Name: name})
}

func (a *Account) propose(ctx context.Context, cmd storage.Command) error {
	_, err := a.proposeOnce(ctx, cmd)
	return err
}

// An AppendMessage is what Append needs beside the bytes.
type AppendMessage struct {
	Flags covey.Flags
	Date  time.Time // zero: now
	Size  int64     // of the message in bytes, if known; 0 if not
}

// Append reads a message from r to its end and puts it into a mailbox. NotFound
// if there is no such mailbox, OverQuota, DiskFull. An error of r is returned
// and nothing is stored.
func (a *Account) Append(ctx context.Context, name string, m AppendMessage, r io.Reader) (storage.Placed, error) {
	if err := a.canAppend(ctx, name, m.Size); err != nil {
		return storage.Placed{}, err
	}
	up := a.s.NewUpload([]covey.ShardID{a.shard}, nil)
	defer up.Close()
	if err := up.ReadFrom(ctx, r); err != nil {
		if errors.Is(err, covey.Unknown) { // a part of the message may be there, and no command takes it
			err = covey.Errorf(covey.Unavailable, "upload: %v", err)
		}
		return storage.Placed{}, err
	}
	now := a.s.cfg.Now()
	if m.Date.IsZero() {
		m.Date = now
	}
	res, err := a.proposeOnce(ctx, storage.Append{
		Account: a.id, Mailbox: name, Time: now, Date: m.Date, Flags: m.Flags, Quota: a.quota,
		Summary: up.Summary().Encode(), Heading: up.Heading(), Body: up.Body(),
	})
	if err != nil {
		return storage.Placed{}, err
	}
	up.Keep()
	return res.Placed[0], nil
}

// Withdraw removes messages that Append has stored, also when ctx has ended.
func (a *Account) Withdraw(ctx context.Context, placed []storage.Placed) error {
	s := series{a: a}
	s.all.Placed = placed
	return s.undo(ctx)
}

// canAppend refuses early what the command would refuse after the bytes.
func (a *Account) canAppend(ctx context.Context, name string, size int64) error {
	if err := a.s.cfg.Room(a.shard); err != nil {
		return err
	}
	if _, _, err := a.find(ctx, name); err != nil {
		return err
	}
	if err := a.leavesRoom(size); err != nil || a.quota == 0 {
		return err
	}
	used, err := a.Usage(ctx)
	if err == nil && used.Bytes+size > a.quota {
		err = covey.Errorf(covey.OverQuota, "%w", covey.Boundf("quota exceeded: the account holds %d of %d bytes", used.Bytes, a.quota))
	}
	return err
}

// leavesRoom refuses to store more in an account that would be too large for what is
// left of the disk.
func (a *Account) leavesRoom(size int64) error {
	most := a.s.cfg.Most()
	if most == math.MaxInt64 {
		return nil
	}
	r, err := a.s.cfg.Shards.Local(a.shard)
	if err != nil {
		return err
	}
	held, err := r.Account(a.id)
	if err != nil || held.Bytes+size <= most {
		return err
	}
	a.s.cfg.Crowded(a.id, held.Bytes)
	return ErrCrowded
}
