package userfile

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// AliasOps runs the operations admin.UserShow, admin.AliasShow and admin.AliasAdd with the rights of
// the administrator who imports a file.
type AliasOps struct {
	User  func(context.Context, admin.Name) (admin.User, error)
	Alias func(context.Context, admin.Name) (admin.Alias, error)
	Add   func(context.Context, admin.Alias) (admin.Done, error)
}

// AddAliases creates aliases for the secondary addresses of the file's accounts, and records the outcome
// in res. It changes no existing address, and is safe to repeat. Call it after Send, so that an alias
// cannot take the address of an account on a later line.
func (f *File) AddAliases(ctx context.Context, o AliasOps, res *admin.ImportResult) error {
	if !f.HasSecondaryAddresses() {
		return nil
	}
	for r := range f.rows() {
		list := f.columns.secondaryAddresses(r)
		if len(list) == 0 || r.line < f.start || r.comment() || r.guest() {
			continue
		}
		a, err := f.account(r)
		if err != nil {
			continue // Send has reported it
		}
		// Without an account, the alias could become a forward to another server.
		owner, ownerErr := o.User(ctx, admin.Name{Name: a.Address})
		for _, address := range list {
			err := ownerErr
			if err == nil {
				err = o.add(ctx, address, &owner, res)
			}
			if isRejection(err) {
				res.AliasConflicts = append(res.AliasConflicts, fmt.Sprintf("line %d: %s was not added to %s: %v", r.line, address, a.Address, err))
			} else if err != nil {
				return fmt.Errorf("add alias %s: %w", address, err)
			}
		}
	}
	return nil
}

// isRejection reports whether an error concerns only one address.
func isRejection(err error) bool {
	kinds := []covey.Kind{covey.Exists, covey.Conflict, covey.NotFound, covey.Invalid, covey.Denied, covey.Limit, covey.Loop}
	return err != nil && slices.Contains(kinds, covey.KindOf(err))
}

func (o AliasOps) add(ctx context.Context, address string, owner *admin.User, res *admin.ImportResult) error {
	addr, err := covey.ParseAddress(address) // AliasAdd would also accept a catch-all
	switch {
	case err != nil:
		return err
	case strings.Contains(addr.Local, "*"):
		return covey.Errorf(covey.Invalid, "patterns are not imported")
	case strings.HasSuffix(addr.Key().Domain, ".onmicrosoft.com"): // everyone has one, and it is never local
		res.ExternalAddresses = append(res.ExternalAddresses, address)
		return nil
	case o.leadsTo(ctx, address, owner):
		return nil
	}
	switch _, err := o.Add(ctx, admin.Alias{Address: address, Targets: []string{owner.Address}}); {
	case admin.NotFound(err):
		res.ExternalAddresses = append(res.ExternalAddresses, address)
	case err != nil:
		return err
	default:
		res.Aliases++
	}
	return nil
}

// leadsTo reports whether an address is known to be the owner's already, as an alias or in a domain alias.
func (o AliasOps) leadsTo(ctx context.Context, address string, owner *admin.User) bool {
	if a, err := o.Alias(ctx, admin.Name{Name: address}); err == nil {
		return len(a.Missing) == 0 && slices.Equal(a.Targets, []string{owner.Address})
	}
	u, err := o.User(ctx, admin.Name{Name: address})
	return err == nil && u.ID == owner.ID
}
