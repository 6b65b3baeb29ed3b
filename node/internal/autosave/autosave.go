// Package autosave counts webmail's autosaves, and deletes those of drafts that are being purged.
// Webmail would otherwise store them in Drafts again. Package submission writes the autosaves, and
// this package depends only on their keys: the draft ID, a dot and a chunk number of two digits.
//
// The deletion is a command of its own, so that replicas of all versions apply a purge alike. It
// comes first, because only the draft's Message-ID connects the two.
package autosave

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/rawheader"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// isChunk distinguishes the records of an autosave from the others of their kind.
func isChunk(r storage.Record) bool {
	_, suffix, _ := strings.Cut(r.Key, ".")
	_, err := strconv.Atoi(suffix)
	return r.Kind == storage.LetterRecord && err == nil
}

func isDraft(e storage.Retained) bool { return e.Message.Flags.System&covey.Draft != 0 }

// dropCommand returns the command that deletes a draft's autosave. It has no changes if there is
// none, or if the user continued to type after the deletion: nobody has deleted that text.
func dropCommand(draft storage.Retained, messageID string, records []storage.Record) storage.ChangeRecords {
	cmd := storage.ChangeRecords{Account: draft.Account, Time: time.Now()}
	for _, r := range records {
		id, _, _ := strings.Cut(r.Key, ".")
		if isChunk(r) && strings.Contains(messageID, id) && !r.Time.After(draft.Deleted) {
			cmd.Changes = append(cmd.Changes, storage.RecordChange{Op: storage.DropRecord, Kind: r.Kind, Key: r.Key, Conditional: true, Version: r.Version})
		}
	}
	return cmd
}

// significant filters out the errors of an autosave that has just changed, and of a draft that is
// gone or unreadable. They must not prevent a purge.
func significant(err error) error {
	if errors.Is(err, covey.Conflict) || errors.Is(err, covey.NotFound) || damage.IsBadItem(err) {
		return nil
	}
	return err
}

// DropLocal deletes the autosaves of the drafts in list. It needs a replica of the shard on this node.
func DropLocal(ctx context.Context, shards mailbox.Shards, id covey.ShardID, list []storage.Retained) error {
	var errs []error
	for _, e := range list {
		if isDraft(e) {
			errs = append(errs, significant(dropOne(ctx, shards, id, e)))
		}
	}
	return errors.Join(errs...)
}

func dropOne(ctx context.Context, shards mailbox.Shards, id covey.ShardID, draft storage.Retained) error {
	r, err := shards.Local(id)
	if err != nil {
		return err
	}
	records, err := r.Records(draft.Account, storage.LetterRecord, "", storage.MaxRecords)
	if err != nil || !slices.ContainsFunc(records, isChunk) {
		return err
	}
	encoded, err := r.Summary(draft.Message.Body)
	if err != nil {
		return err
	}
	summary, err := message.Decode(encoded)
	if err != nil {
		return err
	}
	if cmd := dropCommand(draft, summary.Header.MessageID, records); len(cmd.Changes) > 0 {
		_, err = shards.Propose(ctx, id, cmd)
	}
	return err
}

// Drop is like DropLocal for the entries of one account, but works on any node.
func Drop(ctx context.Context, c *transfer.Client, a transfer.Account, list []storage.Retained) error {
	if !slices.ContainsFunc(list, isDraft) {
		return nil
	}
	var chunks []storage.Record
	err := c.Records(ctx, a, func(r storage.Record) error {
		if isChunk(r) {
			chunks = append(chunks, r)
		}
		return nil
	})
	if err != nil || len(chunks) == 0 {
		return err
	}
	for _, e := range list {
		if !isDraft(e) {
			continue
		}
		err := c.Bodies(ctx, a.Shard, []covey.BodyID{e.Message.Body}, func(_ covey.BodyID, body io.Reader) error {
			const maxHeader = 1 << 20
			start, err := io.ReadAll(io.LimitReader(body, maxHeader))
			if err != nil {
				return err
			}
			cmd := dropCommand(e, rawheader.Get(start, "Message-ID"), chunks)
			if len(cmd.Changes) == 0 {
				return nil
			}
			results, err := c.ApplyIdempotent(ctx, a.Shard, cmd)
			if err != nil {
				return err
			}
			return results[0].Err
		})
		if significant(err) != nil {
			return err
		}
	}
	return nil
}

// Count returns the number of autosaves in a shard. It visits every account.
func Count(r storage.Reader) (n int64, err error) {
	const pageSize = 1000
	var after covey.AccountID
	for {
		page, err := r.Fingerprints(after, pagesize.Of(pageSize))
		if err != nil || len(page) == 0 {
			return n, err
		}
		for _, a := range page {
			after = a.Account
			records, err := r.Records(a.Account, storage.LetterRecord, "", storage.MaxRecords)
			if err != nil {
				return n, err
			}
			for _, record := range records {
				if strings.HasSuffix(record.Key, ".00") {
					n++
				}
			}
		}
	}
}
