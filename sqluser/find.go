package sqluser

import (
	"context"
	"database/sql"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// Limits of answers.
const (
	maxRows = 1000 // of an alias
	maxGoto = 64 << 10
)

// A database is one that has been set, with its queries as it takes them.
type database struct {
	pool       *sql.DB
	settings   Settings
	statements map[string]statement
	dir        *directory.Service
}

// openDatabase makes a database of checked settings, and connects to nothing. password is that
// which stands Hidden in them.
func openDatabase(s Settings, password string, dir *directory.Service) (*database, error) {
	t, err := parseURL(s.URL)
	if err != nil {
		return nil, err
	}
	if s.Password != "" && s.Password != Hidden {
		password = s.Password
	}
	d := &database{settings: s, statements: make(map[string]statement), dir: dir}
	for name, q := range map[string]string{
		"account": s.Account, "two_factor": twoFactorQuery(s.Schema), "alias": s.Alias, "alias_domain": s.AliasDomain, "domains": s.Domains,
	} {
		if d.statements[name], err = bind(q, t.dialect); err != nil {
			return nil, err
		}
	}
	d.pool, err = t.open(password)
	return d, err
}

// A found is what the database has under an address.
type found struct {
	directory.External
	there bool
	notes []string // what of it cannot be as it is there, for people

	// reserved means that the address has a row but no destination: an inactive mailbox, or an
	// alias with no usable target. Its mail must not go to the catch-all.
	reserved bool

	// aliasDomains are the targets of the form @domain of a catch-all.
	aliasDomains []string
}

// findIn looks for an account and then for an alias, without following domain aliases.
func (d *database) findIn(ctx context.Context, addr covey.Address) (found, error) {
	if addr.Local == "" {
		return d.alias(ctx, addr)
	}
	account, err := d.account(ctx, addr)
	if err != nil {
		return account, err
	}
	alias, err := d.alias(ctx, addr)
	if !account.there {
		alias.reserved = alias.reserved || account.reserved
		return alias, err
	}
	if isFault(err) {
		return account, err
	}
	for _, to := range alias.Targets {
		account.notes = append(account.notes, "mail is not forwarded to "+to.String()+": an alias with the name of a mailbox is not followed")
	}
	account.notes = append(account.notes, alias.notes...)
	return account, nil
}

func (d *database) account(ctx context.Context, addr covey.Address) (f found, err error) {
	f.Address = addr
	a, err := d.query(ctx, "account", addr, maxRows)
	if err == nil {
		err = a.needs("account", "password")
	}
	if err != nil {
		return f, err
	}
	for _, r := range a.rows {
		on, err := r.active(addr)
		switch {
		case err != nil:
			return f, err
		case !on:
			f.reserved = f.reserved || r.isFor(addr)
			continue
		case f.there:
			return f, covey.Errorf(covey.Invalid, "there are several accounts %s", addr)
		}
		f.there = true
		if f.Quota, err = r.quota(); err != nil {
			return f, err
		}
		if f.Disabled, err = r.yes("disabled", false); err != nil {
			return f, err
		}
		if f.Secret, err = verifiableSecret(r["password"], d.settings.Scheme); err != nil {
			f.notes = append(f.notes, "nobody can log in: "+err.Error())
		}
		if err := d.readPolicy(ctx, r, &f); err != nil {
			return f, err
		}
	}
	return f, nil
}

func (d *database) alias(ctx context.Context, addr covey.Address) (f found, err error) {
	f.Address = addr
	a, err := d.query(ctx, "alias", addr, maxRows)
	if err == nil {
		err = a.needs("alias", "goto")
	}
	if err != nil {
		return f, err
	}
	var wrong error // with the last target that is no address
	for _, r := range a.rows {
		on, err := r.active(addr)
		if err != nil {
			return f, err
		}
		if !on {
			continue
		}
		if len(r["goto"]) > maxGoto {
			return f, covey.Errorf(covey.TooBig, "where alias %s leads is longer than %d octets", addr, maxGoto)
		}
		// Some queries return a row of NULLs or empty strings for an address that has no alias.
		f.reserved = f.reserved || r["goto"] != "" || r["address"] != ""
		for _, to := range strings.FieldsFunc(r["goto"], func(c rune) bool { return strings.ContainsRune(",; \t\r\n", c) }) {
			t, err := parseTarget(bare(to), addr)
			if err != nil {
				wrong = covey.Errorf(covey.Invalid, "it does not lead to %.80q: %w", to, err)
				f.notes = append(f.notes, wrong.Error())
				continue
			}
			switch t = t.Key(); {
			case t == addr: // as postfixadmin has it beside each mailbox
			case t.Local == "":
				f.aliasDomains = append(f.aliasDomains, t.Domain)
			default:
				f.Targets = append(f.Targets, t)
			}
		}
	}
	if f.there = len(f.Targets) > 0; !f.there && len(f.aliasDomains) == 0 {
		return f, wrong // nobody is unknown for a slip of the pen
	}
	return f, nil
}

// parseTarget reads one target of an alias. As in Postfix's virtual(5), @domain stands for the same
// local part in that domain.
func parseTarget(text string, alias covey.Address) (covey.Address, error) {
	name, ok := strings.CutPrefix(text, "@")
	if !ok {
		return covey.ParseAddress(text)
	}
	domain, err := covey.ParseDomain(name)
	return covey.Address{Local: alias.Local, Domain: domain}, err
}

// bare returns an address without the brackets or quotes that people put around it.
func bare(s string) string {
	for _, around := range []string{`""`, "''", "<>"} {
		if len(s) > 2 && s[0] == around[0] && s[len(s)-1] == around[1] {
			s = s[1 : len(s)-1]
		}
	}
	return s
}

// domains returns all that mail is taken for.
func (d *database) domains(ctx context.Context) (list []string, err error) {
	a, err := d.query(ctx, "domains", covey.Address{}, directory.MaxDomains)
	if err == nil {
		err = a.needs("domains", "domain")
	}
	if err != nil {
		return nil, err
	}
	for _, r := range a.rows {
		on, err := r.yes("active", true)
		if err != nil {
			return nil, err
		}
		relayed, err := r.yes("relayed", false)
		if err != nil {
			return nil, err
		}
		if name, wrong := covey.ParseDomain(r["domain"]); on && !relayed && wrong == nil {
			list = append(list, name)
		}
	}
	return list, nil
}
