package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/admin/mailscan"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type mailCmd struct {
	Search mailSearchCmd `cmd:"" help:"Find messages across accounts, and show who has read them. Exit with status 1 if the result is incomplete."`
	Remove mailRemoveCmd `cmd:"" help:"Show the messages that match a query, and remove them from all the selected accounts. Exit with status 1 if the result is incomplete."`
	Undo   mailUndoCmd   `cmd:"" help:"Restore the messages that covey mail remove has removed."`
}

// maxMailMatches limits the matches that one command lists or removes.
const maxMailMatches = 100_000

// mailSelection holds the arguments that select messages across accounts.
type mailSelection struct {
	dataFlags
	Query   []string   `arg:"" help:"Search terms, as in webmail. If a term starts with a hyphen, put the whole query last, after the argument --."`
	Account string     `xor:"scope" help:"Search this account." placeholder:"ADDRESS"`
	Domain  domainName `xor:"scope" help:"Search the accounts of this domain." placeholder:"NAME"`
	All     bool       `xor:"scope" help:"Search all accounts."`
}

func (s *mailSelection) query() (admin.MailQuery, error) {
	q := admin.MailQuery{Query: strings.Join(s.Query, " "), Account: s.Account, Domain: string(s.Domain), All: s.All}
	if q.Account == "" && q.Domain == "" && !q.All {
		return q, usageError("select the accounts with --account ADDRESS, --domain NAME or --all")
	}
	for _, term := range s.Query {
		switch {
		case strings.TrimSpace(term) == "": // as from an unset shell variable, which would widen the search
			return q, usageError("the query has an empty argument")
		case strings.HasPrefix(term, "--"):
			return q, usageError(fmt.Sprintf("%s would be part of the query; put flags before --", term))
		}
	}
	return q, nil
}

// mailFound is the result of a search.
type mailFound struct {
	Groups []mailscan.Group `json:"groups"`
	admin.MailMatches
	Incomplete bool `json:"incomplete"`
}

func (s *mailSelection) search(ctx context.Context, q admin.MailQuery) (mailFound, error) {
	found, err := mailscan.Search(caller(ctx, s.dataFlags, ops.MailSearch), q, maxMailMatches)
	if err == nil {
		err = ctx.Err()
	}
	return mailFound{Groups: mailscan.Groups(found.Matches), MailMatches: found, Incomplete: len(found.Problems) > 0}, err
}

// caller returns a function that runs op on the node that f selects.
func caller[Req, Resp any](ctx context.Context, f dataFlags, op ops.Op[Req, Resp]) func(Req) (Resp, error) {
	return func(req Req) (Resp, error) { return call(ctx, f, op, req) }
}

// print lists the copies first, so that the groups and totals stay on the screen.
func (f mailFound) print(io stdio) error {
	var copies, groups [][]string
	for i, g := range f.Groups {
		number := fmt.Sprint(i + 1)
		groups = append(groups, []string{number, fmt.Sprint(g.Copies), fmt.Sprint(g.Accounts), fmt.Sprint(g.Read), orDash(g.From), orDash(g.Subject)})
		for _, m := range g.Matches {
			copies = append(copies, []string{number, m.Account, orDash(m.Folder), deletedTime(m.Date), copyState(m)})
		}
	}
	if len(groups) > 0 {
		if err := io.table("group account folder received state", copies); err != nil {
			return err
		}
		fmt.Fprintln(io.out)
		if err := io.table("group copies accounts read from subject", groups); err != nil {
			return err
		}
		fmt.Fprintln(io.out)
	}
	fmt.Fprintf(io.out, "searched %s and found %s\n", plural(f.Accounts, "account"), plural(len(f.Matches), "message"))
	if denied := f.Skipped - f.Archives; denied > 0 {
		fmt.Fprintf(io.out, "skipped %s that you may not search\n", plural(denied, "account"))
	}
	if f.Archives > 0 {
		fmt.Fprintf(io.out, "skipped %s; name one with --account to search it\n", plural(f.Archives, "journal archive"))
	}
	_, err := fmt.Fprintln(io.out, "the contents of text, PDF and Office attachments are not searched")
	return err
}

func copyState(m admin.MailMatch) string {
	state := "unread"
	if m.Read {
		state = "read"
	}
	if m.Deleted {
		state += ", deleted"
	}
	return state
}

// incomplete returns an error that lists the problems of a search, a removal or an undo, or nil.
func incomplete(what string, problems []string) error {
	if len(problems) == 0 {
		return nil
	}
	return fmt.Errorf("the %s is incomplete; repeat the command to finish it:\n  %s", what, strings.Join(problems, "\n  "))
}

type mailSearchCmd struct{ mailSelection }

func (*mailSearchCmd) Help() string {
	return `One of --account, --domain and --all is required. The search covers all folders, deleted mail that
users can still recover, and disabled accounts. It lists up to 100,000 messages, grouped by sender and
subject. The contents of text, PDF and Office attachments are not searched. The archive of a journal is searched
only with --account. Every query is audited.

The syntax is that of webmail, with message-id: for a whole Message-ID. Unlike in webmail, an empty value
or an unknown operator is an error, and a full address matches exactly. A word matches from its start, and
*word also matches inside one. from:@example.net matches that domain only. If the query has an asterisk or a
phrase in double quotes, put all of it in single quotes.

  covey mail search --all 'from:it@example.net subject:"reset your password" newer_than:2d'
  covey mail search --domain example.org 'message-id:<1234@example.net>'`
}

func (c *mailSearchCmd) Run(ctx context.Context, io stdio) error {
	q, err := c.query()
	if err != nil {
		return err
	}
	found, err := c.search(ctx, q)
	if err != nil {
		return err
	}
	if c.JSON {
		err = io.json(found)
	} else {
		err = found.print(io)
	}
	return errors.Join(err, incomplete("search", found.Problems))
}

type mailRemoveCmd struct {
	mailSelection
	Permanent bool `help:"Delete the messages permanently, so that the removal cannot be undone. Required if deleted mail is not kept."`
	Yes       bool `help:"Do not ask for confirmation."`
}

func (*mailRemoveCmd) Help() string {
	return `The query and the accounts are as for covey mail search. The command removes only the messages that it
has shown, and prints an ID for covey mail undo, which works for as long as deleted mail is kept. Users and
covey undelete cannot recover the messages. Copies that were forwarded, or downloaded with POP3, cannot be
removed.

If the result is incomplete, for example because a shard is unreachable, repeat the command. Each run has
its own ID.`
}

// mailRemoved is the result of a removal. Its problems include those of the search.
type mailRemoved struct {
	Found mailFound `json:"found"`
	admin.MailRemoval
	Incomplete bool `json:"incomplete"`
}

func (c *mailRemoveCmd) Run(ctx context.Context, io stdio) error {
	q, err := c.query()
	if err != nil {
		return err
	}
	if !c.Permanent {
		// The node checks this too, but only after the operator has waited and confirmed.
		if s, err := call(ctx, c.dataFlags, ops.ClusterSet, admin.Settings{}); err == nil && !keepsDeleted(s) {
			return errors.New("deleted mail is not kept, so the removal could not be undone; add --permanent, or first run `covey cluster set --keep-deleted 7d`")
		}
	}
	found, err := c.search(ctx, q)
	if err != nil {
		return err
	}
	if err := c.confirm(ctx, io, found); err != nil {
		return err
	}
	req := admin.MailRemoveRequest{MailQuery: q, Permanent: c.Permanent}
	removal, err := mailscan.Remove(caller(ctx, c.dataFlags, ops.MailRemove), req, found.Matches)
	if err != nil {
		return err
	}
	removal.Problems = slices.Concat(found.Problems, removal.Problems)
	if c.JSON {
		err = io.json(mailRemoved{Found: found, MailRemoval: removal, Incomplete: len(removal.Problems) > 0})
	} else if len(found.Matches) > 0 {
		c.print(io, removal, len(found.Matches))
	}
	return errors.Join(err, incomplete("removal", removal.Problems))
}

// confirm shows the matches and asks whether to remove them. It asks even without a terminal, because
// a mistyped query can match the mail of every account.
func (c *mailRemoveCmd) confirm(ctx context.Context, io stdio, found mailFound) error {
	asks := !c.Yes && len(found.Matches) > 0
	if c.JSON && !asks {
		return nil
	}
	if c.JSON {
		io.out = io.err // standard output holds only the result
	}
	if err := found.print(io); err != nil || !asks {
		return err
	}
	question := "This will remove " + plural(len(found.Matches), "message")
	if c.Permanent {
		question += " permanently"
	}
	if found.Incomplete {
		question = "The search is incomplete, so there may be more. " + question
	}
	return io.confirm(ctx, question+".")
}

func (c *mailRemoveCmd) print(io stdio, r admin.MailRemoval, shown int) {
	count := plural(shown, "message")
	if r.Removed != shown {
		count = fmt.Sprintf("%d of %s", r.Removed, count)
	}
	if r.Removed != shown && len(r.Problems) > 0 { // a node that has failed cannot say how far it got
		count = "at least " + count
	}
	if c.Permanent {
		count += " permanently"
	}
	fmt.Fprintln(io.out, "removed", count)
	if r.ID != "" {
		until := ""
		if !r.Until.IsZero() {
			until = " before " + deletedTime(r.Until)
		}
		fmt.Fprintln(io.out, c.advice(fmt.Sprintf("to undo this, run `covey mail undo %s`%s", r.ID, until)))
	}
	for _, note := range r.Notes {
		fmt.Fprintln(io.out, c.advice(oneLine(note)))
	}
	fmt.Fprintln(io.out, "copies that were forwarded, or downloaded with POP3, cannot be removed")
}

type mailUndoCmd struct {
	dataFlags
	IDs []string `arg:"" name:"id" help:"ID that covey mail remove printed."`
}

func (c *mailUndoCmd) Run(ctx context.Context, io stdio) error {
	var result struct {
		admin.MailRestored
		Incomplete bool `json:"incomplete"`
	}
	var errs []error
	var empty []string
	for _, id := range c.IDs {
		r, err := mailscan.Undo(caller(ctx, c.dataFlags, ops.MailUndo), id)
		if err != nil || len(r.Problems) > 0 {
			result.Incomplete = true
		} else if r.Restored == 0 {
			empty = append(empty, id)
		}
		errs = append(errs, err)
		result.Restored += r.Restored
		result.Problems = append(result.Problems, r.Problems...)
	}
	if len(empty) > 0 {
		nothing := fmt.Errorf("nothing to restore for %s: the ID is unknown, the removal has already been undone, or its messages have expired or were purged", strings.Join(empty, ", "))
		if result.Restored == 0 {
			errs = append(errs, nothing)
		} else { // as when an incomplete undo of several IDs is repeated
			io.warn("%v", nothing)
		}
	}
	failure := errors.Join(errors.Join(errs...), incomplete("undo", result.Problems))
	if c.JSON {
		return errors.Join(io.json(result), failure)
	}
	if result.Restored > 0 {
		fmt.Fprintln(io.out, "restored", plural(result.Restored, "message"))
	}
	return failure
}
