// Package spamadmin trains and resets the spam filter, and edits the operator's sender lists and
// exceptions. It classifies no mail. It checks no permissions, which is the job of package control.
package spamadmin

import (
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound/spam"
	"github.com/covey-mail/covey/junk"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/internal/undelete"
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Directory *directory.Service
	Mailboxes *mailbox.Service
	Junk      *junk.Service
	Spam      *spam.Service

	Undelete *undelete.Service
}

// A Service manages spam settings. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }
