package directory

import (
	"context"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/wire"
)

const (
	// languagesText names the text with an item "<DOMAIN TAG>" for each domain whose language is not English.
	// See domainTexts.
	languagesText = "domain-languages"

	maxLanguageTag = 35 // bytes; RFC 5646 section 4.4.1
)

// DomainLanguages holds the default languages of domains.
type DomainLanguages struct{ s *Service }

// Languages returns the default languages of the directory's domains.
func (s *Service) Languages() DomainLanguages { return DomainLanguages{s} }

// Of returns the BCP 47 tag of a domain's language, or "" for English.
func (l DomainLanguages) Of(domain string) string {
	if d, active := (domainStore{l.s.state}).lookup(domain); active {
		return d.Language
	}
	return languageIn(l.s.Text(languagesText), domain)
}

func languageIn(list, domain string) string {
	_, rest, _ := strings.Cut(list, "<"+domain+" ")
	tag, _, _ := strings.Cut(rest, ">")
	return tag
}

func languageItem(domain, tag string) string { return "<" + domain + " " + tag + ">" }

// Set sets the language of the notices to a domain's users who have not chosen one.
func (l DomainLanguages) Set(ctx context.Context, domain, tag string) error {
	name, err := covey.ParseDomain(domain)
	if err != nil {
		return err
	}
	lang, err := i18n.Parse(tag)
	if err != nil {
		return err
	}
	if err := feature.DomainLanguage.Require(l.s.Level()); err != nil {
		return err
	}
	c := setLanguage{Domain: l.s.state.canonicalDomain(name)}
	if lang != nil {
		c.Tag = lang.Tag()
	}
	return l.s.submit(ctx, c)
}

// setLanguage sets a domain's language, or with an empty tag removes it. Replicas do not check the tag,
// because their versions may have different languages.
type setLanguage struct{ Domain, Tag string }

func (setLanguage) format() commandFormat { return commandFormat{version19, typeSetLanguage} }

func (setLanguage) changes() dumpChange { return dumpChange{} }

func (c setLanguage) encode(b []byte) []byte {
	return wire.AppendBytes(wire.AppendBytes(b, c.Domain), c.Tag)
}

func readSetLanguage(r *wire.Reader) setLanguage {
	return setLanguage{readText(r, covey.MaxDomain), readText(r, maxLanguageTag)}
}

func (c setLanguage) apply(s *State) (any, error) {
	if _, ok := s.domains[c.Domain]; !ok {
		return errNoSuchDomain(c.Domain), nil
	}
	if rows := (domainStore{s}); rows.active() {
		return nil, rows.update(c.Domain, func(d *DomainSettings) { d.Language = c.Tag })
	}
	list := s.texts[languagesText]
	old := languageIn(list, c.Domain)
	if old == c.Tag {
		return nil, nil
	}
	list = strings.Replace(list, languageItem(c.Domain, old), "", 1)
	if c.Tag != "" {
		list += languageItem(c.Domain, c.Tag)
	}
	if len(list) > MaxText {
		return covey.Errorf(covey.Limit, "too many domains have their own language"), nil
	}
	return SetText{Name: languagesText, Value: list}.apply(s)
}
