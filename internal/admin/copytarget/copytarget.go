// Package copytarget checks, after a restore, undelete or import, that the receiving account still exists.
// The copy itself cannot notice a removal, because shards accept writes until the account is purged.
package copytarget

import (
	"cmp"
	"context"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// ErrRemoved is wrapped by the error for an account that no longer exists.
var ErrRemoved = covey.Errorf(covey.Conflict, "removed while data was being copied into it")

// A Finder runs ops.FindAccount.
type Finder func(ctx context.Context, name string) (admin.Found, error)

// Via returns the Finder of a running node.
func Via(client *admin.Client) Finder {
	return func(ctx context.Context, name string) (admin.Found, error) {
		return ops.FindAccount.Call(ctx, client, admin.Name{Name: name})
	}
}

// Check returns copyErr, the result of a copy, if the account still exists under any address. A removal
// takes precedence, because it is the likely cause of that error.
func (find Finder) Check(ctx context.Context, id covey.AccountID, address string, copyErr error) error {
	found, err := find(ctx, fmt.Sprintf("id:%d", id))
	switch {
	case admin.NotFound(err):
		return fmt.Errorf("account %s was %w, and has been purged", address, ErrRemoved)
	case err != nil:
		return cmp.Or(copyErr, fmt.Errorf("check that account %s still exists: %w", address, err))
	case found.Current == nil:
		return fmt.Errorf("account %s was %w: recover it with `covey undelete id:%d`, and try again", address, ErrRemoved, id)
	}
	return copyErr
}
