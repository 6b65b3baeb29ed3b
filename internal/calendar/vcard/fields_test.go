package vcard

import (
	"slices"
	"strings"
	"testing"
)

func TestFields(t *testing.T) {
	equal(t, mustParse(t, apple).Fields(), Fields{
		Name: "Dr. Zoë van Dam", Company: "Acme, Inc.", Birthday: "--02-29", Note: "one\ntwo",
		Emails:     []Entry{{"work", "z@a.example"}, {"other", "old@a.example"}},
		Phones:     []Entry{{"work fax", "1"}, {"Boat", "2"}},
		Postal:     []Postal{{Label: "home", Street: "1 Road\nBack", City: "Rome", Code: "001", Country: "Italy"}},
		Categories: []string{"A,B", "C"},
		Photo:      []byte("\xff\xd8\xff"),
	})
}

// changes lists the lines that were removed and added.
func changes(before string, c *Card) string {
	var list []string
	only := func(mark, a, b string) {
		for line := range strings.SplitSeq(a, "\r\n") {
			if !slices.Contains(strings.Split(b, "\r\n"), line) {
				list = append(list, mark+line)
			}
		}
	}
	only("-", before, string(c.Encode()))
	only("+", string(c.Encode()), before)
	return strings.Join(list, " ")
}

func TestApplyChangesOnlyEditedLines(t *testing.T) {
	nameless := wrap("3.0", "N:;;;;\nFN:a@x\nEMAIL:a@x")
	for _, x := range []struct {
		card string
		edit func(*Fields)
		want string
	}{
		{apple, func(f *Fields) { f.Name = "Dr. Zoe van Dam" }, "-N:van Dam;Zoë;Mia;Dr.; -FN:Dr. Zoë van Dam +N:van Dam;Zoe;Mia;Dr.; +FN:Dr. Zoe van Dam"},
		{apple, func(f *Fields) { f.Company = "A;B" }, `-ORG:Acme\, Inc.;Sales +ORG:A\;B;Sales`},
		{apple, func(f *Fields) { f.Phones[1].Value = "3" }, `-item2.TEL;X-ID="a:b;c":2 +item2.TEL;X-ID="a:b;c":3`},
		{apple, func(f *Fields) { f.Phones[1].Label = "cell" }, `-item2.TEL;X-ID="a:b;c":2 -item2.X-ABLabel:Boat +item2.TEL;X-ID="a:b;c";TYPE=CELL:2`},
		{apple, func(f *Fields) { f.Phones = append(f.Phones, Entry{"Hut", "4"}) }, "+item4.TEL:4 +item4.X-ABLabel:Hut"},
		{apple, func(f *Fields) { slices.Reverse(f.Emails) }, "-EMAIL;type=WORK;type=pref:z@a.example +EMAIL;TYPE=WORK:z@a.example"},
		{apple, func(f *Fields) { f.Postal = nil }, `-item3.ADR;type=HOME:;;1 Road\nBack;Rome;;001;Italy -item3.X-ABADR:it`},
		{apple, func(f *Fields) { f.Birthday = "1980-02-29" }, "-BDAY;X-APPLE-OMIT-YEAR=1604:1604-02-29 +BDAY:1980-02-29"},
		{apple, func(f *Fields) { f.Photo = nil }, "-PHOTO;ENCODING=b;TYPE=JPEG:/9j/"},
		{team, func(f *Fields) { f.Photo = []byte("GIF89a") }, "+PHOTO:data:image/gif;base64,R0lGODlh"},
		{team, func(f *Fields) { f.Birthday = "--02-03" }, "+BDAY:--0203"},
		{team, func(f *Fields) { f.Members = []string{"2", "mailto:a@x"} }, "-MEMBER:urn:uuid:1 +MEMBER:urn:uuid:2 +MEMBER:mailto:a@x"},
		{team, func(f *Fields) { f.Phones[0].Value = "1 2" }, `-TEL;VALUE=uri;TYPE="voice,home":tel:+1 +TEL;TYPE=voice;TYPE=home:1 2`},
		{nameless, func(f *Fields) { f.Emails[0].Value = "b@x" }, "-FN:a@x -EMAIL:a@x +EMAIL:b@x +FN:b@x"},
		{nameless, func(f *Fields) { f.Birthday = "--02-03" }, "+BDAY;X-APPLE-OMIT-YEAR=1604:1604-02-03"},
	} {
		c := mustParse(t, x.card)
		f := c.Fields()
		x.edit(&f)
		c.Apply(f)
		equal(t, changes(x.card, c), x.want)
		equal(t, mustParse(t, string(c.Encode())).Fields(), f)
	}
}

func TestAbsorb(t *testing.T) {
	c := mustParse(t, apple)
	other := mustParse(t, wrap("4.0", "UID:2\nFN:Z\nEMAIL:Z@a.example\nTEL:(1)\nitem1.TEL;PREF=1:5\nitem1.X-ABLabel:Hut\nORG:Other\nBDAY:19800101\nX-CAR:Red"))
	for range 2 {
		equal(t, c.Absorb(other), []string{"BDAY", "ORG"})
		equal(t, changes(apple, c), "+item4.TEL:5 +X-CAR:Red +item4.X-ABLabel:Hut")
	}
}
