package mailcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

const (
	batchSize   = 256 // messages whose bodies are requested together
	maxRounds   = 4   // of looking for new mail, which may never stop arriving
	maxAttempts = 3   // at storing a message
)

// A folderID identifies a folder of the source, and the meaning of its UIDs.
type folderID struct {
	id       covey.MailboxID
	validity uint32
}

// A span is the part of a source folder that is not verified: the UIDs from first to below UIDNext.
type span struct {
	storage.Mailbox
	first covey.UID
}

func mailOf(a directory.Account) transfer.Account { return transfer.Account{ID: a.ID, Shard: a.Shard} }

// copyNew copies and verifies what is not verified yet, and then what has arrived meanwhile.
func (j *job) copyNew(ctx context.Context) error {
	for range maxRounds {
		listing, err := j.cfg.Mail.Folders(ctx, mailOf(j.from.Account))
		if err != nil {
			return err
		}
		var spans []span
		j.Messages, j.Bytes = 0, 0
		for _, box := range listing.Folders {
			j.Messages, j.Bytes = j.Messages+int64(box.Messages), j.Bytes+box.Bytes
			if first, seen := j.verified[folderID{box.ID, box.UIDValidity}]; box.ID != 0 && !box.NoSelect && (!seen || first < box.UIDNext) {
				spans = append(spans, span{box, first})
			}
		}
		if len(spans) == 0 {
			break
		}
		if err := j.copyAndVerify(ctx, spans); err != nil {
			return err
		}
		for _, s := range spans {
			j.verified[folderID{s.ID, s.UIDValidity}] = s.UIDNext
		}
	}
	return nil
}

// copyAndVerify succeeds only after a comparison in which the colleague has every message of the spans.
func (j *job) copyAndVerify(ctx context.Context, spans []span) error {
	var rejected error
	for attempt := 0; ; attempt++ {
		check := pass{job: j}
		if err := check.run(ctx, spans, directory.CopyComparing); err != nil {
			return err
		}
		switch {
		case check.missing == 0:
			return j.createEmpty(ctx, spans)
		case attempt == maxAttempts && rejected != nil:
			return covey.Errorf(covey.Corrupt, "%w: %v", covey.Boundf("%s could not be copied; the server's log has the reason", textclean.Plural(check.missing, "message")), rejected)
		case attempt == maxAttempts:
			return covey.Errorf(covey.Unavailable, "%w", covey.Bound("the colleague's folders keep changing"))
		case j.to.Quota > 0 && check.used+check.missingBytes > j.to.Quota && j.from.Removed.IsZero(): // after the removal, the mail has no other place
			return covey.Errorf(covey.OverQuota, "the copy needs %s, but %s has only %s left: raise the quota, and start the copy again",
				bytesize.Format(check.missingBytes), j.to.Address, bytesize.Format(max(j.to.Quota-check.used, 0)))
		}
		store := pass{job: j}
		if err := store.run(ctx, spans, directory.CopyCopying); err != nil {
			return err
		}
		rejected = store.rejected
	}
}

func (j *job) createEmpty(ctx context.Context, spans []span) error {
	for _, s := range spans {
		if s.Messages == 0 {
			if _, err := j.createFolder(ctx, s); err != nil {
				return err
			}
		}
	}
	return nil
}

func (j *job) destination(s span) string { return j.Folder + "/" + s.Name }

// createFolder leaves out the special use, which would redirect the colleague's own Sent or Trash.
func (j *job) createFolder(ctx context.Context, s span) (storage.Mailbox, error) {
	name := j.destination(s)
	results, err := j.cfg.Mail.ApplyIdempotent(ctx, j.to.Shard,
		storage.CreateMailbox{Account: j.To, Name: name, Time: time.Now(), IfMissing: true, Most: mailbox.DefaultMaxMailboxes})
	if err == nil && results[0].Err == nil {
		_, err = j.cfg.Mail.ApplyIdempotent(ctx, j.to.Shard, storage.Subscribe{Account: j.To, Name: name, On: true})
	}
	if err != nil {
		return storage.Mailbox{}, err
	}
	if results[0].Err != nil {
		return storage.Mailbox{}, fmt.Errorf("create the copy of folder %.100q: %w", s.Name, results[0].Err)
	}
	return results[0].Mailbox, nil
}

// eachBatch calls fn with the messages of a span.
func (j *job) eachBatch(ctx context.Context, s span, fn func([]storage.Message) error) error {
	var batch []storage.Message
	err := j.cfg.Mail.Messages(ctx, mailOf(j.from.Account), s.ID, 0, func(m *storage.Message) (err error) {
		if m.UID < s.first || m.UID >= s.UIDNext {
			return nil
		}
		if batch = append(batch, *m); len(batch) == pagesize.Of(batchSize) {
			batch, err = nil, fn(batch)
		}
		return err
	})
	if err != nil || len(batch) == 0 {
		return err
	}
	return fn(batch)
}

// A pass compares some spans with the colleague's mail. In the state CopyCopying, it also stores the
// messages that are missing.
//
// A former leader may still be storing messages. So a pass sees the colleague's folders as they were at
// one moment, and chooses each message's UID from that. Both nodes then choose the same UID for the same
// message, and the shard stores only one of them.
type pass struct {
	*job
	have    *inventory.Inventory
	nextUID map[string]covey.UID // by the name of the colleague's folder
	used    int64                // bytes of the colleague's quota

	missing      int
	missingBytes int64
	rejected     error // why the first message that has a defect could not be stored
}

func (p *pass) run(ctx context.Context, spans []span, state directory.CopyState) error {
	p.State, p.Done = state, p.Messages
	var sizes inventory.Sizes
	for _, s := range spans {
		err := p.eachBatch(ctx, s, func(batch []storage.Message) error {
			for i := range batch {
				sizes.Add(batch[i].Size)
			}
			p.Done -= int64(len(batch))
			return nil
		})
		if err != nil {
			return err
		}
	}
	if err := p.advance(ctx, 0); err != nil {
		return err
	}
	if err := p.readColleague(ctx, &sizes); err != nil {
		return err
	}
	for _, s := range spans {
		if err := p.folder(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

func (p *pass) readColleague(ctx context.Context, sizes *inventory.Sizes) error {
	if err := p.to.CheckMigrating(); err != nil { // its UIDs are still assigned by the old server
		return err
	}
	listing, err := p.cfg.Mail.Folders(ctx, mailOf(p.to))
	if err != nil {
		return err
	}
	p.nextUID = make(map[string]covey.UID, len(listing.Folders))
	for _, box := range listing.Folders {
		p.nextUID[box.Name], p.used = box.UIDNext, p.used+box.Bytes
	}
	p.have, err = p.cfg.Mail.Inventory(ctx, mailOf(p.to), func(m *storage.Message, c *inventory.Copy) bool {
		// The first copy is complete in itself, even if the colleague has received the same messages.
		return sizes.Has(m.Size) && (p.Repeat || strings.HasPrefix(c.Folder, p.Folder+"/")) && (c.Deleted.Entry != 0 || c.UID < p.nextUID[c.Folder])
	})
	return err
}

func (p *pass) folder(ctx context.Context, s span) error {
	var appender *transfer.Appender
	err := p.eachBatch(ctx, s, func(batch []storage.Message) error {
		bodies, missing, err := p.findMissing(ctx, p.destination(s), batch)
		if err == nil && len(missing) > 0 && p.State == directory.CopyCopying {
			if appender == nil {
				box, err := p.createFolder(ctx, s)
				if err != nil {
					return err
				}
				appender = p.cfg.Mail.NewAppender(mailOf(p.to), box)
			}
			return p.store(ctx, appender, bodies, missing, len(batch))
		}
		return cmp.Or(err, p.advance(ctx, len(batch)))
	})
	if appender != nil {
		err = cmp.Or(err, appender.Flush(ctx))
	}
	return err
}

// findMissing returns the messages of a batch that the colleague lacks, and their bodies.
func (p *pass) findMissing(ctx context.Context, folder string, batch []storage.Message) (bodies []covey.BodyID, missing []transfer.NewMessage, _ error) {
	var candidates []storage.Message
	for _, m := range batch {
		if p.have.MayHave(m.Size) {
			candidates = append(candidates, m)
		}
	}
	digests, err := p.cfg.Mail.Digests(ctx, p.from.Shard, candidates)
	if err != nil {
		return nil, nil, err
	}
	for _, m := range batch {
		var match inventory.Match
		if p.have.MayHave(m.Size) {
			match, digests = p.have.Claim(digests[0], folder), digests[1:]
		}
		if match.Present {
			continue
		}
		uid := max(p.nextUID[folder], 1)
		p.nextUID[folder], p.missing, p.missingBytes = uid+1, p.missing+1, p.missingBytes+m.Size
		m.Flags.System &^= covey.Deleted // the colleague's mail client would expunge the message
		bodies, missing = append(bodies, m.Body), append(missing, transfer.NewMessage{
			UID: uid, Flags: m.Flags, Date: m.Date, Prefix: m.Prefix, Replaces: match.Deleted, Done: p.noteOutcome,
		})
	}
	return bodies, missing, nil
}

// store stores the missing messages of a batch of the given size.
func (p *pass) store(ctx context.Context, appender *transfer.Appender, bodies []covey.BodyID, missing []transfer.NewMessage, size int) error {
	p.Done += int64(size - len(missing))
	return p.cfg.Mail.Bodies(ctx, p.from.Shard, bodies, func(_ covey.BodyID, r io.Reader) error {
		next, source := missing[0], &sourceReader{Reader: r}
		missing = missing[1:]
		if err := appender.Add(ctx, next, source); err != nil || source.outage != nil {
			return cmp.Or(err, source.outage)
		}
		return p.advance(ctx, 1)
	})
}

// noteOutcome ignores a UID that was taken and a message that was deleted, which the next comparison settles.
func (p *pass) noteOutcome(s transfer.Stored) {
	if !errors.Is(s.Err, covey.Conflict) && !errors.Is(s.Err, covey.NotFound) {
		p.rejected = cmp.Or(p.rejected, s.Err)
	}
}

// A sourceReader notices that the source's shard is unreachable, which an Appender would take for a
// defect of each message.
type sourceReader struct {
	io.Reader
	outage error
}

func (r *sourceReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	if err != nil && err != io.EOF && !errors.Is(err, covey.NotFound) && !errors.Is(err, covey.Corrupt) {
		r.outage = err
	}
	return n, err
}
