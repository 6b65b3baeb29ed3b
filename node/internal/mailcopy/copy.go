package mailcopy

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/internal/service/copier"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

const (
	maxRounds   = 4 // of looking for new mail, which may never stop arriving
	maxAttempts = 3 // at storing a message
)

func mailOf(a directory.Account) transfer.Account { return transfer.Account{ID: a.ID, Shard: a.Shard} }

// copyNew copies and verifies what is not verified yet, and then what has arrived meanwhile.
func (j *job) copyNew(ctx context.Context) error {
	j.verifier.Progress = func() error { return j.advance(ctx, 0) }
	for range maxRounds {
		unverified, err := j.verifier.Mark(ctx)
		if err != nil {
			return err
		}
		if !unverified {
			break
		}
		if err := j.copyAndVerify(ctx); err != nil {
			return err
		}
	}
	if j.Collections {
		return j.copyCollections(ctx)
	}
	return nil
}

func (j *job) newVerifier() *copier.Verifier {
	return &copier.Verifier{Mail: j.cfg.Mail, From: mailOf(j.from.Account), To: mailOf(j.to), Below: j.scope()}
}

// scope returns the prefix of the colleague's folders in which a copy counts. The first copy is complete
// in itself, even if the colleague has received the same messages.
func (j *job) scope() string {
	if j.Repeat {
		return ""
	}
	return j.Folder + "/"
}

// copyAndVerify succeeds only if the colleague has every message that the verifier has marked.
func (j *job) copyAndVerify(ctx context.Context) error {
	for attempt := 1; ; attempt++ {
		if err := j.checkQuota(ctx); err != nil {
			return err
		}
		result, err := j.pass(ctx, directory.CopyCopying)
		if err != nil {
			return err
		}
		j.State = directory.CopyComparing
		missing, err := j.verifier.Missing(ctx)
		switch {
		case err != nil || missing == 0:
			return err
		case attempt == maxAttempts && result.rejected != nil:
			return covey.Errorf(covey.Corrupt, "%w: %v", covey.Boundf("%s could not be copied; the server's log has the reason", textclean.Plural(missing, "message")), result.rejected)
		case attempt == maxAttempts:
			return covey.Errorf(covey.Unavailable, "%w", covey.Bound("the colleague's folders keep changing"))
		}
	}
}

// hasQuota reports whether the colleague's quota applies. After the removal, the mail has no other place.
func (j *job) hasQuota() bool { return j.to.Quota > 0 && j.from.Removed.IsZero() }

func (j *job) checkQuota(ctx context.Context) error {
	if !j.hasQuota() {
		return nil
	}
	needed, err := j.pass(ctx, directory.CopyComparing)
	if err != nil {
		return err
	}
	return j.checkFits(ctx, needed.bytes)
}

func (j *job) checkFits(ctx context.Context, needed int64) error {
	used, err := copier.Usage(ctx, j.cfg.Mail, mailOf(j.to))
	left := max(j.to.Quota-used, 0)
	if err != nil || needed <= left {
		return err
	}
	return covey.Errorf(covey.OverQuota, "the copy needs %s, but %s has only %s left: raise the quota, and start the copy again",
		bytesize.Format(needed), j.to.Address, bytesize.Format(left))
}

type passResult struct {
	bytes    int64 // of the messages that the colleague lacked
	rejected error // why the first message that has a defect could not be stored
}

// pass compares the accounts. In the state CopyCopying, it also stores the messages that are missing.
func (j *job) pass(ctx context.Context, state directory.CopyState) (result passResult, err error) {
	if err := j.to.CheckMigrating(); err != nil { // its UIDs are still assigned by the old server
		return result, err
	}
	source, err := j.listSource(ctx)
	if err != nil {
		return result, err
	}
	j.State = state
	j.Done = 0
	err = copier.Copy(ctx, j.cfg.Mail, source, mailOf(j.to), copier.Options{
		DryRun: state != directory.CopyCopying, PlanUIDs: true, MaxFolders: mailbox.DefaultMaxMailboxes,
		Candidate: func(_ *storage.Message, c *inventory.Copy) bool { return strings.HasPrefix(c.Folder, j.scope()) },
		Progress:  func() error { return j.advance(ctx, 0) },
		Report: func(_ *copier.Folder, m *copier.Message, o copier.Outcome) error {
			if o.State == copier.Stored {
				result.bytes += m.Size()
			}
			// The next attempt settles a UID that was taken and a message that was deleted.
			if !errors.Is(o.Err, covey.Conflict) && !errors.Is(o.Err, covey.NotFound) {
				result.rejected = cmp.Or(result.rejected, o.Err)
			}
			return j.advance(ctx, 1)
		},
	})
	return result, err
}

// listSource also updates the totals. It leaves out special uses, which would redirect the colleague's
// own Sent or Trash.
func (j *job) listSource(ctx context.Context) (source []copier.Folder, err error) {
	from := mailOf(j.from.Account)
	boxes, err := copier.Mailboxes(ctx, j.cfg.Mail, from)
	j.Messages, j.Bytes = 0, 0
	for _, box := range boxes {
		j.Messages += int64(box.Messages)
		j.Bytes += box.Bytes
		verified := j.verifier.Verified(box)
		list := copier.FromMailbox(j.cfg.Mail, from, box, func(stored *storage.Message, m *copier.Message) (bool, error) {
			if stored.UID < verified {
				m.Role = copier.Settled
			}
			return true, nil
		})
		source = append(source, copier.Folder{Name: j.Folder + "/" + box.Name, Messages: list, KeepEmpty: verified == 0, Subscribed: true})
	}
	return source, err
}
