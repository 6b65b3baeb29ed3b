// Package submission sends mail on behalf of users. It implements drafts, autosave, replies,
// sending, scheduling and undo, independently of any protocol, and the policy for who may send as
// whom and to how many recipients.
//
// SMTP submission uses only the policy: CheckSender and Recipients. A front end that edits messages
// creates one Service, and a Session for each request on the leader node of the user's shard:
//
//	edit      OpenDraft, OpenDraftByID, LoadDraft, Reply, OpenImage, NextVersion
//	save      Save, Attach, Autosave, Autosaves, FlushAutosave, Discard
//	send      Send, Check
//	undo      Pending, Status, Cancel, CancelAndDelete, SendNow
//
// Every operation is safe to retry, on any node. A draft has a random ID that becomes its
// Message-ID, so a later save replaces an earlier one and a second Send finds the copy in Sent. The
// same draft also always produces the same bytes, which lets shards recognize a resend.
//
// All state is in the user's account: drafts are ordinary messages in Drafts with an extra
// Covey-Draft header field, and autosaves and markers are account records.
//
// Errors have a covey.Kind. If they carry a covey.Bound, its text can be shown to the user.
package submission

import (
	"context"
	"log/slog"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/keylimit"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
)

// Config holds the dependencies and limits of a Service. All fields are required.
type Config struct {
	Directory *directory.Service
	Mailboxes *mailbox.Service
	Delivery  *delivery.Service

	Hostname        string // for the Received field
	Listener        string // name of the front end in the mail log
	MaxMessageBytes int64
	MaxRecipients   int // per message

	Zone   *time.Location // for the Date field
	Now    func() time.Time
	Logger *slog.Logger
}

// A Service holds the state that a node's sessions share. It is safe for concurrent use.
type Service struct {
	cfg     Config
	baseCtx context.Context
	locks   *keylimit.Limiter[draftKey]
}

type draftKey struct {
	account covey.AccountID
	id      string
}

// lockTimeout is how long a request waits for another request on the same draft.
const lockTimeout = 15 * time.Second

// New returns a Service. Once a message is stored, its delivery uses ctx, and so continues even if
// the request is canceled.
func New(ctx context.Context, cfg Config) *Service {
	return &Service{cfg: cfg, baseCtx: ctx, locks: keylimit.New[draftKey](1, lockTimeout)}
}

// A Client describes the user behind a request. All fields but Signatures are required.
type Client struct {
	Account directory.Account
	Remote  string // network address, for the mail log

	// Undo returns the user's "undo send" period; 0 sends immediately.
	Undo func() time.Duration

	// Identity formats one of the user's addresses with their display name.
	Identity func(covey.Address) string

	// Signatures returns the HTML of the account's signatures (see CleanSignature), in any order.
	Signatures func(ctx context.Context) ([]string, error)

	// Reserve reserves memory before a stored message is processed. The encoded parameter is the
	// stored size of the summary. An error aborts the operation.
	Reserve func(ctx context.Context, summary *message.Summary, encoded int) error
}

// A Session performs the operations of one request. It holds no resources and need not be closed.
type Session struct {
	cfg  *Config
	svc  *Service
	user Client
	mail *mailbox.Account
}

// Session returns a Session for a client.
func (s *Service) Session(c Client) *Session {
	return &Session{cfg: &s.cfg, svc: s, user: c, mail: s.cfg.Mailboxes.Account(c.Account.ID, c.Account.Shard, c.Account.Quota)}
}

// Lock waits until no other request holds the lock for id, which is normally a draft ID. Save,
// Send and Cancel use it so that after a double click the second request sees the result of the
// first. It is not reentrant.
func (s *Session) Lock(ctx context.Context, id string) (unlock func(), err error) {
	unlock, ok := s.svc.locks.Acquire(ctx, draftKey{s.user.Account.ID, id})
	if !ok {
		return nil, userError(covey.Limit, "this message is already being saved or sent. Please wait a moment")
	}
	return unlock, nil
}
