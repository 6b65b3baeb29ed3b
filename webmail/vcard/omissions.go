package vcard

import (
	"regexp"
	"slices"
	"strings"
)

// maxFieldName limits the bytes of a column or property name in a Report.
const maxFieldName = 80

var (
	propertyName = regexp.MustCompile(`^[A-Z][A-Z0-9_-]*$`)
	// metadata matches the properties that describe the card and not the person.
	metadata = regexp.MustCompile(`^(BEGIN|END|UID|REV|PRODID|KIND|CLASS|PROFILE|SOURCE|CLIENTPIDMAP|SORT-STRING|` +
		`X-AB(LABEL|ADR|UID|SHOWAS)|X-MS-OL-.*|X-MOZILLA-HTML|X-IMAGE(TYPE|HASH))$`)
)

// omissions lists up to maxList distinct vCard properties that a Card has no field for.
type omissions []string

// add records a property, unless the user loses nothing with it.
func (o *omissions) add(name, value string) {
	if strings.Trim(value, "; ") == "" || len(name) > maxFieldName {
		return
	}
	if propertyName.MatchString(name) && !metadata.MatchString(name) {
		o.insert(name)
	}
}

func (o *omissions) insert(name string) {
	if len(*o) < maxList && !slices.Contains(*o, name) {
		*o = append(*o, strings.Clone(name))
	}
}

// addCard records what b leaves out. The company or nickname is kept only as the card's name.
func (o *omissions) addCard(b *builder, name string) {
	if b.company != name {
		o.add("ORG", b.company)
	}
	if b.nickname != name {
		o.add("NICKNAME", b.nickname)
	}
	for _, property := range b.omitted {
		o.insert(property)
	}
}
