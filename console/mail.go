package console

import (
	"cmp"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/mailscan"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
)

// One request runs one round of a search or an undo, and its page offers the next round. A round ends
// with the page of the operation that reaches one of these limits.
const (
	roundMatches = 1000             // the form that removes them has a field for each
	roundTimeout = 20 * time.Second // reverse proxies commonly wait for a minute
)

// mailPages searches and removes mail across accounts.
type mailPages struct{}

// A mailPage has the search form, and at most one of Found, Removal and Restored.
type mailPage struct {
	Query, Scope, Name string
	ID                 string // the removal that is continued or undone
	NewID              string // for the removal of Found, if there is no ID yet
	After, Next        string // the cursors at which this round started and ended
	Incomplete         bool   // this round or an earlier one had problems
	KeepsDeleted       bool

	Found    *admin.MailMatches
	Groups   []mailscan.Group
	Notices  []string // about the query
	Removal  *admin.MailRemoval
	Restored *admin.MailRestored
}

func (mailPages) load(v *request) *mailPage {
	return &mailPage{
		Query: v.field("query"), Scope: v.field("scope"), Name: v.field("name"), ID: v.field("id"),
		After: v.field("after"), Incomplete: v.checked("incomplete"), KeepsDeleted: v.s.cfg.Control.KeepDeleted() > 0,
	}
}

// Denied returns the number of accounts that the admin may not search.
func (p *mailPage) Denied() int { return p.Found.Skipped - p.Found.Archives }

func (p *mailPage) mailQuery() (admin.MailQuery, error) {
	q := admin.MailQuery{Query: p.Query}
	switch {
	case p.Scope == "all" && p.Name == "":
		q.All = true
	case p.Scope == "domain" && p.Name != "":
		q.Domain = p.Name
	case p.Scope == "account" && p.Name != "":
		q.Account = p.Name
	default:
		return q, invalid("Choose one domain or one account and enter its name, or choose all accounts and leave the name empty.")
	}
	return q, nil
}

// callForScan is like call. Package mailscan lists an error among its problems, so internal text is hidden here.
func callForScan[Req, Resp any](v *request, op ops.Op[Req, Resp], req Req) (Resp, error) {
	resp, err := call(v, op, req)
	if err != nil {
		err = covey.Errorf(covey.KindOf(err), "%s", v.explain(err).Text)
	}
	return resp, err
}

func (m mailPages) form(v *request) error { return v.show("mail", "Remove mail", m.load(v)) }

// search shows one round of matches, with the form that removes exactly those.
func (m mailPages) search(v *request) error {
	page := m.load(v)
	query, err := page.mailQuery()
	if err != nil {
		return err
	}
	deadline := v.s.cfg.Now().Add(roundTimeout)
	matches := 0
	v.ctx = notice.With(v.ctx, func(text string) { page.Notices = append(page.Notices, text) })
	found, err := mailscan.Search(func(req admin.MailSearchRequest) (admin.MailMatches, error) {
		req.After = cmp.Or(req.After, page.After)
		resp, err := callForScan(v, ops.MailSearch, req)
		matches += len(resp.Matches)
		if matches >= pagesize.Of(roundMatches) || v.s.cfg.Now().After(deadline) {
			page.Next = resp.Next
			resp.Next = ""
		}
		return resp, err
	}, query, roundMatches+admin.MaxMailRefs)
	if err != nil {
		return err
	}
	page.Found = &found
	// The form has the ID, so that a double click or a reload continues one removal instead of splitting it.
	page.NewID = mailscan.NewID()
	page.Groups = mailscan.Groups(found.Matches)
	page.Incomplete = page.Incomplete || len(found.Problems) > 0
	return v.show("mail", "Remove mail", page)
}

func (m mailPages) remove(v *request) error {
	page := m.load(v)
	query, err := page.mailQuery()
	if err != nil {
		return err
	}
	var shown []admin.MailMatch
	for _, ref := range v.r.PostForm["ref"] {
		shown = append(shown, admin.MailMatch{Ref: ref})
	}
	if len(shown) == 0 {
		return errNoAction
	}
	req := admin.MailRemoveRequest{MailQuery: query, Permanent: v.checked("permanent")}
	if !req.Permanent {
		req.ID = cmp.Or(page.ID, v.field("new_id"))
	}
	removal, err := mailscan.Remove(func(req admin.MailRemoveRequest) (admin.MailRemoval, error) {
		return callForScan(v, ops.MailRemove, req)
	}, req, shown)
	if err != nil {
		return err
	}
	page.Removal = &removal
	page.ID = removal.ID
	page.Next = page.After // where the search that showed them ended
	page.Incomplete = page.Incomplete || len(removal.Problems) > 0
	return v.show("mail", "Remove mail", page)
}

func (m mailPages) undo(v *request) error {
	page := m.load(v)
	deadline := v.s.cfg.Now().Add(roundTimeout)
	restored, err := mailscan.Undo(func(req admin.MailUndoRequest) (admin.MailRestored, error) {
		req.After = cmp.Or(req.After, page.After)
		resp, err := callForScan(v, ops.MailUndo, req)
		if v.s.cfg.Now().After(deadline) {
			page.Next = resp.Next
			resp.Next = ""
		}
		return resp, err
	}, v.field("undo"))
	if err != nil {
		return err
	}
	page.Restored = &restored
	page.ID = v.field("undo")
	page.Incomplete = page.Incomplete || len(restored.Problems) > 0
	return v.show("mail", "Remove mail", page)
}
