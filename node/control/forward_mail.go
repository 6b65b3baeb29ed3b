package control

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

// This file keeps the released methods that concern queues, spam and backups.
// They only forward to a service, and check no caller. A new operation needs no forwarder.

// OutboundHold returns the cluster-wide hold on outbound mail, or nil if there is none.
func (s *Server) OutboundHold() *admin.OutboundHold {
	return s.queues.OutboundHold()
}

// HoldOutbound starts or ends the cluster-wide hold on outbound mail.
func (s *Server) HoldOutbound(ctx context.Context, r admin.HoldRequest) (admin.HoldResult, error) {
	return s.queues.HoldOutbound(ctx, r)
}

// LocalQueue returns the local deliveries that are waiting for an unavailable shard, from the
// queues of all shards.
func (s *Server) LocalQueue(ctx context.Context, r admin.QueueRequest) (admin.QueueAnswer, error) {
	return s.queues.LocalQueue(ctx, r)
}

// OutgoingPage returns one page of a shard's outbound queue, after applying r.Change to it. The
// request is forwarded to the shard's leader. Most callers want WholeQueue, which covers all
// shards.
func (s *Server) OutgoingPage(ctx context.Context, r admin.OutgoingRequest) (admin.OutgoingPage, error) {
	return s.queues.OutgoingPage(ctx, r)
}

// ReplyRules returns the rules that classify error replies from remote servers. If r.Own is set, it
// first replaces the cluster's custom rules.
func (s *Server) ReplyRules(ctx context.Context, r admin.Replies) (admin.Replies, error) {
	return s.queues.ReplyRules(ctx, r)
}

// HeldAccounts returns the accounts that are on hold, and the removed ones that have held mail, sorted by address.
func (s *Server) HeldAccounts(ctx context.Context, r admin.Empty) ([]admin.AccountHold, error) {
	return s.holds.HeldAccounts(ctx, r)
}

// Sending returns a domain's limits, or an account's limits, usage and hold, with the amount of held mail
// in the available shards.
func (s *Server) Sending(ctx context.Context, name string) (admin.Sending, error) {
	return s.holds.Sending(ctx, name)
}

// HoldAccount holds an account's outbound and scheduled mail. An existing hold is not changed.
func (s *Server) HoldAccount(ctx context.Context, r admin.HoldAccountRequest) (admin.Done, error) {
	return s.holds.HoldAccount(ctx, r)
}

// ReleaseAccount ends an account's hold and sends its held mail. Messages that were held for another
// reason stay held. After an error, it can be called again.
func (s *Server) ReleaseAccount(ctx context.Context, name string) (admin.HeldMail, error) {
	return s.holds.ReleaseAccount(ctx, name)
}

// RemoveHeldMail deletes the mail that an account's hold covers, without bounces, and ends the hold.
// After an error, it can be called again.
func (s *Server) RemoveHeldMail(ctx context.Context, name string) (admin.HeldMail, error) {
	return s.holds.RemoveHeldMail(ctx, name)
}

// SendLimitOverrides returns the domains and accounts that have their own limits, sorted by name.
func (s *Server) SendLimitOverrides(ctx context.Context, r admin.Empty) ([]admin.SendLimitOverride, error) {
	return s.holds.SendLimitOverrides(ctx, r)
}

// SetSendLimits changes the limits of an account or a domain.
func (s *Server) SetSendLimits(ctx context.Context, r admin.SendLimitsRequest) error {
	return s.holds.SetSendLimits(ctx, r)
}

// Trace searches the mail logs of all nodes and returns the matching entries in time order.
func (s *Server) Trace(ctx context.Context, r admin.TraceRequest) (admin.TraceAnswer, error) {
	return s.tracing.Trace(ctx, r)
}

// JunkEntries returns the lists of an account, or the cluster-wide lists if name is empty.
func (s *Server) JunkEntries(ctx context.Context, name string) ([]admin.JunkEntry, error) {
	return s.spam.JunkEntries(ctx, name)
}

// SetJunkList changes the operator's lists for an account or for the cluster.
func (s *Server) SetJunkList(ctx context.Context, r admin.JunkListRequest) error {
	return s.spam.SetJunkList(ctx, r)
}

// JunkFiling changes an account's filing setting if r has one, and returns the result.
func (s *Server) JunkFiling(ctx context.Context, r admin.JunkFilingRequest) (admin.JunkFilingStatus, error) {
	return s.spam.JunkFiling(ctx, r)
}

// SpamStatus updates this node's spam filter model and describes it.
func (s *Server) SpamStatus(ctx context.Context) admin.SpamFilter {
	return s.spam.SpamStatus(ctx)
}

// LearnSpam teaches the spam filter the mail of all accounts or of an imported one, and returns the
// number of new lessons.
func (s *Server) LearnSpam(ctx context.Context, r admin.SpamLearnRequest) (admin.Lessons, error) {
	return s.spam.LearnSpam(ctx, r)
}

// TrainSpam teaches the spam filter the mail that an account already has, and returns the number of
// new lessons.
func (s *Server) TrainSpam(ctx context.Context, name string) (admin.Lessons, error) {
	return s.spam.TrainSpam(ctx, name)
}

// ResetSpam deletes lessons, and returns how many.
func (s *Server) ResetSpam(ctx context.Context, r admin.SpamResetRequest) (admin.Lessons, error) {
	return s.spam.ResetSpam(ctx, r)
}

// BackupRuns lists the backups of this cluster and its ancestors, newest first.
func (s *Server) BackupRuns(ctx context.Context, r admin.Empty) ([]admin.BackupRun, error) {
	return s.backups.BackupRuns(ctx, r)
}

// RestoreMail adds to an existing account the mail that it had in a backup.
func (s *Server) RestoreMail(ctx context.Context, r admin.BackupRestoreRequest) (admin.BackupRestored, error) {
	return s.backups.RestoreMail(ctx, r)
}

// DumpDirectory calls fn for each page of the directory, as directory.Service.Dump does, and adds
// the cluster secrets and the default authserv-id to the head.
func (s *Server) DumpDirectory(ctx context.Context, fn func(*directory.Dump) error) error {
	return s.backups.DumpDirectory(ctx, fn)
}

// RestoreAccount creates an account from a dump, without mail, app passwords or sessions.
func (s *Server) RestoreAccount(ctx context.Context, r admin.RestoreAccountRequest) (admin.Account, error) {
	return s.backups.RestoreAccount(ctx, r)
}

// Transfer is a transfer.CallFunc. It passes a request to the shard's leader.
func (s *Server) Transfer(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
	return s.transfers.Transfer(ctx, shard, request)
}
