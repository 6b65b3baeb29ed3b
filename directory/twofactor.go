package directory

import (
	"context"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// twoFactorText names the text that lists who must use two-factor authentication. Each item, a
// domain or allAdmins, is enclosed in angle brackets. For its domains, see domainTexts.
const twoFactorText = "two-factor"

// allAdmins stands for the accounts that have a role. It is not a valid domain.
const allAdmins = "*"

const allAdminsItem = "<" + allAdmins + ">"

// RequireTwoFactor sets whether the accounts of a domain, or with "*" the accounts that have a role,
// must use two-factor authentication.
type RequireTwoFactor struct {
	Domain   string
	Required bool
}

func (RequireTwoFactor) format() commandFormat { return commandFormat{version12, typeRequireTwoFactor} }

func (RequireTwoFactor) changes() dumpChange { return dumpChange{} }

func (c RequireTwoFactor) encode(b []byte) []byte {
	return wire.AppendBool(wire.AppendBytes(b, c.Domain), c.Required)
}

func readRequireTwoFactor(r *wire.Reader) RequireTwoFactor {
	return RequireTwoFactor{readText(r, covey.MaxDomain), r.Bool()}
}

func (c RequireTwoFactor) apply(s *State) (any, error) {
	if _, ok := s.domains[c.Domain]; !ok && c.Domain != allAdmins {
		return errNoSuchDomain(c.Domain), nil
	}
	rows := domainStore{s}
	if rows.active() && c.Domain != allAdmins {
		return nil, rows.update(c.Domain, func(d *DomainSettings) { d.TwoFactor = c.Required })
	}
	item := "<" + c.Domain + ">"
	list := strings.Replace(s.texts[twoFactorText], item, "", 1)
	if c.Required {
		list += item
	}
	switch {
	case len(list) > MaxText && !rows.active(): // converted domains are not dumped, so they do not count
		return covey.Errorf(covey.Limit, "too many domains require two-factor authentication"), nil
	case list == s.texts[twoFactorText]:
		return nil, nil
	}
	return SetText{Name: twoFactorText, Value: list}.apply(s)
}

// RequireTwoFactor changes who must use two-factor authentication. An empty c.Domain selects the
// accounts that have a role.
func (s *Service) RequireTwoFactor(ctx context.Context, c RequireTwoFactor) error {
	if c.Domain == "" {
		return s.submit(ctx, RequireTwoFactor{allAdmins, c.Required})
	}
	name, err := covey.ParseDomain(c.Domain)
	if err != nil {
		return err
	}
	return s.submit(ctx, RequireTwoFactor{s.state.canonicalDomain(name), c.Required})
}

// DomainRequiresTwoFactor reports whether a domain's accounts must use two-factor authentication.
func (s *Service) DomainRequiresTwoFactor(domain string) bool {
	if d, active := (domainStore{s.state}).lookup(domain); active && domain != allAdmins {
		return d.TwoFactor
	}
	list := s.Text(twoFactorText)
	return list != "" && strings.Contains(list, "<"+domain+">")
}

// AdminsRequireTwoFactor reports whether accounts that have a role must use two-factor
// authentication.
func (s *Service) AdminsRequireTwoFactor() bool { return s.DomainRequiresTwoFactor(allAdmins) }

// RequiresTwoFactor reports whether an account must use two-factor authentication, because of its
// domain or its role.
func (s *Service) RequiresTwoFactor(a Account) bool {
	return s.DomainRequiresTwoFactor(a.Address.Domain) || s.AdminsRequireTwoFactor() && s.Role(a.ID).Role != NoRole
}
