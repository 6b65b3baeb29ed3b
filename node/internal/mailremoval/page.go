package mailremoval

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
)

const (
	maxPageAccounts = 1000
	maxCursor       = 8192 // bytes; enough for the folder names of the longest query, escaped
)

// A cursor names the last account that a page has served.
type cursor struct {
	ID covey.AccountID `json:"i"`

	// Rest is where to continue if the account is not finished. It is valid only in Shard.
	Rest  *position     `json:"p,omitempty"`
	Shard covey.ShardID `json:"s,omitempty"`

	// Missing has the excluded folders that no account has had so far. The search begins when it is empty.
	Missing    []string `json:"m,omitempty"`
	Incomplete bool     `json:"u,omitempty"` // some accounts could not be checked for them
}

func (c cursor) String() string {
	b, _ := json.Marshal(c) // it has only numbers and strings
	return base64.RawURLEncoding.EncodeToString(b)
}

func parseCursor(s string) (c cursor, err error) {
	if s == "" {
		return c, nil
	}
	invalid := covey.Errorf(covey.Invalid, "invalid cursor: use the value of next from the previous page")
	if len(s) > maxCursor {
		return c, invalid
	}
	b, err := base64.RawURLEncoding.DecodeString(s)
	if err != nil || json.Unmarshal(b, &c) != nil || c.ID == 0 {
		return c, invalid
	}
	return c, nil
}

// A page is the combined result of a task in consecutive accounts.
type page struct {
	admin.MailMatches
	changed int
}

// page runs a task in the accounts that follow a cursor. All shards work concurrently until they reach a
// limit. The page ends with the first account that is not finished, and later matches are dropped.
func (s *Service) page(ctx context.Context, sc *scope, at cursor, t task) (page, error) {
	p := page{MailMatches: emptyPage("")}
	accounts, more, err := sc.next(ctx, at)
	if err != nil {
		return p, err
	}
	replies := s.dispatch(ctx, t, accounts)
	if t.Step == searchStep {
		replies.noteEarlierLeaders(ctx)
	}
	for _, a := range accounts {
		p.changed += replies.of(a).Changed // these are not dropped, because repeating them would count 0
	}
	at.Rest = nil
	for _, a := range accounts {
		r := replies.of(a)
		if r.notStarted {
			more = true
			break
		}
		at = cursor{ID: a.ID, Rest: r.Rest, Shard: a.Shard}
		if a.hidden {
			continue
		}
		if a.skipped {
			p.Skipped++
			if a.archive {
				p.Archives++
			}
			continue
		}
		for _, m := range r.Matches {
			m.Account = a.Address.String()
			p.Matches = append(p.Matches, m)
		}
		p.Problems = addProblem(p.Problems, sc.Caller, a, r)
		if r.Rest != nil {
			more = true
			break
		}
		if !r.Failed {
			p.Accounts++
		}
	}
	if more {
		p.Next = at.String()
	}
	return p, nil
}

// next returns the accounts of a page, and whether more may follow. An unfinished account gets a page of
// its own, because the work on others would probably be dropped again.
func (sc *scope) next(ctx context.Context, at cursor) (accounts []account, more bool, err error) {
	if sc.only == 0 && at.Rest == nil {
		limit := pagesize.Of(maxPageAccounts)
		accounts, err = sc.list(ctx, at.ID, limit)
		return accounts, len(accounts) == limit, err
	}
	a, err := sc.byID(ctx, cmp.Or(sc.only, at.ID))
	if sc.only == 0 && (errors.Is(err, covey.NotFound) || errors.Is(err, errOutside)) { // it has left the scope meanwhile
		return nil, true, nil
	}
	if at.Rest != nil && at.Shard == a.Shard { // a move renumbers the folders, so the search starts again
		a.from = *at.Rest
	}
	return []account{a}, sc.only == 0, err
}
