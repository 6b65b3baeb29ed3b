// Package holds manages the sending limits of accounts, and the holds on their outbound mail. Held
// mail outlives an account that is removed or handed over. The counting is left to package sendlimit.
// Package control checks permissions, except for who may end a hold, which can change during the request.
package holds

import (
	"context"
	"log/slog"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/queues"
	"github.com/covey-mail/covey/node/internal/undelete"
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Directory          *directory.Service
	OutboundRecipients int // this node's hourly limit per account

	Undelete *undelete.Service
	Queues   *queues.Service

	// SendUsage returns what counts toward an account's sending limits.
	SendUsage func(context.Context, directory.Account) (admin.SendUsage, error)

	// Origin returns the origin of a hold that the caller in the context places.
	Origin func(context.Context) directory.HoldOrigin

	Logger *slog.Logger
}

// A Service manages sending limits and holds. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }
