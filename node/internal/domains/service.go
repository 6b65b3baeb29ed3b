// Package domains adds and removes domains, and manages their DKIM keys. Package dnscheck derives
// their DNS records. It checks no permissions, which is the job of package control.
package domains

import (
	"context"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/dnscheck"
	"github.com/covey-mail/covey/node/keys"
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Directory *directory.Service
	Keys      *keys.Keeper

	DNS *dnscheck.Checker

	Measure func(context.Context, []*admin.Domain) error // sets their Usage

	SeesInternals func(context.Context) bool // whether a response may name nodes and internal errors
}

// A Service manages domains. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }
