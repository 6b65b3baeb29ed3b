package directory

import (
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// colleaguesText names the text with an item "<DOMAIN>" for each domain whose users are colleagues.
// See domainTexts.
const colleaguesText = "colleague-domains"

// ColleaguesSetting reports whether a domain is set to treat its users as colleagues.
func (c Calendars) ColleaguesSetting(domain string) bool {
	if d, active := (domainStore{c.s.state}).lookup(domain); active {
		return d.Colleagues
	}
	return strings.Contains(c.s.Text(colleaguesText), "<"+domain+">")
}

// HasColleagues is like ColleaguesSetting, but ServiceConfig.HideColleagues overrides it.
func (c Calendars) HasColleagues(domain string) bool {
	return !c.s.hideColleagues && c.ColleaguesSetting(domain)
}

// AreColleagues reports whether two accounts are in one domain that HasColleagues. Either may be disabled.
func (c Calendars) AreColleagues(a, b Account) bool {
	return a.Address.Domain == b.Address.Domain && c.HasColleagues(a.Address.Domain)
}

// Colleagues returns a page of the enabled accounts in a's domain, including a, or nothing unless the
// domain HasColleagues. It ignores p.Domain. Only the last page is shorter than the limit.
func (c Calendars) Colleagues(a Account, p Page) (list []Account, _ error) {
	p.Domain = a.Address.Domain
	if !c.HasColleagues(p.Domain) {
		return nil, nil
	}
	for len(list) < p.limit() {
		page, err := c.s.Accounts(p)
		if err != nil || len(page) == 0 {
			return list, err
		}
		p.After = page[len(page)-1].Address
		list = append(list, slices.DeleteFunc(page, func(a Account) bool { return a.Disabled })...)
	}
	return list[:p.limit()], nil
}

// SetColleagues changes a domain's ColleaguesSetting.
func (c Calendars) SetColleagues(ctx context.Context, set SetColleagues) error {
	name, err := covey.ParseDomain(set.Domain)
	if err != nil {
		return err
	}
	set.Domain = c.s.state.canonicalDomain(name)
	return c.submit(ctx, set)
}

// SetColleagues sets whether the users of a domain are colleagues.
type SetColleagues struct {
	Domain string
	On     bool
}

func (SetColleagues) format() commandFormat { return commandFormat{version19, typeSetColleagues} }

func (SetColleagues) changes() dumpChange { return dumpChange{} }

func (c SetColleagues) encode(b []byte) []byte {
	return wire.AppendBool(wire.AppendBytes(b, c.Domain), c.On)
}

func readSetColleagues(r *wire.Reader) SetColleagues {
	return SetColleagues{readText(r, covey.MaxDomain), r.Bool()}
}

func (c SetColleagues) apply(s *State) (any, error) {
	if _, ok := s.domains[c.Domain]; !ok {
		return errNoSuchDomain(c.Domain), nil
	}
	if rows := (domainStore{s}); rows.active() {
		return nil, rows.update(c.Domain, func(d *DomainSettings) { d.Colleagues = c.On })
	}
	item := "<" + c.Domain + ">"
	before, after, on := strings.Cut(s.texts[colleaguesText], item)
	if on == c.On {
		return nil, nil
	}
	list := before + after
	if c.On {
		list += item
	}
	if len(list) > MaxText {
		return covey.Errorf(covey.Limit, "too many domains have the colleagues setting"), nil
	}
	return SetText{Name: colleaguesText, Value: list}.apply(s)
}
