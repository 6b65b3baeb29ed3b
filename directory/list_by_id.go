package directory

import (
	"cmp"
	"slices"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
)

// AccountsByID lists the current and the retained accounts in ID order. Such a listing meets each account
// once, even if it is renamed, removed or revived between pages.
type AccountsByID struct{ Directory *Service }

// Page returns the accounts that follow an ID in a domain, or in all domains if it is empty. Removed is zero
// for a current account. A limit of 0 or above MaxPage means MaxPage.
func (x AccountsByID) Page(domain string, after covey.AccountID, limit int) ([]Retained, error) {
	s := x.Directory
	limit = Page{Limit: limit}.limit()
	domain = s.state.canonicalDomain(domain)
	list, err := x.current(domain, after, limit)
	if err != nil {
		return nil, err
	}
	const selected = "WHERE account > ?1+0 AND ?2||'' IN ('', domain) ORDER BY account LIMIT ?3+0"
	retained, err := s.state.listRetained(selected, int64(after), domain, int64(limit))
	if err != nil {
		return nil, err
	}
	list = append(list, retained...)
	slices.SortFunc(list, func(a, b Retained) int { return cmp.Compare(a.ID, b.ID) })
	list = slices.CompactFunc(list, func(a, b Retained) bool { return a.ID == b.ID }) // removed between the two reads
	return list[:min(limit, len(list))], nil
}

// current returns the current accounts of a page.
func (x AccountsByID) current(domain string, after covey.AccountID, limit int) ([]Retained, error) {
	s := x.Directory.state
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	sql := "SELECT " + accountColumns + ", domain.name FROM account CROSS JOIN domain ON domain.id = account.domain WHERE account.id > ?+0"
	args := []any{int64(after)}
	if domain != "" {
		sql += " AND account.domain = (SELECT id FROM domain WHERE name = ?||'')"
		args = append(args, domain)
	}
	var list []Retained
	err := s.db.query(sql+" ORDER BY account.id LIMIT ?+0", append(args, int64(limit)), func(q *sqlite.Stmt) error {
		list = append(list, Retained{Account: scanAccount(q, q.ColumnText(numAccountColumns)).Account})
		return nil
	})
	return list, err
}
