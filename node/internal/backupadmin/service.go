// Package backupadmin has the admin operations that connect backups with the directory: it dumps the
// directory, and restores single accounts. Package backups runs the backups. It checks no permissions,
// which is the job of package control.
package backupadmin

import (
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/backups"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/undelete"
	"github.com/covey-mail/covey/transfer"
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Links     *cluster.Links
	Directory *directory.Service
	Backups   *backups.Service
	Hostname  string

	Transfer transfer.CallFunc
	Undelete *undelete.Service
}

// A Service dumps and restores accounts. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }
