// Package aliases manages aliases, lists and the forwarding of accounts, and warns of likely mistakes
// in them. The directory resolves them during delivery. It checks no permissions, which is the job of
// package control.
package aliases

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/sqluser"
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Directory *directory.Service

	// LookupExternal looks an address up in the account database.
	LookupExternal func(context.Context, covey.Address) sqluser.Tried
	// HiddenFrom returns a test for the addresses that a response must not reveal.
	HiddenFrom func(context.Context) func(covey.Address) bool
	// OwnDomains returns the domains that the caller manages, or nil and false for all of them.
	OwnDomains func(context.Context) (domains []string, limited bool)
}

// A Service manages aliases and forwarding. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }
