package control

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/node/internal/users"
)

// This file keeps the admin of a domain with a plan from undoing what an operator has imposed on an account.

// holdOrigin returns the origin of the holds that the caller places.
func holdOrigin(ctx context.Context) directory.HoldOrigin {
	if callerRole(ctx) == admin.DomainAdmin {
		return directory.HeldByDomainAdmin
	}
	return directory.HeldByOperator
}

// keepingHolds extends the rule of an operation that gives addresses to accounts, so that an operator's hold
// stays with both. The function returns the account that moves, if any, and the new addresses.
func keepingHolds[Req, Resp any](rule scoped[Req, Resp], names func(Req) (from string, to []string)) scoped[Req, Resp] {
	return func(ctx context.Context, d *scope, req Req, op Operation[Req, Resp]) (Resp, error) {
		return rule(ctx, d, req, func(ctx context.Context, req Req) (resp Resp, err error) {
			from, to := names(req)
			if from != "" {
				if err := d.s.holds.CheckMove(ctx, from, to[0]); err != nil {
					return resp, err
				}
			}
			var addresses []covey.Address
			for _, name := range to {
				if addr, err := covey.ParseAddress(name); err == nil {
					addresses = append(addresses, addr)
				}
			}
			resp, err = op(ctx, req)
			mayExist := err == nil || errors.Is(err, covey.Unknown) || errors.Is(err, covey.Unavailable) || ctx.Err() != nil
			if !mayExist {
				return resp, err
			}
			return resp, cmp.Or(err, d.s.holds.Inherit(context.WithoutCancel(ctx), addresses...))
		})
	}
}

func addedAddress(r admin.UserRequest) (string, []string) { return "", []string{r.Address} }

func renamedAddress(r admin.RenameRequest) (string, []string) { return r.Address, []string{r.To} }

func revivedAddress(r admin.ReviveRequest) (string, []string) {
	return naming.AccountID(r.ID), []string{r.Address}
}

func importedAddresses(r admin.ImportRequest) (_ string, list []string) {
	for i := range r.Lines {
		if addr, ok := users.ImportedAddress(r, i); ok {
			list = append(list, addr.String())
		}
	}
	return "", list
}

var errDenialStays = covey.Errorf(covey.Denied, "%w", covey.Bound("only an operator can allow a service again that this account is denied"))

// keepingDenials is changeOwnUser for an account that exists. In a domain with a plan, the admin can only
// add to the denied services, because nothing records who has denied one.
func keepingDenials(ctx context.Context, d *scope, r admin.UserRequest, op Operation[admin.UserRequest, admin.User]) (admin.User, error) {
	return changeOwnUser(ctx, d, r, func(ctx context.Context, r admin.UserRequest) (admin.User, error) {
		if err := checkDenials(ctx, d.s.cfg.Directory, r); err != nil {
			return admin.User{}, err
		}
		return op(ctx, r)
	})
}

func checkDenials(ctx context.Context, dir *directory.Service, r admin.UserRequest) error {
	_, named := r.Options[option.Deny]
	addr, err := covey.ParseAddress(r.Address)
	if err != nil || !named || !(directory.Hosting{Directory: dir}).HasPlan(addr.Domain) {
		return err
	}
	changes, err := settings.AccountOptions().Changes(dir.Level(), r.Options)
	if err != nil {
		return err
	}
	c, err := dir.Credentials(ctx, addr)
	if err != nil {
		return err
	}
	kept := strings.Split(changes[option.Deny], ",")
	for service := range strings.SplitSeq(c.Options()[option.Deny].Text, ",") {
		if service != "" && !slices.Contains(kept, service) {
			return errDenialStays
		}
	}
	return nil
}
