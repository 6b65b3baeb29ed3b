// Package secure locks a thief out of an account, and shows what the thief may have left behind.
//
// The thief may be logged in, so the order matters. Secure first blocks the account in the directory,
// which ends its sessions and rejects every kind of login, and waits until the other nodes know that.
// Only then does it remove anything. It lifts the block last, and only if a second look finds that
// everything is still off. A failure or a crash therefore leaves the account blocked, and every step can
// be repeated. If the password is stored in SQL or LDAP, the block stays until Unblock.
//
// The package checks no caller and writes no audit entry; package control does both.
package secure

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/sqluser"
)

const (
	// stepTimeout limits each step, so that an unreachable shard does not keep the others from running.
	stepTimeout = 15 * time.Second

	// catchUpTimeout is how long a node gets to confirm that its directory is current. A node that cannot
	// do so for this long accepts no logins; see directory.Service.Confirm.
	catchUpTimeout = 5 * time.Second
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Self      covey.NodeID
	Directory *directory.Service
	Logon     *logon.Service
	Source    *sqluser.Service
	Mailboxes *mailbox.Service
	Table     *route.Table
	Peers     *peers.Client
	Logger    *slog.Logger

	Sessions func(context.Context, admin.SessionsRequest) (admin.Sessions, error)
	Tokens   func(context.Context) []admin.Token

	// ReviewScheduled ends the hold that a block implies for scheduled messages; see package scheduled.
	// They then remain subject to the account's directory.SendHold.
	ReviewScheduled func(context.Context, covey.ShardID)

	// RecheckSessions ends this node's revoked sessions. A relayed session would otherwise accept
	// commands until the next background scan. It may be nil.
	RecheckSessions func()

	// HoldOrigin returns the origin of a hold that the caller in the context places.
	HoldOrigin func(context.Context) directory.HoldOrigin

	// Explain returns the text of an error for the caller in the context.
	Explain func(context.Context, error) string
}

// A Service secures accounts. It works on any node and is safe for concurrent use.
type Service struct {
	cfg Config
	dir *directory.Service
}

// New returns a Service and registers its handler for requests from other nodes.
func New(cfg Config) *Service {
	s := &Service{cfg, cfg.Directory}
	method.Handle(cfg.Peers, s.serve)
	return s
}

// lookup returns the current credentials of an account or, without a quorum, the last known ones.
func (s *Service) lookup(ctx context.Context, address string) (directory.Credentials, error) {
	addr, err := covey.ParseAddress(address)
	if err != nil {
		return directory.Credentials{}, err
	}
	if err := feature.SecureAccount.Require(s.dir.Level()); err != nil {
		return directory.Credentials{}, err
	}
	catchUp, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	_ = s.dir.CatchUp(catchUp) // a change reports the missing quorum
	return s.dir.Credentials(ctx, addr)
}

// reload returns an account's credentials as this node has them now.
func (s *Service) reload(a directory.Account) (directory.Credentials, error) {
	c, err := s.dir.StoredCredentials(a.Address)
	if errors.Is(err, covey.NotFound) || err == nil && c.ID != a.ID {
		err = covey.Errorf(covey.Conflict, "account %s has just been renamed or removed", a.Address)
	}
	return c, err
}

// BlockOf describes an account's login block.
func (s *Service) BlockOf(id covey.AccountID) admin.LoginBlock {
	switch s.dir.LoginBlock(id) {
	case directory.BlockedSecuring:
		return admin.BlockedIncomplete
	case directory.BlockedForPassword:
		return admin.BlockedPassword
	}
	return ""
}

// checkMayUnblock returns Denied if an account has an operator's block, which the admin of a domain with a
// plan may not lift. A block does not record who set it, but the hold that Secure places with it does.
func (s *Service) checkMayUnblock(ctx context.Context, c directory.Credentials) error {
	hold := s.dir.SendHold(c.ID)
	imposed := c.Blocked() && hold.Active() && hold.By.IsOperator() && directory.Hosting{Directory: s.dir}.HasPlan(c.Address.Domain)
	if imposed && s.cfg.HoldOrigin(ctx) == directory.HeldByDomainAdmin {
		return covey.Errorf(covey.Denied, "%w", covey.Bound("an operator has put this account on hold, so only an operator can unblock it"))
	}
	return nil
}

// Unblock lets an account log in again after its password has been changed in SQL or LDAP. It does nothing
// if the account is not blocked.
func (s *Service) Unblock(ctx context.Context, r admin.UnblockRequest) (res admin.Unblocked, err error) {
	c, err := s.lookup(ctx, r.Address)
	if err != nil {
		return res, err
	}
	res = admin.Unblocked{WasBlocked: c.Blocked(), OnHold: s.dir.SendHold(c.ID).Active()}
	if !res.WasBlocked {
		return res, nil
	}
	if err := s.checkMayUnblock(ctx, c); err != nil {
		return res, err
	}
	if s.BlockOf(c.ID) == admin.BlockedIncomplete && !r.Force {
		return res, covey.Errorf(covey.Conflict, "account %s is not completely secured, so secure it again first; or add --force", c.Address)
	}
	if c.Origin != directory.FromCovey { // the cached hash may still be that of the stolen password
		if err := s.cfg.Source.Reload(ctx, c.Address); err != nil && !r.Force {
			return res, err
		}
	}
	return res, s.liftBlock(ctx, c)
}

func (s *Service) liftBlock(ctx context.Context, c directory.Credentials) error {
	if err := s.dir.SetLoginBlock(ctx, c, directory.NotBlocked); err != nil {
		return err
	}
	s.cfg.ReviewScheduled(ctx, c.Shard)
	return nil
}

// HandOver lifts the block of an account that was deleted at its source, for the next user of its address.
func (s *Service) HandOver(ctx context.Context, a directory.Account) error {
	c, err := s.reload(a)
	if err != nil || !c.Blocked() || c.Origin != directory.Withdrawn {
		return err
	}
	return s.dir.SetLoginBlock(ctx, c, directory.NotBlocked)
}
