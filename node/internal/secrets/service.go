// Package secrets lists and rotates the cluster secret, and re-encrypts what is stored under it. It
// checks no permissions, which is the job of package control.
package secrets

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/acme"
	"github.com/covey-mail/covey/node/backups"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/keys"
	"github.com/covey-mail/covey/sqluser"
	"github.com/covey-mail/covey/sso"
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Self     covey.NodeID
	Links    *cluster.Links
	Keys     *keys.Keeper
	Accounts *sqluser.Service
	SSO      *sso.Service
	Backups  *backups.Service
	ACME     *acme.Service
}

// A Service manages the cluster secret. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }
