package transfer

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
)

// MaxAccountChanges is the highest limit that Client.AccountChanges accepts.
const MaxAccountChanges = 16384

type accountChangesRequest struct {
	Account covey.AccountID
	Known   map[covey.MailboxID]covey.ModSeq
	Limit   int
}

type markRequest struct{ Repository string }

type markResponse struct{ Mark []byte }

type scheduledRequest struct {
	Account covey.AccountID
	Number  uint64
}

type scheduledResponse struct {
	Found bool
	Copy  storage.Located
}

// AccountChanges is storage.BackupReader.AccountChanges on the shard's leader.
func (c *Client) AccountChanges(ctx context.Context, a Account, known map[covey.MailboxID]covey.ModSeq, limit int) (storage.AccountChanges, error) {
	changes, _, err := query[storage.AccountChanges](ctx, c, a.Shard, opAccountChanges, accountChangesRequest{a.ID, known, limit})
	return changes, err
}

func (h handler) accountChanges(_ context.Context, req accountChangesRequest) (storage.AccountChanges, error) {
	return h.r.AccountChanges(req.Account, req.Known, min(req.Limit, pagesize.Of(MaxAccountChanges)))
}

// BackupMark returns the mark that storage.MarkBackup last stored for a repository, or nil.
func (c *Client) BackupMark(ctx context.Context, shard covey.ShardID, repository string) ([]byte, error) {
	resp, _, err := query[markResponse](ctx, c, shard, opBackupMark, markRequest{repository})
	return resp.Mark, err
}

func (h handler) backupMark(_ context.Context, req markRequest) (markResponse, error) {
	mark, err := h.r.BackupMark(req.Repository)
	return markResponse{mark}, err
}

// ScheduledCopy returns the location of the sender's copy of an outbound message, as in
// storage.Letter. It returns nil if the message was not scheduled from a draft, or has been sent.
func (c *Client) ScheduledCopy(ctx context.Context, sender Account, number uint64) (*storage.Located, error) {
	resp, _, err := query[scheduledResponse](ctx, c, sender.Shard, opScheduledCopy, scheduledRequest{sender.ID, number})
	if err != nil || !resp.Found {
		return nil, err
	}
	return &resp.Copy, nil
}

func (h handler) scheduledCopy(_ context.Context, req scheduledRequest) (scheduledResponse, error) {
	list, err := h.r.Letters(req.Account, req.Number-1, 1)
	if err != nil || len(list) == 0 || list[0].Number != req.Number {
		return scheduledResponse{}, err
	}
	return scheduledResponse{true, list[0].Copy}, nil
}
