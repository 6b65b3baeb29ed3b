package mailscan

import (
	"cmp"
	"slices"

	"github.com/covey-mail/covey/node/admin"
)

// A Group counts the matches that have the same sender and subject.
type Group struct {
	From     string `json:"from"`
	Subject  string `json:"subject"`
	Copies   int    `json:"copies"`
	Accounts int    `json:"accounts"`
	Read     int    `json:"read"` // copies that have been read

	Matches []admin.MailMatch `json:"-"` // by account and date
}

// Groups groups matches by sender and subject, largest group first. It does not group by Message-ID,
// because a sender can give a message the ID of another.
func Groups(matches []admin.MailMatch) []Group {
	sorted := slices.Clone(matches)
	slices.SortStableFunc(sorted, func(a, b admin.MailMatch) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Account, b.Account), a.Date.Compare(b.Date))
	})
	groups := []Group{}
	for i, m := range sorted {
		if i == 0 || m.From != sorted[i-1].From || m.Subject != sorted[i-1].Subject {
			groups = append(groups, Group{From: m.From, Subject: m.Subject})
		}
		g := &groups[len(groups)-1]
		if g.Copies == 0 || m.Account != sorted[i-1].Account {
			g.Accounts++
		}
		if m.Read {
			g.Read++
		}
		g.Copies++
		g.Matches = append(g.Matches, m)
	}
	slices.SortStableFunc(groups, func(a, b Group) int { return cmp.Compare(b.Copies, a.Copies) })
	return groups
}
