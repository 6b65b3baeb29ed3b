package vcard

import (
	"cmp"
	"slices"
	"strings"
)

// repair converts c to version 3.0 unless it is 4.0, and its text to plain UTF-8. Valid lines keep
// their bytes. It reports whether it had to assume a charset.
func (c *Card) repair() (assumed bool) {
	version := c.first("VERSION")
	legacy := c.Text("VERSION") == "2.1"
	switch {
	case c.Text("VERSION") == "4.0":
		version = NewText("VERSION", "4.0")
	case version.Value != "3.0":
		version = NewText("VERSION", "3.0")
	}
	if len(c.All("VERSION")) != 1 {
		c.remove("VERSION")
		c.Properties = slices.Insert(c.Properties, 0, version)
	}
	c.set(version)
	for i, p := range c.Properties {
		value, guessed := p.Decode()
		assumed = assumed || guessed
		p.legacy = legacy
		c.Properties[i] = p.repaired(withoutForbidden(strings.ReplaceAll(value, "\v", "\n"))) // Office's line break
	}
	return assumed
}

var newlineEscaper = strings.NewReplacer("\r\n", `\n`, "\n", `\n`, "\r", `\n`)

// repaired returns p as a valid line with its decoded value.
func (p Property) repaired(value string) Property {
	params := withoutForbidden(toUTF8(p.params))
	if !p.legacy && value == p.Value && params == p.params && !p.isPrintable() {
		again, rest := cutProperty(p.raw)
		if rest != "" || again.String() != p.String() || toUTF8(p.raw) != p.raw { // a fold may split a character
			p.raw = ""
		}
		return p
	}
	p.params = params
	out := p.without([]string{"ENCODING", "CHARSET"}, nil)
	out.legacy = false
	switch {
	case p.isBinary():
		out.params += ";ENCODING=b"
		value = spaceRemover.Replace(value)
	case p.has("VALUE", "URL"):
		out = out.without([]string{"VALUE"}, nil)
		out.params += ";VALUE=uri"
	case p.legacy:
		value = p.upgrade(value)
	}
	out.Value = newlineEscaper.Replace(value)
	return out
}

// upgrade converts a decoded value from version 2.1, which escapes only semicolons.
func (p Property) upgrade(value string) string {
	switch p.Name {
	case "N", "ADR", "ORG", "X-ANDROID-CUSTOM":
		parts := SplitValue(value, ';')
		for i := range parts {
			parts[i] = p.unescape(parts[i])
		}
		return joinValue(parts, ";")
	case "CATEGORIES":
		return joinValue(strings.FieldsFunc(value, func(r rune) bool { return r == ',' || r == ';' }), ",")
	case "GEO":
		return strings.ReplaceAll(value, ",", ";")
	case "URL", "TEL":
		return value
	}
	return Escape(p.unescape(value))
}

func joinValue(parts []string, separator string) string {
	escaped := make([]string, len(parts))
	for i, part := range parts {
		escaped[i] = Escape(part)
	}
	return strings.Join(escaped, separator)
}

// ensureName adds FN, which every card needs, if it is missing.
func (c *Card) ensureName() {
	if c.Text("FN") == "" {
		name := cmp.Or(c.derivedName(), c.first("EMAIL").plain(), c.first("TEL").plain())
		if name != "" {
			c.SetText("FN", name)
		}
	}
	if c.index("FN") < 0 {
		c.Properties = append(c.Properties, Property{Name: "FN"})
	}
}

func (c *Card) remove(name string) {
	c.Properties = slices.DeleteFunc(c.Properties, func(p Property) bool { return p.Name == name })
}
