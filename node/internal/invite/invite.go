// Package invite creates and mails invitations, the single-use links with which the owner of an account
// chooses its password. Package directory stores their hashes and cancels them, package logon verifies
// them, and webmail has the page that they lead to.
//
// The package checks no caller and writes no audit entry; package control does both, also when a link
// is used.
package invite

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/autoconfig"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

// How long a link is valid.
const (
	defaultLifetime = 7 * 24 * time.Hour
	maxLifetime     = 30 * 24 * time.Hour
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Directory *directory.Service
	Delivery  *delivery.Service
	Mailboxes *mailbox.Service
	Own       func() autoconfig.Settings                  // the host name and ports of this node
	All       func(context.Context) []autoconfig.Settings // those of all nodes
	Logger    *slog.Logger
}

// A Service creates invitations. It is safe for concurrent use.
type Service struct {
	cfg Config
	dir *directory.Service
}

// New returns a Service. It does no I/O.
func New(cfg Config) *Service { return &Service{cfg, cfg.Directory} }

// A batch holds what the invitations of one request have in common.
type batch struct {
	issuer  directory.Issuer
	expires time.Time
	site    site
}

func (s *Service) newBatch(ctx context.Context, by directory.Issuer, expires time.Time) (b batch, err error) {
	switch now := time.Now(); {
	case expires.IsZero():
		expires = now.Add(defaultLifetime)
	case !expires.After(now) || expires.After(now.Add(maxLifetime+time.Minute)): // the client's clock may be ahead
		return b, covey.Errorf(covey.Invalid, "an invitation must expire within the next 30 days")
	}
	if err := s.catchUp(ctx); err != nil {
		return b, err
	}
	b.issuer, b.expires = by, expires.UTC().Truncate(time.Second)
	b.site, err = s.site(ctx)
	return b, err
}

func (s *Service) catchUp(ctx context.Context) error {
	if err := feature.Invitations.Require(s.dir.Level()); err != nil {
		return err
	}
	return s.dir.CatchUp(ctx) // an address may just have changed hands on another node
}

// prepare returns a new invitation as it is stored, and as the administrator sees it.
func (s *Service) prepare(b batch, a directory.Account) (directory.Invitation, admin.Invitation) {
	secret, hash := logon.NewInvitation(a.ID)
	shown := admin.Invitation{
		Address: a.Address.String(), URL: b.site.url + logon.InvitationPath + "?" + logon.InvitationField + "=" + secret, Expires: b.expires,
	}
	if b.site.localOnly {
		shown.Warning = localOnlyText
	}
	fields, _ := s.dir.Info(a.ID) // the link works without the name
	for _, f := range fields {
		if f.Key == directory.InfoName {
			shown.Name = f.Value
		}
	}
	return directory.Invitation{Account: a.ID, Hash: hash, Expires: b.expires, Issuer: b.issuer}, shown
}

// Invite creates an invitation, and the account if necessary. It checks the whole request before it
// changes anything. If the link cannot be mailed after all, it returns the link with a warning.
func (s *Service) Invite(ctx context.Context, by directory.Issuer, r admin.InviteRequest) (admin.Invitation, error) {
	addr, err := covey.ParseAddress(r.Address)
	if err != nil {
		return admin.Invitation{}, err
	}
	b, err := s.newBatch(ctx, by, r.Expires)
	if err != nil {
		return admin.Invitation{}, err
	}
	a, err := s.find(ctx, addr, r)
	if err != nil {
		return admin.Invitation{}, err
	}
	if a.ID == 0 {
		a.Address = addr
	}
	to, err := s.recipient(a, r.To, b.site)
	if err != nil {
		return admin.Invitation{}, err
	}
	isNew := a.ID == 0
	if isNew {
		if a, err = s.create(ctx, addr, r); err != nil {
			return admin.Invitation{}, err
		}
	}
	stored, shown := s.prepare(b, a)
	if rejections, err := s.dir.AddInvitations(ctx, []directory.Invitation{stored}); err != nil {
		return admin.Invitation{}, err
	} else if rejections[0] != nil {
		return admin.Invitation{}, rejections[0]
	}
	if shown.Created = isNew; to.IsZero() {
		return shown, nil
	}
	if err := s.mail(ctx, a, to, shown); err != nil {
		s.cfg.Logger.Warn("cannot mail an invitation", "account", shown.Address, "to", to.String(), "err", err)
		shown.Warning = "the link could not be mailed, so pass it on yourself"
		if rejection, ok := errors.AsType[*mailrule.Rejection](err); ok {
			shown.Warning += "; it was " + rejection.Error()
		}
	} else {
		shown.URL, shown.SentTo = "", to.String()
	}
	return shown, nil
}

// find returns the account to invite, or the zero value if it must be created.
func (s *Service) find(ctx context.Context, addr covey.Address, r admin.InviteRequest) (directory.Account, error) {
	c, err := s.dir.Credentials(ctx, addr) // also finds an account that so far exists only in SQL or LDAP
	switch {
	case errors.Is(err, covey.NotFound) && r.Account == 0:
		if _, err := s.dir.Alias(addr); err == nil { // creating the account would take over an alias from SQL
			return directory.Account{}, covey.Errorf(covey.Exists, "%s is an alias, not an account", addr)
		}
		if err := naming.RejectNewPattern(ctx, s.dir, addr); err != nil {
			return directory.Account{}, err
		}
		return directory.Account{}, directory.CheckName(r.FullName)
	case err != nil:
		return directory.Account{}, err
	case r.OnlyNew:
		return directory.Account{}, covey.Errorf(covey.Exists, "account %s already exists", c.Address)
	case r.Account != 0 && r.Account != c.ID:
		return directory.Account{}, covey.Errorf(covey.Conflict, "%s now belongs to another account", c.Address)
	}
	return c.Account, c.CheckInvitable()
}

func (s *Service) create(ctx context.Context, addr covey.Address, r admin.InviteRequest) (directory.Account, error) {
	quota := int64(directory.DefaultQuota)
	if r.Quota != nil {
		quota = max(*r.Quota, quota)
	}
	a, err := s.dir.AddAccount(ctx, addr, "", quota)
	if err == nil && r.FullName != "" {
		err = s.dir.SetInfo(ctx, addr, directory.Field{Key: directory.InfoName, Value: r.FullName})
	}
	return a, err
}

// InviteAll implements admin.UserInviteAll.
func (s *Service) InviteAll(ctx context.Context, by directory.Issuer, r admin.InviteAllRequest) ([]admin.Invitation, error) {
	if len(r.Addresses) > directory.MaxBatch {
		return nil, covey.Errorf(covey.TooBig, "cannot invite %d accounts in one request: the limit is %d", len(r.Addresses), directory.MaxBatch)
	}
	b, err := s.newBatch(ctx, by, time.Time{})
	if err != nil {
		return nil, err
	}
	var stored []directory.Invitation
	var shown []admin.Invitation
	seen := make(map[covey.AccountID]bool) // a second link would replace the first
	for _, address := range r.Addresses {
		addr, err := covey.ParseAddress(address)
		if err != nil {
			return nil, err
		}
		c, err := s.dir.Credentials(ctx, addr)
		if err != nil && !errors.Is(err, covey.NotFound) {
			return nil, err
		}
		if err != nil {
			notice.Add(ctx, "no invitation was created for "+address+", because there is no such account")
			continue
		}
		if err := c.CheckInvitable(); err != nil {
			notice.Add(ctx, "no invitation was created: "+err.Error())
			continue
		}
		if c.Hash == "" && len(c.Identities()) == 0 && !seen[c.ID] {
			i, link := s.prepare(b, c.Account)
			stored, shown, seen[c.ID] = append(stored, i), append(shown, link), true
		}
	}
	rejections, err := s.dir.AddInvitations(ctx, stored)
	list := []admin.Invitation{}
	for i, rejection := range rejections {
		if rejection == nil {
			list = append(list, shown[i])
		}
	}
	return list, err
}

// Cancel deletes an account's invitation if it has one.
func (s *Service) Cancel(ctx context.Context, address string) error {
	addr, err := covey.ParseAddress(address)
	if err != nil {
		return err
	}
	if err := s.catchUp(ctx); err != nil {
		return err
	}
	a, err := s.dir.Lookup(ctx, addr)
	if err != nil {
		return err
	}
	return s.dir.CancelInvitation(ctx, a.ID)
}
