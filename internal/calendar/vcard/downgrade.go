package vcard

import "strings"

// Downgrade converts a card of version 4.0 to 3.0 (RFC 6350 appendix A), and leaves others alone. What 3.0
// has no form for stays as it is, so that a client can store it again.
func (c *Card) Downgrade() {
	if !c.isVersion4() {
		return
	}
	c.SetText("VERSION", "3.0")
	for i, p := range c.Properties {
		c.Properties[i] = p.downgraded()
	}
	c.ensureName()
	c.ensureStructuredName()
}

func (p Property) downgraded() Property {
	if p.has("PREF", "1") {
		p = p.without([]string{"PREF"}, []string{"PREF"})
		p.params += ";TYPE=pref"
	}
	switch p.Name {
	case "KIND":
		if strings.EqualFold(p.Value, "group") {
			return Property{Name: appleKind, Value: "group"}
		}
	case "MEMBER":
		p.Name = appleMember
		p.raw = ""
	case "TEL":
		return p.without([]string{"VALUE"}, nil).WithValue(WithoutScheme(p.Value, "tel:"))
	case "BDAY":
		return p.downgradedDate()
	case "PHOTO", "LOGO", "SOUND":
		return p.downgradedMedia()
	}
	return p
}

func (p Property) downgradedDate() Property {
	date, ok := ParseBirthday(p.Value)
	if !ok || strings.Contains(p.Value, "T") {
		return p
	}
	p = p.without([]string{"VALUE"}, nil)
	if day, yearless := strings.CutPrefix(date, "-"); yearless {
		p.params += ";" + omitYearParam + "=" + omittedYear
		date = omittedYear + day
	}
	return p.WithValue(date)
}

func (p Property) downgradedMedia() Property {
	if p.isBase64() {
		return p
	}
	p = p.without([]string{"VALUE"}, nil)
	head, content, embedded := strings.Cut(p.Text(), ";base64,")
	if !embedded || WithoutScheme(head, "data:") == head {
		p.params += ";VALUE=uri"
		return p
	}
	p.params += ";ENCODING=b"
	if _, format, ok := strings.Cut(head, "/"); ok {
		p.params += ";TYPE=" + encodeParam(strings.ToUpper(format))
	}
	return p.WithValue(Escape(content))
}
