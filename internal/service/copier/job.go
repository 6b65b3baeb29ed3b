package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A job is one call of Copy.
type job struct {
	Options
	mail   *transfer.Client
	source []Folder
	to     transfer.Account

	sizes   inventory.Sizes // of the bodies and compared prefixes that are looked for
	have    *inventory.Inventory
	boxes   map[string]storage.Mailbox // the account's folders that can hold messages
	nextUID map[string]covey.UID       // for PlanUIDs, by folder

	// Folders of the same name share a Writer. A second one would start at a UID that the first has used,
	// and after a lost response could take the message there for its own.
	writers map[string]*Writer
}

// A folderJob is the part of a job that handles one Folder.
type folderJob struct {
	*job
	*Folder
	reported bool     // some message is not Excluded
	digests  []digest // of the messages that the account may have, sorted by key
	writer   *Writer  // nil until it is needed
	rejected error    // why the folder cannot be created
}

type digest struct {
	key uint64
	sum inventory.Digest
}

func byKey(a, b digest) int { return cmp.Compare(a.key, b.key) }

func (j *job) run(ctx context.Context) error {
	folders := make([]folderJob, len(j.source))
	for i := range folders {
		folders[i] = folderJob{job: j, Folder: &j.source[i]}
	}
	each := func(step func(*folderJob, context.Context) error) error {
		for i := range folders {
			if err := step(&folders[i], ctx); err != nil {
				return fmt.Errorf("folder %.100q: %w", folders[i].Name, err)
			}
		}
		return nil
	}
	if err := each((*folderJob).measure); err != nil {
		return err
	}
	if err := j.readAccount(ctx); err != nil {
		return err
	}
	if err := each((*folderJob).reserve); err != nil {
		return err
	}
	return each((*folderJob).store)
}

func (j *job) comparedSize(m *Message) int64 {
	return int64(len(j.Compare.prefix(m.Prefix, m.Date))) + m.BodySize
}

func (f *folderJob) measure(ctx context.Context) error {
	return f.Messages(ctx, func(m *Message) error {
		f.reported = f.reported || m.Role != Excluded
		if m.Role == Selected || m.Role == Compared {
			f.sizes.Add(f.comparedSize(m))
		}
		return ctx.Err()
	})
}

func (j *job) readAccount(ctx context.Context) error {
	if j.to.ID == 0 {
		j.have = new(inventory.Inventory)
		return nil
	}
	boxes, err := Mailboxes(ctx, j.mail, j.to)
	if err != nil {
		return err
	}
	for _, box := range boxes {
		j.boxes[box.Name] = box
		j.nextUID[box.Name] = box.UIDNext
	}
	j.have, err = j.mail.Inventory(ctx, j.to, func(m *storage.Message, c *inventory.Copy) bool {
		afterPlan := j.PlanUIDs && c.Deleted.Entry == 0 && c.UID >= j.nextUID[c.Folder]
		if afterPlan || j.Candidate != nil && !j.Candidate(m, c) {
			return false
		}
		prefix := j.Compare.prefix(m.Prefix, m.Date)
		m.Size += int64(len(prefix) - len(m.Prefix))
		m.Prefix = prefix
		return j.sizes.Has(m.Size)
	})
	if err != nil {
		return err
	}
	for _, d := range j.Expected {
		if d != 0 {
			j.have.Add(inventory.Copy{Digest: d}, 0)
		}
	}
	return nil
}

// reserve reads the messages that the account may have, and reserves the copies that are in the same
// folder. Those then cannot stand for an identical message that is missing from another.
func (f *folderJob) reserve(ctx context.Context) error {
	if f.have.Empty() || !f.reported && !f.have.Lists(f.Name) {
		return nil
	}
	err := f.Messages(ctx, func(m *Message) error {
		if len(f.Expected) == 0 && !f.have.MayHave(f.comparedSize(m)) {
			return nil
		}
		sum, err := inventory.Sum(f.Compare.prefix(m.Prefix, m.Date), m.Body())
		if f.isOutage(err) { // store reports a bad message
			return err
		}
		if m.Role == Excluded {
			f.have.Exclude(sum, f.Name, covey.UID(min(m.Key, math.MaxUint32)))
		} else {
			f.have.Reserve(sum, f.Name)
			f.digests = append(f.digests, digest{m.Key, sum})
		}
		if f.Progress != nil {
			return f.Progress()
		}
		return ctx.Err()
	})
	slices.SortFunc(f.digests, byKey)
	return err
}

func (j *job) isOutage(err error) bool { return err != nil && !j.LocalSource && !isBadMessage(err) }

func isBadMessage(err error) bool {
	return errors.Is(err, covey.NotFound) || errors.Is(err, covey.Corrupt)
}

func (f *folderJob) store(ctx context.Context) (err error) {
	if f.reported {
		err = f.Messages(ctx, func(m *Message) error { return f.add(ctx, m) })
	} else if f.KeepEmpty {
		err = f.open(ctx)
	}
	if f.writer != nil { // also after an error, to report what has been stored
		err = cmp.Or(err, f.writer.Flush(ctx))
	}
	return err
}

func (f *folderJob) claim(m *Message) inventory.Match {
	i, found := slices.BinarySearchFunc(f.digests, digest{key: m.Key}, byKey)
	switch {
	case !found:
		return inventory.Match{}
	case f.Compare == SameDelivery:
		return inventory.Match{Present: f.have.Has(f.digests[i].sum)}
	}
	return f.have.Claim(f.digests[i].sum, f.Name)
}

func (f *folderJob) add(ctx context.Context, m *Message) error {
	if m.Role == Excluded {
		return nil
	}
	report := func(o Outcome) error { return f.Report(f.Folder, m, o) }
	match := f.claim(m)
	switch {
	case match.Present, m.Role == Settled, f.KeepDeletions && match.Deleted.Entry != 0:
		return report(Outcome{State: Present, Folder: match.Folder})
	case m.Role == Compared:
		return report(Outcome{State: Missing})
	}
	err := f.open(ctx)
	switch {
	case err != nil:
		return err
	case f.rejected != nil:
		return report(Outcome{State: Failed, Err: f.rejected})
	case f.DryRun:
		return report(Outcome{State: Stored})
	}
	m.Replaces = match.Deleted
	if !f.KeepDeletions {
		m.Flags.System &^= covey.Deleted
	}
	if f.PlanUIDs {
		m.UID = max(f.nextUID[f.Name], 1)
		f.nextUID[f.Name] = m.UID + 1
	}
	body := m.Body()
	m.Body = nil // it may hold a page of the source, and m stays until its batch is stored
	return f.writer.Add(ctx, m.NewMessage, body, func(s transfer.Stored) error {
		switch {
		case s.Err == nil:
			return report(Outcome{State: Stored})
		case errors.As(s.Err, new(sourceError)) && f.isOutage(s.Err):
			return s.Err
		}
		return report(Outcome{State: Failed, Err: s.Err})
	})
}

// open finds or creates the folder, and sets either f.writer or f.rejected.
func (f *folderJob) open(ctx context.Context) error {
	f.writer = f.writers[f.Name]
	if f.writer != nil || f.rejected != nil {
		return nil
	}
	box, exists := f.boxes[f.Name]
	if !exists && !f.DryRun {
		r, err := f.create(ctx)
		if err != nil {
			return err
		}
		box, f.rejected = r.Mailbox, r.Err
	}
	if f.rejected == nil {
		f.boxes[f.Name] = box
		f.writer = NewWriter(f.mail, f.to, box)
		f.writers[f.Name] = f.writer
	}
	if exists || f.Created == nil {
		return f.rejected
	}
	return f.Created(f.Folder, f.rejected)
}

func (f *folderJob) create(ctx context.Context) (*storage.Result, error) {
	cmd := storage.ImportMailbox{Account: f.to.ID, Name: f.Name, Use: f.Use, UIDValidity: f.UIDValidity, Time: time.Now(), Most: f.MaxFolders}
	for _, box := range f.boxes {
		if box.Use == f.Use {
			cmd.Use = storage.NoUse
		}
	}
	// The subscription is in the same request, because a repeated copy leaves an existing folder as it is.
	cmds := []storage.Command{cmd}
	if f.Subscribed {
		cmds = append(cmds, storage.Subscribe{Account: f.to.ID, Name: f.Name, On: true})
	}
	results, err := f.mail.ApplyIdempotent(ctx, f.to.Shard, cmds...)
	if err != nil {
		return nil, err
	}
	if results[0].Err != nil && f.Subscribed {
		_, err = f.mail.ApplyIdempotent(ctx, f.to.Shard, storage.Subscribe{Account: f.to.ID, Name: f.Name})
	}
	return results[0], err
}
