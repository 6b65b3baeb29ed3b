package sqluser

import (
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// yieldToLocal discards a record that would divert mail from an account or alias that was created in
// Covey: with al.test as an alias of a.test, op@al.test belongs to the local op@a.test. An account
// that already exists is kept, because it may be older than the domain alias, and has mail.
func yieldToLocal(ctx context.Context, dir *directory.Service, f record) (record, error) {
	if !f.exists && !f.reserved {
		return f, nil
	}
	local, ok, err := behindDomainAlias(ctx, dir, f.Address)
	if err != nil || !ok {
		return f, err
	}
	a, err := dir.Lookup(ctx, f.Address)
	if err != nil && !errors.Is(err, covey.NotFound) {
		return f, err
	}
	if err == nil && a.Origin != directory.Withdrawn {
		f.notes = append(f.notes, "this account receives the mail that the domain alias would deliver to "+local.String())
		return f, nil
	}
	return record{
		External: directory.External{Address: f.Address},
		notes:    []string{"this entry is ignored: the address belongs to " + local.String() + ", which was created with `covey` and takes precedence"},
	}, nil
}

// behindDomainAlias returns the account or alias created in Covey that addr reaches through domain
// aliases, with or without its +detail.
func behindDomainAlias(ctx context.Context, dir *directory.Service, addr covey.Address) (covey.Address, bool, error) {
	if addr.Local == "" {
		return covey.Address{}, false, nil
	}
	base, _ := addr.Base()
	seen := []string{addr.Domain}
	for {
		domain, err := directory.AliasIndex{Directory: dir}.AliasOf(seen[len(seen)-1])
		if err != nil || domain == "" || slices.Contains(seen, domain) {
			return covey.Address{}, false, err
		}
		seen = append(seen, domain)
		for _, local := range []string{addr.Local, base.Local} {
			to := covey.Address{Local: local, Domain: domain}
			if ok, err := createdInCovey(ctx, dir, to); ok || err != nil {
				return to, ok, err
			}
		}
	}
}

// createdInCovey reports whether addr is an account or alias that Covey manages.
func createdInCovey(ctx context.Context, dir *directory.Service, addr covey.Address) (bool, error) {
	if a, err := dir.Lookup(ctx, addr); err == nil {
		return a.Origin == directory.FromCovey, nil
	}
	a, err := dir.Alias(addr)
	if errors.Is(err, covey.NotFound) {
		return false, nil
	}
	return err == nil && a.Origin == directory.FromCovey, err
}
