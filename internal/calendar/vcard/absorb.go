package vcard

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
)

// absorbedAsFields lists the properties that Absorb does not copy line by line.
var absorbedAsFields = []string{"FN", "N", "NOTE", "CATEGORIES", "BDAY", "PHOTO", "KIND", "MEMBER", appleKind, appleMember}

// singular lists other properties of which clients keep only one.
var singular = []string{"ORG", "TITLE", "GENDER", "ANNIVERSARY"}

// Absorb adds the details that only other has, which is a card for the same person. It replaces
// nothing, and returns the names of the properties that it left out because c has another value.
func (c *Card) Absorb(other *Card) (omitted []string) {
	f, from := c.Fields(), other.Fields()
	if !strings.Contains(f.Note, from.Note) {
		appendLine(&f.Note, from.Note)
	}
	for _, name := range from.Categories {
		if !containsFold(f.Categories, name) {
			f.Categories = append(f.Categories, name)
		}
	}
	if from.Birthday != "" && !setOnce(&f.Birthday, from.Birthday) {
		omitted = append(omitted, "BDAY")
	}
	switch {
	case other.index("PHOTO") < 0:
	case c.index("PHOTO") < 0 && from.Photo == nil: // a link
		c.set(other.first("PHOTO"))
	case c.index("PHOTO") < 0:
		f.Photo = from.Photo
	case !bytes.Equal(f.Photo, from.Photo):
		omitted = append(omitted, "PHOTO")
	}
	f.Members = append(f.Members, from.Members...)
	c.Apply(f)
	return append(omitted, c.absorbLines(other)...)
}

func (c *Card) absorbLines(other *Card) (omitted []string) {
	known := make(map[string]bool) // names and identities
	for _, p := range c.Properties {
		if p.isContent() {
			known[p.Name] = true
			known[p.identity()] = true
		}
	}
	groups := make(map[string]string) // the new names of other's groups
	newGroup := c.groupNamer()
	for _, p := range other.Properties {
		switch {
		case !p.isContent(), p.isAnnotation(), slices.Contains(absorbedAsFields, p.Name), known[p.identity()]:
		case slices.Contains(singular, p.Name) && known[p.Name]:
			omitted = append(omitted, p.Name)
		default:
			if group := strings.ToLower(p.Group); group != "" {
				groups[group] = cmp.Or(groups[group], newGroup())
				p.Group = groups[group]
			}
			c.Properties = append(c.Properties, p.without([]string{"PREF"}, []string{"PREF"}))
		}
	}
	for _, p := range other.Properties {
		p.Group = groups[strings.ToLower(p.Group)]
		if p.Group != "" && p.isAnnotation() {
			c.Properties = append(c.Properties, p.WithValue(p.Value))
		}
	}
	return omitted
}

var phonePunctuation = strings.NewReplacer(" ", "", "-", "", "(", "", ")", "", ".", "", "/", "")

// identity is equal for properties that say the same.
func (p Property) identity() string {
	value := strings.ToLower(strings.TrimRight(p.plain(), ";"))
	if p.Name == "TEL" {
		value = phonePunctuation.Replace(value)
	}
	return p.Name + ":" + value
}
