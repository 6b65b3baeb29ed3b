// Package naming parses and formats the names that appear in admin requests and responses: addresses,
// catch-alls, nodes, roles and page cursors. It does not check that what they name exists.
package naming

import (
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/maillog"
)

// CutAddress splits s at the last @. ok is false if there is no @.
func CutAddress(s string) (local, domain string, ok bool) {
	i := strings.LastIndexByte(s, '@')
	if i < 0 {
		return s, "", false
	}
	return s[:i], s[i+1:], true
}

// ParseAlias parses an alias; @domain is the domain's catch-all.
func ParseAlias(s string) (covey.Address, error) {
	if domain, ok := strings.CutPrefix(s, "@"); ok {
		d, err := covey.ParseDomain(domain)
		return covey.Address{Domain: d}, err
	}
	if domain, ok := strings.CutPrefix(s, "*@"); ok {
		return covey.Address{}, covey.Errorf(covey.Invalid, "write the catch-all alias for %s as @%s", domain, domain)
	}
	return covey.ParseAddress(s)
}

// Alias is the inverse of ParseAlias.
func Alias(a covey.Address) string {
	if a.Local == "" {
		return "@" + a.Domain
	}
	return a.String()
}

// AccountID returns the name id:N, which also refers to an account that has been removed.
func AccountID(id covey.AccountID) string { return fmt.Sprintf("id:%d", id) }

// ParseOptionalAddress returns the zero address for an empty text.
func ParseOptionalAddress(text string) (covey.Address, error) {
	if text == "" {
		return covey.Address{}, nil
	}
	return covey.ParseAddress(text)
}

// MatchesAddress reports whether pattern, an address or a domain, matches address. ascii is the
// ASCII form of the address's domain, if known.
func MatchesAddress(pattern, address, ascii string) bool {
	if bare, ok := strings.CutPrefix(pattern, "<"); ok {
		pattern = strings.TrimSuffix(bare, ">")
		if pattern == "" {
			return address == ""
		}
	}
	if strings.LastIndexByte(pattern, '@') > 0 {
		return maillog.Fold(pattern) == maillog.Fold(address)
	}
	pattern = strings.TrimPrefix(pattern, "@") // accept the catch-all syntax, @domain
	inDomain := address != "" && strings.HasSuffix(maillog.Fold(address), maillog.Fold("@"+pattern))
	return inDomain || ascii != "" && strings.EqualFold(pattern, ascii)
}

// roleNames is indexed by directory.Role.
var roleNames = []admin.Role{
	directory.Operator:    admin.Operator,
	directory.DomainAdmin: admin.DomainAdmin,
	directory.ReadOnly:    admin.ReadOnly,
}

// DomainOf returns the domain of an address. It returns a name without an @ unchanged.
func DomainOf(name string) string { return name[strings.LastIndexByte(name, '@')+1:] }

// Node formats a node ID, or returns "" for 0.
func Node(id covey.NodeID) string {
	if id == 0 {
		return ""
	}
	return id.String()
}

// Nodes formats node IDs. It never returns nil.
func Nodes(ids []covey.NodeID) []string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = id.String()
	}
	return names
}

// Origin returns the origin of an account or alias, or "" if it was created in Covey.
func Origin(o directory.Origin) string {
	if o == directory.FromCovey {
		return ""
	}
	return o.String()
}

// Role returns the name of a role, or "" for directory.NoRole.
func Role(r directory.Role) admin.Role { return roleNames[r] }

// ParseRole is the inverse of Role, but rejects the empty name.
func ParseRole(name admin.Role) (directory.Role, error) {
	i := slices.Index(roleNames, name)
	if i <= 0 {
		return directory.NoRole, covey.Errorf(covey.Invalid,
			"unknown role %.64q: expected %s, %s or %s", name, admin.Operator, admin.DomainAdmin, admin.ReadOnly)
	}
	return directory.Role(i), nil
}
