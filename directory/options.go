package directory

import (
	"bytes"
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/dryrun"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/option"
)

// optionsControl is the control that holds all options of an account, so that one command changes several.
const optionsControl = "options"

// accountSourceText is sqluser.Name.
const accountSourceText = "accounts"

// Options reads and changes the named options of accounts and domains. It does not know what they
// mean, so callers validate names and values.
type Options struct{ Directory *Service }

// Options returns the account's own options, without those that it inherits.
func (c *Credentials) Options() option.Set {
	set, _ := option.Decode(c.controlValue(optionsControl)) // checkOptions keeps other values out
	return set
}

// Account returns an account's own options in the local replica. If it has never had one, that takes
// one map lookup.
func (o Options) Account(id covey.AccountID) (option.Set, error) {
	value, err := o.Directory.state.control(id, optionsControl)
	if err != nil {
		return nil, err
	}
	return option.Decode(value)
}

// ChangeAccount changes some options of an account at once. An empty text removes an option.
// Any addition to the denied services ends the account's sessions.
func (o Options) ChangeAccount(ctx context.Context, id covey.AccountID, texts map[string]string) error {
	s := o.Directory
	if err := feature.Options.Require(s.Level()); err != nil {
		return err
	}
	for {
		if err := s.CatchUp(ctx); err != nil {
			return err
		}
		c, err := s.state.cachedCredentials(id)
		if err != nil {
			return err
		}
		updated := c.Options().With(option.NewSet(texts, s.now()))
		if err := updated.Check(); err != nil {
			return err
		}
		if bytes.Equal(updated.Encode(), c.controlValue(optionsControl)) {
			return unchanged(ctx)
		}
		if err := s.submit(ctx, optionsCommand(c, updated)); !isOutdated(err) {
			return err
		}
	}
}

// Domain returns the options of a domain in the local replica.
func (o Options) Domain(name string) option.Set {
	s := o.Directory.state
	d, _ := s.domain(s.canonicalDomain(name))
	return d.options
}

// ChangeDomain changes some options of a domain at once. An empty text removes an option.
func (o Options) ChangeDomain(ctx context.Context, domain string, texts map[string]string) error {
	s := o.Directory
	name, err := covey.ParseDomain(domain)
	if err != nil {
		return err
	}
	changes := option.NewSet(texts, s.now())
	if err := changes.Check(); err != nil {
		return err
	}
	if err := checkHostingOptions(changes, s.Level()); err != nil {
		return err
	}
	return s.submit(ctx, setDomainOptions{[]DumpedDomain{{Name: s.state.canonicalDomain(name), Options: changes}}})
}

// unchanged returns the result of a change that has no effect.
func unchanged(ctx context.Context) error {
	if dryrun.Is(ctx) {
		return dryrun.ErrUnchanged
	}
	return nil
}

// storedOptions returns the encoded options of a dumped account, or nil.
func (a *DumpedAccount) storedOptions() []byte {
	i := slices.IndexFunc(a.Authenticators, func(o DumpedAuthenticator) bool { return o.Kind == accountControl && o.Name == optionsControl })
	if i < 0 {
		return nil
	}
	return a.Authenticators[i].Value
}

// NeedsLevelOptions reports whether the page has something that versions below LevelOptions would ignore
// or could not use.
func (d *Dump) NeedsLevelOptions() bool {
	if d.Head != nil && feature.UsesLDAPByUserName(string(d.Head.Texts[accountSourceText])) {
		return true
	}
	ofDomain := func(d DumpedDomain) bool { return len(d.Options) > 0 }
	ofAccount := func(a DumpedAccount) bool { return a.storedOptions() != nil || password.IsYescrypt(a.Hash) }
	return slices.ContainsFunc(d.Domains, ofDomain) || slices.ContainsFunc(d.Accounts, ofAccount) || slices.ContainsFunc(d.Routes, DumpedRoute.isApplication)
}

// checkOptions returns an error if the options of a dumped account are damaged, or if some nodes would
// ignore them.
func checkOptions(accounts []DumpedAccount, level uint32) error {
	for _, a := range accounts {
		set, err := option.Decode(a.storedOptions())
		if err != nil {
			return covey.Errorf(covey.Corrupt, "account %d has invalid options: %v", a.ID, err)
		}
		if set != nil && !feature.Options.On(level) {
			return feature.Options.Err()
		}
	}
	return nil
}

// checkHostingOptions returns an error if some nodes would ignore a plan or a state in a domain's options.
func checkHostingOptions(options option.Set, level uint32) error {
	if (domain{options: options}).isCustomer() {
		return feature.Plans.Require(level)
	}
	return nil
}
