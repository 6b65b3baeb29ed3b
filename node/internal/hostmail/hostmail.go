// Package hostmail turns the sendmail command on and off, and reports the backlog of all nodes.
// Package pickup sends the mail.
package hostmail

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/internal/pickup"
)

const warningsMethod = peers.Method[admin.Empty, []admin.Finding](cluster.MethodHostMail)

// Users is implemented by *users.Service.
type Users interface {
	AddUser(context.Context, admin.UserRequest) (admin.User, error)
}

// A Config holds the dependencies of a Service.
type Config struct {
	Directory *directory.Service
	Pickup    *pickup.Service // nil if this node has no drop directory
	Users     Users
	Peers     *peers.Client
}

// A Service implements the operations on host mail.
type Service struct{ cfg Config }

// New returns a Service and registers its handler for requests from other nodes.
func New(cfg Config) *Service {
	if cfg.Pickup == nil {
		cfg.Pickup = pickup.New(pickup.Config{Directory: cfg.Directory, Ready: func() error { return nil }})
	}
	warningsMethod.Handle(cfg.Peers, func(ctx context.Context, _ admin.Empty) ([]admin.Finding, error) {
		return cfg.Pickup.Warnings(ctx), nil
	})
	return &Service{cfg}
}

// Enable turns host mail on, with an account that it creates unless it exists.
func (s *Service) Enable(ctx context.Context, address string) (admin.HostMail, error) {
	if err := feature.HostMail.Require(s.cfg.Directory.Level()); err != nil {
		return admin.HostMail{}, err
	}
	addr, err := covey.ParseAddress(address)
	if err != nil {
		return admin.HostMail{}, err
	}
	if addr.Key().Local == "postmaster" {
		return admin.HostMail{}, covey.Errorf(covey.Invalid, "%s receives the bounces of host mail, so a person must read it: choose a new address", addr)
	}
	dir := s.cfg.Pickup.Dir()
	if dir != "" {
		if err := drop.Prepare(dir); err != nil {
			return admin.HostMail{}, covey.Errorf(covey.Invalid, "%v (or set [node] drop)", err)
		}
	}
	c, err := s.cfg.Directory.Credentials(ctx, addr)
	if errors.Is(err, covey.NotFound) {
		c, err = s.create(ctx, addr)
	}
	if err != nil {
		return admin.HostMail{}, err
	}
	invitation, _, err := s.cfg.Directory.UnusedInvitation(c.ID)
	if err != nil {
		return admin.HostMail{}, err
	}
	if c.Hash != "" || invitation.Account != 0 || c.Origin != directory.FromCovey {
		return admin.HostMail{}, covey.Errorf(covey.Exists, "%s is a person's account, and every program on the host could write as them: choose a new address", c.Address)
	}
	if err := s.cfg.Pickup.Enable(ctx, c.Account); err != nil {
		return admin.HostMail{}, err
	}
	result := admin.HostMail{Address: c.Address.String(), Drop: dir}
	if len(c.Forwarding().To) == 0 {
		result.Notes = append(result.Notes, fmt.Sprintf("bounces stay in %s, because it does not forward its mail", c.Address))
	}
	for _, f := range s.cfg.Pickup.Warnings(ctx) {
		result.Notes = append(result.Notes, f.Line())
	}
	return result, nil
}

// create adds an account that passes its bounces and replies on to the postmaster.
func (s *Service) create(ctx context.Context, addr covey.Address) (directory.Credentials, error) {
	dir := s.cfg.Directory
	mailbox, err := dir.Postmaster(ctx, addr.Domain)
	if err != nil {
		return directory.Credentials{}, fmt.Errorf("%w: add the domain and a person's account first", err)
	}
	to := []covey.Address{{Local: "postmaster", Domain: addr.Domain}}
	if _, err := dir.Resolve(ctx, to[0]); err != nil { // bounces are never forwarded to other servers
		to = append(to, mailbox.Address)
	}
	if _, err := s.cfg.Users.AddUser(ctx, admin.UserRequest{Address: addr.String(), NoPassword: true}); err != nil {
		return directory.Credentials{}, err
	}
	if err := dir.SetForwarding(ctx, addr, directory.Forwarding{To: to}); err != nil {
		return directory.Credentials{}, fmt.Errorf("%s was created, but cannot forward its bounces to the postmaster: %w", addr, err)
	}
	return dir.Credentials(ctx, addr)
}

// Disable turns host mail off. The account stays.
func (s *Service) Disable(ctx context.Context, _ admin.Empty) error { return s.cfg.Pickup.Disable(ctx) }

// AddStatus adds the warnings of all nodes.
func (s *Service) AddStatus(ctx context.Context, status *admin.Status) {
	if !s.cfg.Pickup.Configured() {
		return
	}
	others := peers.QueryOthers(ctx, s.cfg.Peers, func(ctx context.Context, n directory.Node) ([]admin.Finding, error) {
		return warningsMethod.Call(ctx, s.cfg.Peers, n.ID, admin.Empty{})
	})
	all := s.cfg.Pickup.Warnings(ctx)
	for _, id := range slices.Sorted(maps.Keys(others)) {
		all = append(all, others[id]...)
	}
	for _, f := range all {
		if !slices.Contains(status.Problems, f.Line()) {
			status.Warnings = append(status.Warnings, f)
			status.Problems = append(status.Problems, f.Line())
		}
	}
}
