package delivery

import (
	"context"
	"crypto/sha256"
	"io"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery/internal/journalreport"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/storage"
)

// journalFolder receives the reports in a local archive. If the account has no such folder, the shard uses
// the Inbox. Filters and vacation replies never apply to a delivery that names a folder.
const journalFolder = "Journal"

// An Archiver turns journal entries into reports for package outbound. The message that is passed to its
// methods has a journal entry as its only recipient.
type Archiver struct{ Service *Service }

// Archive returns the address that gets the report now, and its account if it is local. Without a route,
// or if the domain has a new owner, that is the archive at the time when the message was accepted. An archive
// in another domain that is pending is not local.
func (a Archiver) Archive(m *storage.OutgoingMessage) (string, covey.AccountID) {
	dir := a.Service.cfg.Forward.Directory
	entry := &m.Recipients[0]
	j := entry.Forward.Journal
	address, account := entry.Address, j.Archive
	route, ok := dir.Routes().Get(routing.Journal, j.Domain)
	if ok && m.Time.Unix() >= dir.DomainCreated(j.Domain).Unix() {
		address, account = route.Archive.String(), route.Account
	}
	to, _ := covey.ParseSender(address) // it was valid when the route was added
	if a.Service.cfg.Forward.isPending(to.Domain) && dir.DomainName(to.Domain) != dir.DomainName(j.Domain) {
		return address, 0
	}
	return address, account
}

// Report returns the report on a stored message. Its summary has only the header, size and flags. The
// reader is nil if the message is one of the cluster's own reports, which must not be journaled.
func (a Archiver) Report(ctx context.Context, m *storage.OutgoingMessage, stored io.ReaderAt, summary *message.Summary) (io.ReaderAt, *message.Summary, error) {
	secret, err := a.Service.cfg.Forward.Directory.EnsureSRSKey(ctx)
	if err != nil {
		return nil, nil, err
	}
	key := journalreport.NewKey(secret)
	if own, err := key.IsReport(stored, summary); err != nil || own {
		return nil, nil, err
	}
	return key.Build(m, stored, summary)
}

// Store delivers the report to a local archive, whatever its quota and forwarding. It is idempotent. The
// shard that holds the entry must have a replica on this node.
func (a Archiver) Store(ctx context.Context, shard covey.ShardID, m *storage.OutgoingMessage) error {
	s := a.Service
	address, id := a.Archive(m)
	if id == 0 {
		return covey.Errorf(covey.Unavailable, "%s was not a local address when the journal route was added; replace the route", address)
	}
	account, err := s.cfg.Forward.Directory.ByID(ctx, id)
	if err != nil {
		return covey.Errorf(covey.Unavailable, "look up the archive %s: %v", address, err)
	}
	if err := account.CheckMigrating(); err != nil {
		return err
	}
	stored, summary, err := s.cfg.Mailboxes.Stored(ctx, shard, covey.BodyID(m.Number))
	if err != nil {
		return err
	}
	report, summary, err := a.Report(ctx, m, stored, summary)
	if err != nil || report == nil {
		return err
	}
	shards := []covey.ShardID{account.Shard}
	up := s.cfg.Mailboxes.NewUpload(shards, nil)
	defer up.Close()
	if err := up.ReadFrom(ctx, io.NewSectionReader(report, 0, summary.Size)); err != nil {
		return err
	}
	sum := sha256.Sum256([]byte(summary.Header.MessageID)) // the same for every attempt
	cmd := storage.Deliver{ID: up.ID(), Time: s.cfg.Now(), Hash: [16]byte(sum[:]), Summary: up.Summary().Encode(), Heading: up.Heading(), Body: up.Body()}
	to := storage.Recipient{Account: id, Mailbox: journalFolder, Prefix: prefix("", account.Address.String())}
	d := part{shard: account.Shard, rcpts: []storage.Recipient{to}, err: up.Err(account.Shard)}
	s.commitPart(ctx, &d, cmd, origin{})
	keepIfNeeded(up, []part{d})
	if d.err == nil {
		s.localDeliveries.add(localDelivery{from: shard, number: m.Number, id: cmd.ID, to: shards})
	}
	return d.err
}
