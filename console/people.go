package console

import (
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (v *request) showAccounts() error {
	found, err := call(v, ops.UserSearch, admin.SearchRequest{Text: v.field("q"), After: v.cursor(), Limit: pageSize, Logins: true})
	if err != nil {
		return err
	}
	page := struct {
		admin.SearchResult
		Pager pager
	}{found, v.pager("/accounts", found.Next)}
	return v.show("accounts", "Accounts", page)
}

// maxDomainOptions is the length of the longest menu of domains. With more, the administrator types the domain.
const maxDomainOptions = 500

// A domainOption is an entry in a menu of domains.
type domainOption struct {
	Name     string
	Selected bool
}

// AccountDomains returns the domains in which the administrator can create accounts. It selects the one
// that the form or URL names, or else the one with the most accounts.
func (p view) AccountDomains() (options []domainOption, _ error) {
	domains, err := call(p.request, ops.DomainList, admin.Empty{})
	if err != nil || len(domains) > maxDomainOptions {
		return nil, err
	}
	var selected admin.Domain
	wanted := p.request.field("domain")
	for _, d := range domains {
		if d.AliasOf == "" && (selected.Name == "" || d.Name == wanted || selected.Name != wanted && d.Accounts > selected.Accounts) {
			selected = d
		}
	}
	for _, d := range domains {
		if d.AliasOf == "" {
			options = append(options, domainOption{d.Name, d.Name == selected.Name})
		}
	}
	return options, nil
}

// newAddress returns the address in the template "new-address". A full address overrides the menu.
func (v *request) newAddress() string {
	address, domain := v.field("address"), v.field("domain")
	if domain == "" || strings.Contains(address, "@") {
		return address
	}
	return address + "@" + domain
}
