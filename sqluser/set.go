package sqluser

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/ldapuser"
)

// Text returns the settings with the password replaced by Hidden, or "" if no database is
// configured.
func (s *Service) Text() string {
	text, _, _, _ := unseal(s.dir.Text(Name), nil)
	return text
}

// Set validates and stores new settings. It does not connect to the database; use Try for that. If
// text is empty, Set removes the settings; existing accounts are kept but no longer refreshed. When Set
// returns, this node uses the new settings.
func (s *Service) Set(ctx context.Context, text string) error {
	if text == "" {
		return s.store(ctx, "")
	}
	if err := feature.ExternalAccounts.Require(s.dir.Level()); err != nil {
		return err
	}
	settings, redacted, password, err := s.parseInput(text)
	if err != nil {
		return err
	}
	if ldapuser.IsURL(settings.URL) && !feature.LDAP.On(s.dir.Level()) {
		return feature.LDAP.Err()
	}
	if settings.Schema == "freeipa" && !feature.FreeIPA.On(s.dir.Level()) {
		return feature.FreeIPA.Err()
	}
	if feature.UsesLDAPByUserName(text) && !feature.LDAPByUserName.On(s.dir.Level()) {
		return feature.LDAPByUserName.Err()
	}
	if err := s.checkAddressDomain(settings.AddressDomain); err != nil {
		return err
	}
	stored, err := seal(redacted, password, s.cfg.Secrets())
	if err != nil {
		return err
	}
	return s.store(ctx, stored)
}

// store saves and loads settings. It does not leave the loading to Run, which may be waiting for a
// previous source that no longer responds.
func (s *Service) store(ctx context.Context, stored string) error {
	if err := s.dir.SetText(ctx, Name, stored); err != nil {
		return err
	}
	s.load()
	return nil
}

// checkAddressDomain rejects a domain that is not local, because every LDAP user would count as deleted.
func (s *Service) checkAddressDomain(name string) error {
	if name == "" || s.dir.Local(name) {
		return nil
	}
	return covey.Errorf(covey.Invalid, "address_domain: unknown domain %s: correct the setting, or run `covey domain add %[1]s`", name)
}

// parseInput validates the operator's settings. If the password is Hidden, it uses the stored one.
func (s *Service) parseInput(text string) (settings Settings, redacted, password string, err error) {
	if _, err = Parse(text); err != nil {
		return settings, "", "", err
	}
	if redacted, password, err = redact(text); err != nil {
		return settings, "", "", err
	}
	if password == Hidden {
		if _, password, _, err = unseal(s.dir.Text(Name), s.cfg.Secrets()); err == nil && password == "" {
			err = covey.Errorf(covey.Invalid, "there is no stored password for %s to stand for: enter the actual password", Hidden)
		}
		if err != nil {
			return settings, "", "", err
		}
	}
	settings, err = Parse(redacted)
	return settings, redacted, password, err
}

// A Tried is the result of Try. Its There field reports whether the address exists in the database.
type Tried struct {
	directory.External // with the password and TOTP secrets removed
	There              bool
	Password           bool     // the account has a password that Covey can verify
	Notes              []string // warnings for the operator
}

// Try looks up an address in the database without changing anything. It tests the given settings,
// or the current ones if the text is empty. If addr is zero, Try tests every query. Its errors are
// written for the operator.
func (s *Service) Try(ctx context.Context, text string, addr covey.Address) (Tried, error) {
	saved := text == ""
	if saved {
		if text = s.Text(); text == "" {
			return Tried{}, covey.Errorf(covey.NotFound, "no account database is configured: see `covey cluster accounts set`")
		}
	}
	settings, _, password, err := s.parseInput(text)
	if err != nil {
		return Tried{}, err
	}
	domainErr := s.checkAddressDomain(settings.AddressDomain)
	if domainErr != nil && !saved { // saved settings still serve the other domains
		return Tried{}, domainErr
	}
	db, err := s.openSource(settings, password)
	if err != nil {
		return Tried{}, err
	}
	defer db.close()
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if err := db.ping(ctx); err != nil {
		return Tried{}, covey.Errorf(covey.Unavailable, "this node cannot reach the database: %w", err)
	}
	if addr.IsZero() {
		return Tried{}, db.check(ctx)
	}
	f, err := db.find(ctx, addr.Key())
	if err == nil {
		f, err = yieldToLocal(ctx, s.dir, f)
	}
	t := Tried{External: f.External, There: f.exists, Password: f.Secret != "", Notes: append(f.notes, f.hints...)}
	t.Secret, t.Policy.TOTP = "", nil
	t.Notes = append(t.Notes, describePolicy(f.Policy)...)
	if err != nil {
		return t, err
	}
	if own := s.describeOverride(ctx, addr); own != "" {
		t.Notes = append(t.Notes, "this row is ignored: "+own+" was created with `covey` and takes precedence")
	}
	dbDomains, err := db.domains(ctx) // some may not have been imported yet
	local := func(name string) bool { return s.dir.Local(name) || slices.Contains(dbDomains, name) }
	for _, to := range f.Targets {
		if why := skipReason(s.dir, to); !local(to.Domain) && why != "" {
			t.Notes = append(t.Notes, skippedTargetNote(to, why))
		}
	}
	forwarded := false
	for _, to := range f.Forward.To {
		if s.isUnknown(ctx, db, to) {
			t.Notes = append(t.Notes, "mail is not forwarded to "+to.String()+": the address does not exist")
			continue
		}
		forwarded = true
		t.Notes = append(t.Notes, "mail is forwarded to "+to.String())
	}
	if forwarded && !f.Forward.KeepCopy {
		t.Notes = append(t.Notes, "the account keeps no copy, because it is not one of those addresses")
	} else if !forwarded && len(f.Forward.To) > 0 {
		t.Notes = append(t.Notes, "the mail stays in the account")
	}
	if domainErr != nil {
		t.Notes = append(t.Notes, domainErr.Error())
	}
	if name := settings.AddressAttribute; !f.exists && settings.AddressDomain == "" && name != "" && !strings.EqualFold(name, "mail") {
		t.Notes = append(t.Notes, fmt.Sprintf("if %s holds user names without a domain, add address_domain = %q", name, addr.Domain))
	}
	if f.reserved && !f.exists && addr.Local != "" {
		t.Notes = append(t.Notes, "the address has a row but no destination: its mail does not go to the catch-all")
	}
	if !local(addr.Domain) {
		note := "mail for " + addr.Domain + " is not accepted: run `covey domain add " + addr.Domain + "`"
		if !ldapuser.IsURL(settings.URL) {
			note += ", or check the domains query"
		}
		t.Notes = append(t.Notes, note)
	}
	return t, err
}

// isUnknown reports whether nothing accepts mail for a local address. It creates no accounts.
func (s *Service) isUnknown(ctx context.Context, db source, to covey.Address) bool {
	_, application := s.dir.Routes().ForDomain(routing.Application, s.dir.DomainName(to.Domain))
	_, err := s.dir.Known(to)
	base, _ := to.Base()
	return errors.Is(err, covey.NotFound) && !application && !slices.ContainsFunc([]covey.Address{to, base, {Domain: to.Domain}}, func(addr covey.Address) bool {
		_, aliasErr := s.dir.Alias(addr) // Known ignores external targets
		f, err := db.find(ctx, addr)
		return aliasErr == nil || f.exists || err != nil
	})
}

// check runs every query with a nonexistent address.
func (d *database) check(ctx context.Context) error {
	nobody := nobody()
	for _, query := range []func() error{
		func() error { _, err := d.account(ctx, nobody); return err },
		func() error { _, err := d.secondFactors(ctx, nobody); return err },
		func() error { _, err := d.alias(ctx, nobody); return err },
		func() error { _, err := d.find(ctx, nobody); return err }, // covers alias_domain
		func() error { _, err := d.domains(ctx); return err },
	} {
		if err := query(); err != nil {
			return err
		}
	}
	return nil
}

// describeOverride names the account or alias at addr if the covey command created it, and returns
// "" otherwise.
func (s *Service) describeOverride(ctx context.Context, addr covey.Address) string {
	if a, err := s.dir.Lookup(ctx, addr); err == nil && a.Origin == directory.FromCovey {
		return "account " + addr.String()
	}
	if a, err := s.dir.Alias(addr); err == nil && a.Origin == directory.FromCovey {
		return "alias " + addr.String()
	}
	return ""
}
