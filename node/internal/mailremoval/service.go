// Package mailremoval finds messages in many accounts, removes them, and undoes a removal. Package control
// decides who may call it, and describes the caller.
//
// The node that receives a request lists the accounts, and sends a task to the leader of each of their
// shards. No job is stored: a cursor holds the position, and every request is safe to repeat. What cannot
// be reached becomes a problem in the response, and the other accounts are still served.
//
// A search changes nothing. It does not use the text index, because that would build one for every account.
package mailremoval

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/mailscan"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/internal/service/mailquery"
	"github.com/covey-mail/covey/internal/timezone"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/internal/undelete"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/storage"
)

// A Config holds the dependencies of a Service. All fields but Memory are required.
type Config struct {
	Self      covey.NodeID
	Directory *directory.Service
	Table     *route.Table
	Shards    mailbox.Shards
	Mailboxes *mailbox.Service
	Peers     *peers.Client
	Undelete  *undelete.Service
	Searches  *search.Limiter
	Memory    *memory.Budget // unlimited if nil
	Logger    *slog.Logger

	IsArchive func(context.Context, covey.AccountID) (bool, error) // of a journal route
}

// A Caller is the admin who makes a request.
type Caller struct {
	Operator bool
	Domains  []string // of a domain admin

	// MayChange reports whether the caller may change the mail of a current or removed account in those
	// domains. It is nil for an operator.
	MayChange func(context.Context, directory.Account) bool
}

// A Service searches and removes mail across accounts. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service and registers its handler for requests from other nodes.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	taskMethod.Handle(cfg.Peers, s.serve)
	return s
}

// Search returns a page of the messages that match a query.
func (s *Service) Search(ctx context.Context, c Caller, r admin.MailSearchRequest) (admin.MailMatches, error) {
	zone, err := timezone.Load(s.cfg.Directory.TimeZone())
	if err != nil {
		return admin.MailMatches{}, err
	}
	query, err := mailquery.ParseStrict(r.Query, time.Now().In(zone))
	if err != nil {
		return admin.MailMatches{}, err
	}
	sc, err := s.searchScope(ctx, c, r.MailQuery)
	if err != nil {
		return admin.MailMatches{}, err
	}
	at, err := parseCursor(r.After)
	if err != nil {
		return admin.MailMatches{}, err
	}
	noteMonths(ctx, query)
	if r.After == "" {
		at.Missing = query.Excluded.Names
	}
	if len(at.Missing) > 0 {
		next, err := s.checkExclusions(ctx, sc, r.Query, at)
		if next != "" || err != nil {
			return emptyPage(next), err
		}
		at = cursor{}
	}
	p, err := s.page(ctx, sc, at, task{Step: searchStep, Query: r.Query})
	return p.MailMatches, err
}

// noteMonths says what an age such as 30m means, because m stands for minutes in other commands.
func noteMonths(ctx context.Context, query mailquery.Query) {
	for _, t := range query.MonthTerms {
		notice.Add(ctx, fmt.Sprintf("in %s, m means months, so the limit is %s; write min for minutes, or mo for months", t.Text, t.Cutoff.Format(time.DateOnly)))
	}
}

// Remove removes the copies that r.Refs identify, if they still match the query.
func (s *Service) Remove(ctx context.Context, c Caller, r admin.MailRemoveRequest) (admin.MailRemoval, error) {
	var res admin.MailRemoval
	if _, err := mailquery.ParseStrict(r.Query, time.Now()); err != nil {
		return res, err
	}
	sc, err := s.searchScope(ctx, c, r.MailQuery)
	if err != nil {
		return res, err
	}
	t := task{Step: removeStep, Query: r.Query}
	if t.Removal, err = s.removal(c, r); err != nil {
		return res, err
	}
	accounts, err := sc.accountsOf(ctx, r.Refs)
	if err != nil {
		return res, err
	}
	if !r.Permanent {
		res.ID = fmt.Sprintf("%0*x", idDigits, t.Removal.ID)
		res.Until = time.Now().Add(s.cfg.Directory.Settings().KeepDeleted).UTC().Truncate(time.Second)
	}
	if c.Operator { // the queues hold the mail of all domains
		t.Sums = sumsOf(accounts)
	}
	replies := s.dispatch(ctx, t, accounts)
	hasMeetings := false
	for _, a := range accounts {
		result := replies.of(a)
		res.Removed += result.Changed
		res.Problems = addProblem(res.Problems, c, a, result)
		hasMeetings = hasMeetings || result.HasMeetings
	}
	if hasMeetings {
		res.Notes = append(res.Notes, "some of the messages are invitations; events that were added to calendars are still there")
	}
	if c.Operator {
		res.Notes = append(res.Notes, replies.queueNotes()...)
	} else {
		res.Notes = append(res.Notes, "if any copies are still queued, they were not removed, and may be delivered later")
	}
	return res, nil
}

// Undo restores the messages of a removal in a page of the caller's accounts.
func (s *Service) Undo(ctx context.Context, c Caller, r admin.MailUndoRequest) (admin.MailRestored, error) {
	id, err := parseID(r.ID)
	if err != nil {
		return admin.MailRestored{}, err
	}
	sc, err := s.scope(ctx, c, admin.MailQuery{All: true})
	if err != nil {
		return admin.MailRestored{}, err
	}
	at, err := parseCursor(r.After)
	if err != nil {
		return admin.MailRestored{}, err
	}
	p, err := s.page(ctx, sc, at, task{Step: undoStep, Removal: storage.Removal{ID: id, ByOperator: c.Operator}})
	return admin.MailRestored{Restored: p.changed, Next: p.Next, Problems: p.Problems}, err
}

// begin checks that the cluster is ready. With a stale directory, new accounts would be missed unnoticed.
func (s *Service) begin(ctx context.Context) error {
	if err := s.cfg.Directory.CatchUp(ctx); err != nil {
		return err
	}
	return feature.MailRemoval.Require(s.cfg.Directory.Level())
}

// idDigits is the length of a removal's ID, in hexadecimal digits.
const idDigits = 12

// removal returns the removal that a request starts or continues. It is zero for a permanent one.
func (s *Service) removal(c Caller, r admin.MailRemoveRequest) (storage.Removal, error) {
	switch {
	case r.Permanent && r.ID != "":
		return storage.Removal{}, covey.Errorf(covey.Invalid, "a permanent removal has no ID")
	case r.Permanent:
		return storage.Removal{}, nil
	case s.cfg.Directory.Settings().KeepDeleted == 0:
		return storage.Removal{}, covey.Errorf(covey.Invalid, "deleted mail is not kept, so the removal could not be undone; use --permanent to remove the messages anyway")
	}
	id, err := parseID(cmp.Or(r.ID, mailscan.NewID()))
	return storage.Removal{ID: id, ByOperator: c.Operator}, err
}

func parseID(s string) (uint64, error) {
	id, err := strconv.ParseUint(s, 16, 64)
	if err != nil || id == 0 || len(s) != idDigits {
		return 0, covey.Errorf(covey.Invalid, "invalid removal ID %.64q: expected the %d characters that the removal printed", s, idDigits)
	}
	return id, nil
}

// maxProblems limits the problems in one response.
const maxProblems = 20

// addProblem adds the problem of a result, if it has a new one. Only operators see internal errors.
func addProblem(list []string, c Caller, a account, r result) []string {
	text := r.Problem
	if text == "" {
		return list
	}
	if !r.WholeShard {
		text = a.Address.String() + ": " + text
	}
	if c.Operator && r.Cause != "" {
		text += " (" + r.Cause + ")"
	}
	switch {
	case slices.Contains(list, text), len(list) > maxProblems:
		return list
	case len(list) == maxProblems:
		return append(list, "more accounts have problems, which are not listed")
	}
	return append(list, text)
}
