package sqluser

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/ldapuser"
)

// An ldapSource turns the users and groups of an LDAP server into records.
type ldapSource struct {
	client *ldapuser.Client
	dir    *directory.Service
	now    func() time.Time

	addressDomain string // see ldapuser.Settings.AddressDomain
}

func openLDAP(s Settings, bindPassword string, dir *directory.Service, now func() time.Time) (*ldapSource, error) {
	server, err := ldapuser.ParseURL(s.URL)
	if err != nil {
		return nil, err
	}
	s.AddressDomain = dir.DomainName(s.AddressDomain) // lookups use the directory's spelling of an IDN
	cfg := ldapuser.Config{Settings: s.Settings, Server: server, Password: bindPassword}
	if s.CA != "" {
		if cfg.TLS, err = tlsConfigWithCA(s.CA); err != nil {
			return nil, covey.Errorf(covey.Invalid, "ca: %w", err)
		}
	}
	return &ldapSource{client: ldapuser.New(cfg), dir: dir, now: now, addressDomain: s.AddressDomain}, nil
}

// parseLDAP is Parse for settings that have an LDAP URL.
func parseLDAP(text string, s Settings) (Settings, error) {
	if _, err := ldapuser.ParseURL(s.URL); err != nil {
		return Settings{}, invalid(text, "url", "%w", err)
	}
	if s.Scheme+s.Account+s.Alias+s.AliasDomain+s.Domains != "" {
		return Settings{}, covey.Errorf(covey.Invalid, "scheme, account, alias, alias_domain and domains apply only to an SQL database")
	}
	var ok bool
	if s.Settings, ok = s.WithPreset(s.Schema); !ok {
		return Settings{}, invalid(text, "schema", "expected %s for an LDAP server", ldapuser.Presets)
	}
	if key, err := s.Check(); err != nil {
		return Settings{}, invalid(text, key, "%w", err)
	}
	if (s.BindDN == "") != (s.Password == "") {
		return Settings{}, invalid(text, "bind_dn", "set both bind_dn and password, or neither to search anonymously")
	}
	return s, nil
}

// ldapError marks an error as a failure of the server, unless it concerns only one address.
func ldapError(err error) error {
	if err == nil || errors.Is(err, covey.Limit) {
		return err
	}
	return &queryError{ldapQuery, err}
}

// ldapQuery is the queryError.name of every LDAP request.
const ldapQuery = "LDAP"

func (l *ldapSource) close() { l.client.Close() }

// domains returns none: LDAP has no list of domains, and entries must not be able to add any.
func (l *ldapSource) domains(context.Context) ([]string, error) { return nil, nil }

func (l *ldapSource) ping(ctx context.Context) error {
	_, err := l.client.Users(ctx, nobody())
	return ldapError(err)
}

func (l *ldapSource) check(ctx context.Context) error {
	_, err := l.lookUp(ctx, nobody()) // unlike find, accepts a server that has no users yet
	return err
}

// find returns the record for an address. It reports an address as missing only while the server
// shows other users, because that bounces mail and revokes the account's app passwords.
func (l *ldapSource) find(ctx context.Context, addr covey.Address) (record, error) {
	f := record{External: directory.External{Address: addr}}
	if addr.Local == "" {
		return f, nil
	}
	// An entry for ann+news@ would otherwise divert that mail from the local account ann@.
	if base, _ := addr.Base(); base != addr {
		if local, err := createdInCovey(ctx, l.dir, base); local || err != nil {
			return f, err
		}
	}
	f, err := l.lookUp(ctx, addr)
	if err == nil && !f.exists {
		err = ldapError(l.client.CheckReadable(ctx))
	}
	return f, err
}

// lookUp searches for an address. A user's own address takes precedence over the additional
// addresses of other users, and those take precedence over groups.
func (l *ldapSource) lookUp(ctx context.Context, addr covey.Address) (f record, err error) {
	f.Address = addr
	users, err := l.client.Users(ctx, addr)
	if err != nil {
		return f, ldapError(err)
	}
	owners := slices.DeleteFunc(slices.Clone(users), func(e ldapuser.Entry) bool { return l.mainAddress(e) != addr })
	switch {
	case len(owners) > 1:
		// The account stays with its entry. An error would be handled like an outage, so the last
		// password would keep working after it is changed or the user is disabled.
		err := covey.Errorf(covey.Invalid, "more than one account matches %s: %s and %s", addr, owners[0].DN, owners[1].DN)
		i := slices.IndexFunc(owners, func(e ldapuser.Entry) bool { return l.belongsTo(addr, e) })
		if i < 0 {
			return f, err
		}
		f = l.account(addr, owners[i])
		f.notes = append(f.notes, fmt.Sprintf("%v; the account stays with %s", err, owners[i].DN))
		return f, nil
	case len(owners) == 1:
		return l.account(addr, owners[0]), nil
	case len(users) == 0:
		if users, err = l.groupMembers(ctx, &f); err != nil {
			return f, ldapError(err)
		}
	}
	for _, e := range users {
		l.addTarget(ctx, &f, e)
	}
	slices.SortFunc(f.Targets, func(a, b covey.Address) int { return strings.Compare(a.String(), b.String()) })
	f.Targets = slices.Compact(f.Targets)
	f.exists = len(f.Targets) > 0
	return f, nil
}

// addTarget adds an entry to the targets of an alias, and notes why it would not get the mail.
func (l *ldapSource) addTarget(ctx context.Context, f *record, e ldapuser.Entry) {
	switch to := l.mainAddress(e); {
	case to.IsZero():
		f.notes = append(f.notes, e.DN+" is skipped: it has no email address")
	case e.Primary && !feature.PrimaryGroups.On(l.dir.Level()): // an older node would remove the target again
		f.notes = append(f.notes, to.String()+" is skipped: primary groups are expanded when all nodes have been upgraded")
	case to != f.Address:
		f.Targets = append(f.Targets, to)
		if !e.NoMailbox || !l.dir.Local(to.Domain) {
			return
		}
		if local, err := createdInCovey(ctx, l.dir, to); err == nil && !local {
			f.notes = append(f.notes, fmt.Sprintf("member %s has no mailbox for %s: it is outside base or does not match user_filter", e.DN, to))
		}
	}
}

// groupMembers returns the members of the groups that have f's address.
func (l *ldapSource) groupMembers(ctx context.Context, f *record) (all []ldapuser.Entry, err error) {
	groups, err := l.client.Groups(ctx, f.Address)
	if err != nil {
		return nil, err
	}
	for _, g := range groups {
		members, notes, err := l.client.Members(ctx, g)
		if err != nil {
			return nil, err
		}
		all, f.notes, f.reserved = append(all, members...), append(f.notes, notes...), true
	}
	return all, nil
}

// mainAddress returns the address of an entry's account, or zero if it has none. The values of an
// attribute have no defined order, so one that already is an account is preferred.
func (l *ldapSource) mainAddress(e ldapuser.Entry) (main covey.Address) {
	for _, addr := range e.Addresses {
		if l.belongsTo(addr, e) {
			return addr
		}
		if main.IsZero() || !l.dir.Local(main.Domain) && l.dir.Local(addr.Domain) {
			main = addr
		}
	}
	return main
}

// belongsTo reports whether addr is an account that has been assigned to the entry.
func (l *ldapSource) belongsTo(addr covey.Address, e ldapuser.Entry) bool {
	c, err := l.dir.StoredCredentials(addr)
	_, same := ownerOf(c, e)
	return err == nil && same
}

func (l *ldapSource) account(addr covey.Address, e ldapuser.Entry) record {
	c, lookupErr := l.dir.StoredCredentials(addr)
	owner, same := ownerOf(c, e)
	f := record{exists: true, dn: e.DN, owner: owner}
	f.Address, f.Secret = addr, password.Remote(owner.id)
	f.Disabled = e.Disabled || !e.Expires.IsZero() && l.now().After(e.Expires)
	if f.passwordExpired = !e.PasswordExpires.IsZero() && l.now().After(e.PasswordExpires); f.passwordExpired {
		f.hints = append(f.hints, "the password has expired: only app passwords work until the user changes it")
	}
	if e.ExpiryHidden {
		f.hints = append(f.hints, "the server does not show accountExpires, so sessions and app passwords keep working after the account expires: "+
			"use port 636 instead of the global catalog, or replicate that attribute to the catalog")
	}
	var err error
	if f.Quota, err = (row{"quota": e.Quota}).quota(); err != nil {
		f.Quota, f.notes = directory.DefaultQuota, append(f.notes, err.Error())
	}
	if lookupErr == nil && c.Origin != directory.FromCovey && c.Hash != f.Secret && !same && l.dir.IsAdmin(c.ID) {
		f.Secret, f.Disabled, f.owner = "", true, ldapOwner{}
		f.notes = append(f.notes, fmt.Sprintf("the user cannot log in: the account has or had a role, and did not belong to %s then; to hand it over, run `covey role remove %s`", e.DN, addr))
		return f
	}
	l.readForwarding(&f, e)
	return f
}
