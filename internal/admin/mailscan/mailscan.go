// Package mailscan runs a search, a removal or an undo across accounts to its end, for the CLI and the
// console. Each admin operation handles one page or batch.
//
// A failure after some work has been done is a problem in the result, not an error, so that the caller
// still learns what was done. A result with problems is incomplete. The package checks no permissions.
package mailscan

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
)

// Search returns all pages of a search as one, with at most maxMatches matches.
func Search(call func(admin.MailSearchRequest) (admin.MailMatches, error), q admin.MailQuery, maxMatches int) (admin.MailMatches, error) {
	all := admin.MailMatches{Matches: []admin.MailMatch{}}
	req := admin.MailSearchRequest{MailQuery: q}
	for {
		page, err := call(req)
		nothingSearched := all.Accounts == 0 && len(all.Matches) == 0 && len(all.Problems) == 0
		if err != nil && nothingSearched {
			return all, err
		}
		if err != nil {
			all.Problems = merge(all.Problems, "the search stopped early: "+err.Error())
			return all, nil
		}
		all.Matches = append(all.Matches, page.Matches...)
		all.Accounts += page.Accounts
		all.Skipped += page.Skipped
		all.Archives += page.Archives
		all.Problems = merge(all.Problems, page.Problems...)
		if len(all.Matches) > maxMatches {
			all.Matches = all.Matches[:maxMatches]
			all.Problems = append(all.Problems, fmt.Sprintf("only the first %d matches are listed; narrow the search, or repeat it after removing them", maxMatches))
			return all, nil
		}
		if page.Next == "" {
			return all, nil
		}
		req.After = page.Next
	}
}

// Remove removes the matches in batches, under req.ID or a new ID. It sets req.Refs. It returns an error
// only if the first batch was rejected, so that nothing has been removed.
func Remove(call func(admin.MailRemoveRequest) (admin.MailRemoval, error), req admin.MailRemoveRequest, matches []admin.MailMatch) (admin.MailRemoval, error) {
	if req.ID == "" && !req.Permanent {
		req.ID = NewID() // an ID from the node would be lost with its response
	}
	var all admin.MailRemoval
	for batch := range slices.Chunk(matches, pagesize.Of(admin.MaxMailRefs)) {
		first := req.Refs == nil
		req.Refs = make([]string, len(batch))
		for i, m := range batch {
			req.Refs[i] = m.Ref
		}
		result, err := call(req)
		if err != nil && first && !mayHaveRun(err) {
			return all, err
		}
		all.ID = req.ID
		if err != nil {
			all.Problems = merge(all.Problems, "the removal stopped early: "+err.Error())
			break
		}
		all.Removed += result.Removed
		all.Notes = merge(all.Notes, result.Notes...)
		all.Problems = merge(all.Problems, result.Problems...)
		if all.Until.IsZero() { // the first batch expires first
			all.Until = result.Until
		}
	}
	return all, nil
}

// NewID returns the ID for a new removal: 12 hexadecimal digits.
func NewID() string {
	var b [6]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

// mayHaveRun reports whether an operation may have taken effect despite err. A lost connection and an
// interruption have the kind Internal.
func mayHaveRun(err error) bool {
	return errors.Is(err, covey.Unknown) || covey.KindOf(err) == covey.Internal
}

// Undo restores the messages of a removal in all accounts.
func Undo(call func(admin.MailUndoRequest) (admin.MailRestored, error), id string) (admin.MailRestored, error) {
	var all admin.MailRestored
	req := admin.MailUndoRequest{ID: id}
	for {
		page, err := call(req)
		if err != nil && req.After == "" {
			return all, err
		}
		if err != nil {
			all.Problems = merge(all.Problems, "the undo stopped early: "+err.Error())
			return all, nil
		}
		all.Restored += page.Restored
		all.Problems = merge(all.Problems, page.Problems...)
		if page.Next == "" {
			return all, nil
		}
		req.After = page.Next
	}
}

// maxTexts limits the problems and the notes of a result. Each of 800,000 accounts could add one.
const maxTexts = 100

// merge appends the texts that list does not have yet.
func merge(list []string, texts ...string) []string {
	for _, text := range texts {
		switch {
		case slices.Contains(list, text):
		case len(list) < maxTexts:
			list = append(list, text)
		case len(list) == maxTexts:
			list = append(list, "there are more, which are not listed")
		}
	}
	return list
}
