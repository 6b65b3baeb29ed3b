package vcard

import (
	"cmp"
	"slices"
	"strings"
)

// Version 3.0 has no groups, so clients use Apple's properties in place of KIND and MEMBER.
const (
	appleKind   = "X-ADDRESSBOOKSERVER-KIND"
	appleMember = "X-ADDRESSBOOKSERVER-MEMBER"
)

// Info is what an index keeps of a card. Its strings do not keep the card in memory.
type Info struct {
	UID, Name  string   // either may be empty
	Addresses  []string // email addresses as written, the preferred one first
	Categories []string
	Group      bool
}

// Describe parses a card, checks that it can be stored in an address book, and summarizes it.
func Describe(data []byte) (Info, error) {
	c, err := Parse(data)
	switch {
	case err != nil:
		return Info{}, err
	case len(c.All("UID")) > 1:
		return Info{}, syntaxError("the vCard has more than one UID")
	case c.index("FN") < 0 && c.Text("VERSION") == "3.0": // 4.0 requires it too, but Thunderbird omits an empty one
		return Info{}, syntaxError("the vCard has no name (FN)")
	}
	return c.Info(), nil
}

// Info summarizes c.
func (c *Card) Info() Info {
	info := Info{
		UID:        strings.Clone(c.Text("UID")),
		Name:       strings.Clone(c.name()),
		Categories: c.categories(),
		Group:      c.isGroup(),
	}
	for _, i := range c.ranked("EMAIL") {
		info.Addresses = append(info.Addresses, strings.Clone(c.Properties[i].plain()))
	}
	return info
}

// ranked returns the indexes of the properties with a name and a value, the preferred one first.
func (c *Card) ranked(name string) (indexes []int) {
	ranks := make(map[int]int)
	for i, p := range c.Properties {
		if p.Name == name && strings.Trim(p.plain(), "; ") != "" {
			indexes = append(indexes, i)
			ranks[i] = p.Rank()
		}
	}
	slices.SortStableFunc(indexes, func(a, b int) int { return ranks[a] - ranks[b] })
	return indexes
}

// plain returns an address or a number, which may be written as a URI.
func (p Property) plain() string {
	text := strings.TrimSpace(p.Text())
	if strings.Contains(text, ": ") { // typed by the user, as in "Tel: 123"
		return text
	}
	return WithoutScheme(WithoutScheme(text, "mailto:"), "tel:")
}

func (c *Card) name() string { return cmp.Or(c.Text("FN"), c.derivedName()) }

func (c *Card) derivedName() string {
	return cmp.Or(FullName(c.first("N").Parts(';')), c.first("ORG").Parts(';')[0], c.Text("NICKNAME"))
}

// FullName formats the parts of an N property: family name, given name, additional names, prefix
// and suffix.
func FullName(parts []string) string {
	var n [5]string
	copy(n[:], parts)
	return singleSpaced(strings.Join([]string{n[3], n[1], n[2], n[0], n[4]}, " "))
}

func singleSpaced(s string) string { return strings.Join(strings.Fields(s), " ") }

func (c *Card) isGroup() bool {
	return strings.EqualFold(c.Text("KIND"), "group") || strings.EqualFold(c.Text(appleKind), "group")
}

func (c *Card) categories() (names []string) {
	seen := map[string]bool{"": true}
	for _, p := range c.All("CATEGORIES") {
		for _, name := range p.Parts(',') {
			if !seen[name] && len(names) <= maxParts {
				seen[name] = true
				names = append(names, strings.Clone(name))
			}
		}
	}
	return names
}
