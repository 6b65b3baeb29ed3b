package vcard

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"slices"
	"strings"
)

// Apply changes the lines whose fields differ from f, and keeps all others. It skips empty entries.
// A card of version 2.1 becomes 3.0.
func (c *Card) Apply(f Fields) {
	if c.Text("VERSION") == "2.1" {
		c.repair()
	}
	old := c.Fields()
	renamed := f.Name != old.Name || c.index("FN") < 0
	if f.Name != old.Name {
		c.setStructuredName(f)
		c.SetText("FN", f.Name)
	}
	c.setEntries("EMAIL", f.Emails)
	c.setEntries("TEL", f.Phones)
	var postal []Entry
	for _, a := range f.Postal {
		postal = append(postal, Entry{Label: a.Label, Value: a.value()})
	}
	c.setEntries("ADR", postal)
	if f.Company != old.Company {
		parts := c.first("ORG").Parts(';') // the others are departments
		parts[0] = f.Company
		c.set(c.first("ORG").WithValue(joinValue(parts, ";")))
	}
	if f.Title != old.Title {
		c.SetText("TITLE", f.Title)
	}
	if f.Birthday != old.Birthday {
		c.setBirthday(f.Birthday)
	}
	if tidy(f.Note) != old.Note {
		c.setOnly("NOTE", Escape(tidy(f.Note)))
	}
	if !slices.Equal(f.Categories, old.Categories) {
		c.setOnly("CATEGORIES", joinValue(f.Categories, ","))
	}
	if !bytes.Equal(f.Photo, old.Photo) {
		c.setPhoto(f.Photo)
	}
	if f.Group != old.Group {
		c.setKind(f.Group)
	}
	c.setMembers(f.Members)
	if f.Name == "" && c.ownName() != "" { // FN may be an address that was just removed
		c.remove("FN")
		renamed = true
	}
	if renamed {
		c.ensureName()
		c.ensureStructuredName()
	}
}

func (c *Card) isVersion4() bool { return c.Text("VERSION") == "4.0" }

// setOnly replaces all properties with a name by one.
func (c *Card) setOnly(name, value string) {
	p := c.first(name).WithValue(value)
	if len(c.All(name)) > 1 {
		c.remove(name)
	}
	c.set(p)
}

// ensureStructuredName adds N, which version 3.0 requires.
func (c *Card) ensureStructuredName() {
	if c.index("N") < 0 && !c.isVersion4() {
		c.setStructuredName(c.Fields())
	}
}

// setStructuredName makes N agree with f.Name, because phones show N and ignore FN. The parts that
// are still in the name keep their role.
func (c *Card) setStructuredName(f Fields) {
	const family, given, middle, prefix, suffix = 0, 1, 2, 3, 4
	var old, parts [5]string
	copy(old[:], c.first("N").Parts(';'))
	rest := singleSpaced(f.Name)
	take := func(part int, cut func(s, affix string) (string, bool), affix string) {
		if s, ok := cut(rest, affix); ok && parts[part] == "" {
			parts[part] = strings.TrimSpace(affix)
			rest = strings.Trim(s, ", ")
		}
	}
	switch {
	case f.Group:
		parts[family] = rest
	case rest != "" && rest != f.Company:
		take(prefix, strings.CutPrefix, old[prefix]+" ")
		take(suffix, strings.CutSuffix, " "+old[suffix])
		if before, _, ok := strings.Cut(rest, ", "); ok {
			take(family, strings.CutPrefix, before)
		}
		take(family, strings.CutSuffix, " "+old[family])
		take(family, strings.CutPrefix, old[family]+" ")
		if i := strings.LastIndexByte(rest, ' '); i >= 0 {
			take(family, strings.CutSuffix, rest[i:])
		}
		take(middle, strings.CutSuffix, " "+old[middle])
		parts[given] = rest
		for _, part := range []int{middle, prefix, suffix} {
			if !strings.Contains(c.name(), old[part]) { // it was not shown, so the user did not remove it
				parts[part] = old[part]
			}
		}
	}
	c.set(c.first("N").WithValue(joinValue(parts[:], ";")))
}

func (c *Card) setBirthday(text string) {
	date, ok := ParseBirthday(text)
	p := NewText("BDAY", date)
	switch {
	case !ok:
		p.params = ";VALUE=text"
	case c.isVersion4():
		p.Value = date[:2] + strings.ReplaceAll(date[2:], "-", "")
	case strings.HasPrefix(date, "--"):
		p.params = ";" + omitYearParam + "=" + omittedYear
		p.Value = omittedYear + date[1:]
	}
	c.set(p)
}

func (c *Card) setPhoto(image []byte) {
	mediaType := cmp.Or(PhotoType(image), "image/jpeg")
	p := Property{Name: "PHOTO", Value: base64.StdEncoding.EncodeToString(image)}
	switch {
	case len(image) == 0:
	case c.isVersion4():
		p.Value = "data:" + mediaType + ";base64," + p.Value
	default:
		p.params = ";ENCODING=b;TYPE=" + strings.ToUpper(strings.TrimPrefix(mediaType, "image/"))
	}
	c.set(p)
	c.remove("X-IMAGEHASH") // Apple's checksum of the old image
}

func (c *Card) setKind(group bool) {
	c.remove("KIND")
	c.remove(appleKind)
	switch {
	case group && c.isVersion4():
		c.SetText("KIND", "group")
	case group:
		c.SetText(appleKind, "group")
	}
}

func (c *Card) setMembers(members []string) {
	written := make(map[string]bool) // has a key for every wanted member
	for _, uid := range members {
		written[uid] = false
	}
	c.Properties = slices.DeleteFunc(c.Properties, func(p Property) bool {
		if !p.isMember() {
			return false
		}
		uid := MemberUID(p.Text())
		_, wanted := written[uid]
		if wanted {
			written[uid] = true
		}
		return !wanted
	})
	name := appleMember
	if c.index("KIND") >= 0 {
		name = "MEMBER"
	}
	for _, uid := range members {
		if written[uid] {
			continue
		}
		written[uid] = true
		if !strings.Contains(uid, ":") {
			uid = "urn:uuid:" + uid
		}
		c.Properties = append(c.Properties, NewText(name, uid))
	}
}
