package naming

import (
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

// PageSize is the default and the limit for the number of accounts or aliases in a page.
const PageSize = 1000

// DirectoryPage converts a page request for addresses. A prefix that contains an @ also selects the
// domain, and a prefix that is a local domain selects that domain.
func DirectoryPage(dir *directory.Service, p admin.Page) (directory.Page, error) {
	local, domain := SplitListed(p.Prefix)
	if domain == "" && dir.Local(local) {
		domain = local
		local = ""
	}
	page := directory.Page{Domain: domain, Prefix: local, Limit: PageSize}
	if p.Limit > 0 {
		page.Limit = min(p.Limit, PageSize)
	}
	if p.After != "" {
		page.After.Local, page.After.Domain = SplitListed(p.After)
		if page.After.Domain == "" {
			return page, covey.Errorf(covey.Invalid, "invalid page cursor %q: expected an address", p.After)
		}
	}
	return page, nil
}

// SplitListed splits an address as a list shows it, or the start of one. It unquotes the local part,
// because the directory sorts by the unquoted form. Unlike covey.ParseAddress, it accepts a catch-all,
// and a local part that conversion to lower case has made too long.
func SplitListed(s string) (local, domain string) {
	rest, quoted := strings.CutPrefix(s, `"`)
	if !quoted {
		local, domain, _ = CutAddress(s)
		return local, domain
	}
	var b strings.Builder
	for i := 0; i < len(rest); i++ {
		switch rest[i] {
		case '"':
			return b.String(), strings.TrimPrefix(rest[i+1:], "@")
		case '\\':
			i++
			if i == len(rest) {
				return b.String(), ""
			}
		}
		b.WriteByte(rest[i])
	}
	return b.String(), ""
}
