package dav

import (
	"cmp"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/calendar/vcard"
)

func reportAddressQuery(q *request, top *resource, body *element) error {
	f, err := parseFilter(body, addressBooks)
	if err != nil {
		return err
	}
	if f.tests() != len(f.props) {
		return violates(addressBooks.badFilter, "a filter consists of prop-filter elements")
	}
	return runQuery(q, top, body, func(r *resource) (bool, error) {
		if len(f.props) == 0 {
			return true, nil
		}
		card, err := parseObject(q, r, vcard.Parse)
		if err != nil {
			return false, err
		}
		return combine(f.props, f.all, func(p *filter) bool { return matchCard(p, card) }), nil
	})
}

// matchCard evaluates a prop-filter. A name without a group matches the property in any group.
func matchCard(f *filter, card *vcard.Card) bool {
	named := card.All(f.name)
	if group, name, ok := strings.Cut(f.name, "."); ok {
		named = slices.DeleteFunc(card.All(name), func(p vcard.Property) bool { return !strings.EqualFold(p.Group, group) })
	}
	return matchesAny(f, slices.Values(named), func(p vcard.Property) []bool {
		values := []string{p.Text()}
		if p.Name == "CATEGORIES" || p.Name == "NICKNAME" {
			values = append(values, p.Parts(',')...)
		}
		return f.testProperty(values, p.Param)
	})
}

// addressView parses an address-data element (RFC 6352 section 10.4).
func addressView(q *request, e *element) view {
	version := e.attr("version")
	downgrade := version == "3.0" || version == "" && needsVersion3(q)
	partial := e.child("CR:prop") != nil
	if !downgrade && !partial {
		return nil
	}
	return func(q *request, r *resource) ([]byte, error) {
		card, err := parseObject(q, r, vcard.Parse)
		if err != nil {
			return nil, err
		}
		if downgrade {
			card.Downgrade()
		}
		if partial {
			card.Properties = selectProperties(card, e)
		}
		return card.Encode(), nil
	}
}

func selectProperties(card *vcard.Card, e *element) (kept []vcard.Property) {
	for _, p := range card.Properties {
		prop := cmp.Or(childNamed(e, "CR:prop", p.Name), childNamed(e, "CR:prop", p.Group+"."+p.Name))
		if prop.attr("novalue") == "yes" {
			p = p.WithValue("")
		}
		if prop != nil || p.Name == "VERSION" { // parsers need the version to read the rest
			kept = append(kept, p)
		}
	}
	return kept
}
