package vcard

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/textclean"
)

// Fields is the part of a card that webmail shows. To edit a card, change what Card.Fields returns
// and pass it to Card.Apply.
type Fields struct {
	Name           string
	Emails, Phones []Entry // the first 100, the preferred one first
	Company, Title string
	Postal         []Postal
	Birthday       string // "1980-02-03" or "--02-03", or else as the client wrote it
	Note           string
	Categories     []string
	Photo          []byte // embedded image, unchecked; see PhotoType. A link to an image is not shown.
	Group          bool
	Members        []string // UIDs as MemberUID returns them, or other URIs such as "mailto:..."
}

// An Entry is an email address or a phone number.
type Entry struct {
	// Label is "", "home", "work", "other", "cell", "main", "pager", "fax", "home fax", "work fax",
	// or the user's own text.
	Label string
	Value string
}

// A Postal is a postal address. Street may have several lines.
type Postal struct {
	Label                                                 string // as in Entry
	POBox, Apartment, Street, City, Region, Code, Country string
}

func postalOf(parts []string) Postal {
	var p [7]string
	copy(p[:], parts)
	return Postal{POBox: p[0], Apartment: p[1], Street: p[2], City: p[3], Region: p[4], Code: p[5], Country: p[6]}
}

func (a Postal) value() string {
	return joinValue([]string{a.POBox, a.Apartment, a.Street, a.City, a.Region, a.Code, a.Country}, ";")
}

// Fields returns the fields of c.
func (c *Card) Fields() Fields {
	f := Fields{
		Name:       c.ownName(),
		Emails:     c.entries("EMAIL"),
		Phones:     c.entries("TEL"),
		Company:    c.first("ORG").Parts(';')[0],
		Title:      c.Text("TITLE"),
		Birthday:   c.birthday(),
		Categories: c.categories(),
		Photo:      c.photo(),
		Group:      c.isGroup(),
	}
	for _, e := range c.entries("ADR") {
		a := postalOf(Property{Value: e.Value}.Parts(';'))
		a.Label = e.Label
		f.Postal = append(f.Postal, a)
	}
	var notes []string
	for _, p := range c.Properties {
		switch {
		case p.Name == "NOTE":
			notes = append(notes, p.Text())
		case p.isMember():
			f.Members = append(f.Members, MemberUID(p.Text()))
		}
	}
	f.Note = tidy(strings.Join(notes, "\n"))
	return f
}

// ownName is empty if FN only repeats the address, for lack of a name.
func (c *Card) ownName() string {
	if c.derivedName() == "" && c.name() == c.first("EMAIL").plain() {
		return ""
	}
	return c.name()
}

func tidy(text string) string { return strings.TrimSpace(textclean.Lines(text)) }

func (f *Fields) hasEmail(address string) bool {
	return slices.ContainsFunc(f.Emails, func(e Entry) bool { return strings.EqualFold(e.Value, address) })
}

// splitAddresses returns the addresses in a field such as "Ann <a@x.example>; b@x.example", and the
// first name in it. What is not an address is returned as written.
func splitAddresses(field string) (name string, addresses []string) {
	for _, text := range addrlist.Split(field) {
		if list, err := addrlist.Parse(text); err == nil && len(list) == 1 {
			name = cmp.Or(name, list[0].Name)
			text = list[0].Address.String()
		}
		addresses = append(addresses, text)
	}
	return name, addresses
}

func (p Property) isMember() bool { return p.Name == "MEMBER" || p.Name == appleMember }

// MemberUID returns the form in which a card's UID and a group's reference to it are equal.
func MemberUID(uid string) string { return WithoutScheme(strings.TrimSpace(uid), "urn:uuid:") }

// ParseBirthday returns a date in the form of Fields.Birthday. It returns text and false if that is
// not an ISO 8601 date with a month and a day.
func ParseBirthday(text string) (date string, ok bool) {
	day, _, _ := strings.Cut(text, "T")
	layout, digits := time.DateOnly, "20060102"
	if strings.HasPrefix(day, "--") {
		layout, digits = "--01-02", "0102"
	}
	t, err := time.Parse(digits, strings.ReplaceAll(day, "-", ""))
	if err != nil || day != t.Format(layout) && strings.TrimPrefix(day, "--") != t.Format(digits) {
		return text, false
	}
	return t.Format(layout), true
}

// Version 3.0 has no dates without a year. Apple writes this one, and names it in a parameter.
const omittedYear, omitYearParam = "1604", "X-APPLE-OMIT-YEAR"

func (c *Card) birthday() string {
	date, ok := ParseBirthday(c.Text("BDAY"))
	if ok && (date[:4] == omittedYear || c.first("BDAY").has(omitYearParam, date[:4])) {
		return "-" + date[4:]
	}
	return date
}

func (c *Card) photo() []byte {
	p := c.first("PHOTO")
	text := p.Text()
	if uri := WithoutScheme(text, "data:"); uri != text {
		_, text, _ = strings.Cut(uri, ",")
	} else if !p.isBase64() {
		return nil
	}
	image, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(spaceRemover.Replace(text), "="))
	if err != nil || len(image) == 0 {
		return nil
	}
	return image
}

// PhotoType returns the media type of a JPEG, PNG, GIF or WebP image, and "" for anything else.
func PhotoType(image []byte) string {
	switch {
	case bytes.HasPrefix(image, []byte("\xff\xd8\xff")):
		return "image/jpeg"
	case bytes.HasPrefix(image, []byte("\x89PNG")):
		return "image/png"
	case bytes.HasPrefix(image, []byte("GIF8")):
		return "image/gif"
	case len(image) >= 12 && string(image[:4]) == "RIFF" && string(image[8:12]) == "WEBP":
		return "image/webp"
	}
	return ""
}
