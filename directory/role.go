package directory

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// Limits on roles.
const (
	maxAdmins       = 10_000 // accounts that have a role
	maxGrantDomains = 1000   // per account or token
)

// A Role determines which administrative operations are allowed. Package control interprets it. The
// values are persisted.
type Role uint8

// The roles.
const (
	NoRole Role = iota
	Operator
	DomainAdmin
	ReadOnly
)

// A Grant is a role and the domains that it applies to. Removing a domain removes it from all grants.
type Grant struct {
	Role    Role     `json:"role"`
	Domains []string `json:"domains,omitempty"` // only for DomainAdmin; sorted; must not be modified
}

// An Admin is an account that has a role.
//
// Removing an account removes its role. While the account is retained, it remains an Admin with
// NoRole, so that its mail stays out of the reach of domain admins.
type Admin struct {
	Account covey.AccountID `json:"account"`
	Grant
}

// SetRole replaces an account's role, or removes it if the role is NoRole.
type SetRole struct{ Admin }

func (SetRole) format() commandFormat { return commandFormat{version12, typeSetRole} }

func (SetRole) changes() dumpChange { return dumpChange{} }

func (c SetRole) encode(b []byte) []byte { return appendAdmin(b, c.Admin) }

func readSetRole(r *wire.Reader) SetRole { return SetRole{readAdmin(r)} }

func (c SetRole) apply(s *State) (any, error) {
	a, err := s.readID(c.Account)
	_, had := s.admins.roles[c.Account]
	switch {
	case err != nil:
		return nil, err
	case a == nil || a.Origin == Withdrawn && c.Role != NoRole:
		return covey.Errorf(covey.NotFound, "unknown account ID %d", c.Account), nil
	case c.Role == NoRole && !had:
		return covey.Errorf(covey.NotFound, "account %s has no role; see `covey role list`", a.Address), nil
	case c.Role == NoRole:
		return nil, s.forgetAdmin(c.Account)
	case !had && len(s.admins.roles) >= maxAdmins:
		return covey.Errorf(covey.Limit, "the limit of %d accounts with a role has been reached", maxAdmins), nil
	}
	if rejection := s.checkGrant(c.Grant); rejection != nil {
		return rejection, nil
	}
	if err := s.db.deleteInvitation(c.Account); err != nil {
		return nil, err
	}
	return nil, s.putAdmins(LoadAdmins{Admins: []Admin{c.Admin}})
}

func appendAdmin(b []byte, a Admin) []byte {
	return appendGrant(wire.AppendUint(b, uint64(a.Account)), a.Grant)
}

func readAdmin(r *wire.Reader) Admin { return Admin{covey.AccountID(r.Uint()), readGrant(r)} }

func appendGrant(b []byte, g Grant) []byte {
	return wire.AppendList(append(b, byte(g.Role)), g.Domains, wire.AppendBytes[string])
}

func readGrant(r *wire.Reader) Grant {
	g := Grant{Role(r.Byte()), readList(r, 1, maxGrantDomains, func(r *wire.Reader) string { return readText(r, covey.MaxDomain) })}
	if g.Role > ReadOnly {
		r.Fail("invalid role")
	}
	return g
}

// LoadAdmins adds the roles and tokens of a dump, before its accounts and domains exist.
type LoadAdmins struct {
	Admins []Admin
	Tokens []Token
}

func (c LoadAdmins) format() commandFormat {
	if slices.ContainsFunc(c.Tokens, Token.hasCreator) {
		return commandFormat{version14, typeLoadAdminsBy}
	}
	return commandFormat{version12, typeLoadAdmins}
}

func (LoadAdmins) changes() dumpChange { return dumpChange{} }

func (c LoadAdmins) encode(b []byte) []byte {
	b = wire.AppendList(b, c.Admins, appendAdmin)
	if c.format().version == version14 {
		return wire.AppendList(b, c.Tokens, appendTokenBy)
	}
	return wire.AppendList(b, c.Tokens, appendToken)
}

func readLoadAdmins(r *wire.Reader) LoadAdmins {
	return LoadAdmins{readList(r, 3, maxAdmins, readAdmin), readList(r, 6, maxTokens, readToken)}
}

func readLoadAdminsBy(r *wire.Reader) LoadAdmins {
	return LoadAdmins{readList(r, 3, maxAdmins, readAdmin), readList(r, 8, maxTokens, readTokenBy)}
}

func (c LoadAdmins) apply(s *State) (any, error) {
	return nil, s.putAdmins(c)
}

// admins is an immutable copy of the role and token tables.
type admins struct {
	roles   map[covey.AccountID]Grant
	tokens  map[string]Token
	version uint64 // see Service.RolesVersion
}

func (s *State) adminView() *admins {
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	return s.admins
}

// Role returns an account's role, which may be NoRole.
func (s *Service) Role(id covey.AccountID) Grant { return s.state.adminView().roles[id] }

// IsAdmin reports whether an account has a role, or is retained and had one when it was removed.
func (s *Service) IsAdmin(id covey.AccountID) bool {
	_, ok := s.state.adminView().roles[id]
	return ok
}

// Admins returns the accounts that have a role, in ID order.
func (s *Service) Admins() []Admin {
	return slices.DeleteFunc(s.state.adminView().list(), func(a Admin) bool { return a.Role == NoRole })
}

func (a *admins) list() (list []Admin) {
	for _, id := range slices.Sorted(maps.Keys(a.roles)) {
		list = append(list, Admin{id, a.roles[id]})
	}
	return list
}

// RolesVersion returns a checksum of all roles and tokens, and of the addresses of the accounts that
// have a role. See Actor.RolesVersion.
func (s *Service) RolesVersion() uint64 { return s.state.adminView().version }

// SetRole replaces an account's role, or removes it if g.Role is NoRole.
func (s *Service) SetRole(ctx context.Context, id covey.AccountID, g Grant) error {
	g, err := s.cleanGrant(g)
	if err != nil {
		return err
	}
	return s.submit(ctx, SetRole{Admin{id, g}})
}

// DomainName returns a domain's name in the form in which the directory stores it.
func (s *Service) DomainName(name string) string {
	if parsed, err := covey.ParseDomain(name); err == nil {
		name = parsed
	}
	return s.state.canonicalDomain(strings.ToLower(name))
}

// DomainCreated returns when a domain was added, or the zero time if it is not local.
func (s *Service) DomainCreated(name string) time.Time {
	d, _ := s.state.domain(s.DomainName(name))
	return d.created
}

// cleanGrant validates a grant and puts its domains in their stored form.
func (s *Service) cleanGrant(g Grant) (Grant, error) {
	switch {
	case g.Role > ReadOnly:
		return g, covey.Errorf(covey.Invalid, "unknown role %d", g.Role)
	case g.Role == DomainAdmin && len(g.Domains) == 0:
		return g, covey.Errorf(covey.Invalid, "a domain admin needs at least one domain; add --domain")
	case g.Role != DomainAdmin && len(g.Domains) > 0:
		return g, covey.Errorf(covey.Invalid, "only a domain admin can be limited to domains; omit --domain")
	case len(g.Domains) > maxGrantDomains:
		return g, covey.Errorf(covey.Limit, "a domain admin can have at most %d domains", maxGrantDomains)
	}
	var domains []string
	for _, name := range g.Domains {
		name, err := covey.ParseDomain(name)
		if err != nil {
			return g, err
		}
		domains = append(domains, s.state.canonicalDomain(name))
	}
	slices.Sort(domains)
	return Grant{g.Role, slices.Compact(domains)}, nil
}

// checkGrant returns the reason for rejecting a grant, or nil.
func (s *State) checkGrant(g Grant) error {
	for _, name := range g.Domains {
		if _, ok := s.domains[name]; !ok {
			return errNoSuchDomain(name)
		}
	}
	return nil
}

func (s *State) putAdmins(c LoadAdmins) error {
	for _, a := range c.Admins {
		if err := s.db.exec("REPLACE INTO role VALUES (?, ?, ?)", int64(a.Account), int64(a.Role), strings.Join(a.Domains, " ")); err != nil {
			return err
		}
	}
	for _, t := range c.Tokens {
		if err := s.db.putToken(t); err != nil {
			return err
		}
	}
	return s.reloadAdmins()
}

// forgetAdmin deletes an account's row of the role table, if it has one.
func (s *State) forgetAdmin(id covey.AccountID) error {
	if _, ok := s.admins.roles[id]; !ok {
		return nil
	}
	if err := s.endConsoleSessions(Ending{Account: id}); err != nil {
		return err
	}
	if err := s.db.exec("DELETE FROM role WHERE account = ?+0", int64(id)); err != nil {
		return err
	}
	return s.reloadAdmins()
}

// retireAdmin removes the role of an account whose mail is kept; see Admin.
func (s *State) retireAdmin(id covey.AccountID) error {
	if _, ok := s.admins.roles[id]; !ok {
		return nil
	}
	return s.putAdmins(LoadAdmins{Admins: []Admin{{Account: id}}})
}

// touchAdmin updates the roles version after an account has been renamed or loaded.
func (s *State) touchAdmin(id covey.AccountID) error {
	if _, ok := s.admins.roles[id]; !ok {
		return nil
	}
	return s.reloadAdmins()
}

// dropFromGrants removes a domain from all roles and tokens. Otherwise they would apply to the next
// customer who adds that domain.
func (s *State) dropFromGrants(domain string) error {
	var changed LoadAdmins
	for _, a := range s.admins.list() {
		if i := slices.Index(a.Domains, domain); i >= 0 {
			a.Domains = slices.Concat(a.Domains[:i], a.Domains[i+1:])
			changed.Admins = append(changed.Admins, a)
		}
	}
	for _, t := range s.admins.tokenList() {
		if i := slices.Index(t.Domains, domain); i >= 0 {
			t.Domains = slices.Concat(t.Domains[:i], t.Domains[i+1:])
			changed.Tokens = append(changed.Tokens, t)
		}
	}
	return s.putAdmins(changed)
}

func (s *State) reloadAdmins() error {
	a, err := s.db.loadAdmins()
	if err != nil {
		return err
	}
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	s.admins = a
	return nil
}

func (db *database) loadAdmins() (*admins, error) {
	a := &admins{roles: make(map[covey.AccountID]Grant), tokens: make(map[string]Token)}
	var b []byte
	err := db.query(`SELECT role.account, role.role, role.domains, account.domain, account.local
		FROM role LEFT JOIN account ON account.id = role.account ORDER BY role.account`, nil, func(q *sqlite.Stmt) error {
		admin := Admin{covey.AccountID(q.ColumnInt64(0)), scanGrant(q)}
		a.roles[admin.Account] = admin.Grant
		b = wire.AppendBytes(wire.AppendInt(appendAdmin(b, admin), q.ColumnInt64(3)), q.ColumnText(4))
		return nil
	})
	err = cmp.Or(err, db.loadTokens(a.tokens))
	a.version = xxhash.Sum64(wire.AppendList(b, a.tokenList(), appendToken))
	return a, err
}

// scanGrant decodes the second and third columns of a row.
func scanGrant(q *sqlite.Stmt) Grant {
	g := Grant{Role: Role(q.ColumnInt64(1))}
	if names := q.ColumnText(2); names != "" {
		g.Domains = strings.Fields(names)
	}
	return g
}

func (s *State) checkAdmins(report func(format string, args ...any)) error {
	disk, err := s.db.loadAdmins()
	if err == nil && disk.version != s.admins.version {
		report("roles or tokens differ between memory and disk")
	}
	return err
}
