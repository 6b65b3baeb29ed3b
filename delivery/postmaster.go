package delivery

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/storage"
)

// A domain's postmaster gets the mail that has no other place. If the domain has no postmaster
// mailbox, that mail waits in the outbound queue until it has one, and never goes to another domain.

const postmasterName = "postmaster"

var errNoPostmaster = covey.Errorf(covey.Unavailable, "the domain has no mailbox for its postmaster")

func isPostmaster(a covey.Address) bool {
	base, _ := a.Base()
	return strings.EqualFold(base.Local, postmasterName)
}

// hostedSince reports whether a domain has been local since the given time. If it was added later, it
// may belong to another customer. The zero time means now.
func (s *Service) hostedSince(domain string, t time.Time) bool {
	dir := s.cfg.Forward.Directory
	return dir.Local(domain) && (t.IsZero() || !dir.DomainCreated(domain).After(t))
}

// postmaster returns the account that is responsible for the mail that a domain accepted at the given
// time, or errNoPostmaster.
func (s *Service) postmaster(ctx context.Context, domain string, accepted time.Time) (directory.Account, error) {
	if !s.hostedSince(domain, accepted) {
		domain = ""
	}
	a, err := s.cfg.Forward.Directory.Postmaster(ctx, domain)
	if errors.Is(err, covey.NotFound) {
		err = errNoPostmaster
	}
	return a, err
}

// unknownPostmaster returns the recipient for a postmaster address that leads nowhere. It must not be
// rejected (RFC 5321 section 4.5.1).
func (s *Service) unknownPostmaster(ctx context.Context, to covey.Address) (Recipient, error) {
	if to.Domain == "" {
		domain := directory.NodePostmaster{Directory: s.cfg.Forward.Directory}.FallbackDomain()
		if domain == "" {
			return Recipient{}, directory.ErrNoDomain
		}
		return s.expand(ctx, covey.Address{Local: postmasterName, Domain: domain})
	}
	// The address may be an alias whose accounts have been removed.
	switch a, err := s.postmaster(ctx, to.Domain, time.Time{}); {
	case errors.Is(err, errNoPostmaster):
		return s.waitingRecipient(to, storage.AwaitsPostmaster)
	case err != nil:
		return Recipient{}, err
	default:
		return Recipient{Address: to, Targets: []directory.Account{a}, route: route{shared: s.cfg.Forward.onOldServer(a)}}, nil
	}
}

// waitingRecipient returns a recipient whose mail is queued until its domain has a postmaster. Until
// all nodes can keep such mail, it is deferred.
func (s *Service) waitingRecipient(to covey.Address, what storage.Awaited) (Recipient, error) {
	if !s.recordsOwners() {
		return Recipient{}, errNoPostmaster
	}
	return Recipient{Address: to, route: route{fallback: true, awaits: what}}, nil
}

// awaitPostmaster returns the queue entry for mail to an address whose domain has no postmaster yet.
func (s *Service) awaitPostmaster(via covey.Address, what storage.Awaited, fields []byte) (storage.Addressee, error) {
	if !s.recordsOwners() {
		return storage.Addressee{}, errNoPostmaster
	}
	domain, err := queueDomain(via.Domain)
	return storage.Addressee{
		Address: postmasterName + "@" + via.Domain, Domain: domain, Notify: NotifyNever,
		Forward: storage.Forward{Via: via.String(), Fields: string(fields), Resolution: &storage.Resolution{Awaits: what}},
	}, err
}

// keepForPostmaster queues the message for the future postmaster of a recipient's domain.
func (f *forwarder) keepForPostmaster(r *Recipient, what storage.Awaited) error {
	fields := f.fields
	if r.junk != nil {
		fields = r.junk.fields
	}
	a, err := f.s.awaitPostmaster(r.Address, what, fields)
	if err == nil {
		shard, _ := r.forwardShard()
		f.addAliasForward(shard, a)
	}
	return err
}

// queuedPostmaster resolves a queued recipient that waits for a postmaster.
func (s *Service) queuedPostmaster(ctx context.Context, a storage.Addressee, accepted time.Time) (Recipient, error) {
	to, err := covey.ParseAddress(a.Address)
	if err != nil {
		return Recipient{}, err
	}
	if a.Awaits() == storage.AwaitsMailbox || !s.hostedSince(to.Domain, accepted) {
		account, err := s.postmaster(ctx, to.Domain, accepted)
		unmoved := s.cfg.Forward.onOldServer(account)
		if err == nil && !unmoved {
			err = account.CheckMigrating()
		}
		return Recipient{Address: to, Targets: []directory.Account{account}, route: route{shared: unmoved}}, err
	}
	r, err := s.expand(ctx, to)
	switch {
	case err != nil:
		return r, err
	case r.awaits != 0:
		return r, errNoPostmaster
	}
	return r, s.checks.checkStillOpen(&r)
}
