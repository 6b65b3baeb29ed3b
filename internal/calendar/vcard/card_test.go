package vcard

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
)

func wrap(version, lines string) string {
	return strings.ReplaceAll("BEGIN:VCARD\nVERSION:"+version+"\n"+lines+"\nEND:VCARD\n", "\n", "\r\n")
}

var (
	apple = wrap("3.0", `UID:1
N:van Dam;Zoë;Mia;Dr.;
FN:Dr. Zoë van Dam
ORG:Acme\, Inc.;Sales
item1.EMAIL;type=INTERNET:old@a.example
item1.X-ABLabel:_$!<Other>!$_
EMAIL;type=WORK;type=pref:z@a.example
TEL;type=WORK;type=FAX:1
item2.TEL;X-ID="a:b;c":2
item2.X-ABLabel:Boat
item3.ADR;type=HOME:;;1 Road\nBack;Rome;;001;Italy
item3.X-ABADR:it
BDAY;X-APPLE-OMIT-YEAR=1604:1604-02-29
note:one\ntw
 o
CATEGORIES:A\,B,C
PHOTO;ENCODING=b;TYPE=JPEG:/9j/
X-PET:Rex`)
	android = wrap("2.1", `N;CHARSET=UTF-8;ENCODING=QUOTED-PRINTABLE:B=C3=A4r;J=C3=
=B6rg;;;
TEL;CELL;PREF:1
NOTE;QUOTED-PRINTABLE:C:\new, a=0D=0Ab
PHOTO;ENCODING=BASE64;JPEG:/9j/
    QUJD
`)
	team = wrap("4.0", "UID:t\nFN:Team\nKIND:group\nMEMBER:urn:uuid:1\nTEL;VALUE=uri;TYPE=\"voice,home\":tel:+1")
)

func mustParse(t *testing.T, text string) *Card {
	t.Helper()
	c, err := Parse([]byte(text))
	if err != nil {
		t.Fatalf("%.500q: %v", text, err)
	}
	return c
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestDescribe(t *testing.T) {
	for text, want := range map[string]Info{
		apple:                    {UID: "1", Name: "Dr. Zoë van Dam", Addresses: []string{"z@a.example", "old@a.example"}, Categories: []string{"A,B", "C"}},
		android:                  {Name: "Jörg Bär"},
		bom + "\n" + team + "\n": {UID: "t", Name: "Team", Group: true},
		strings.TrimSpace(wrap("3.0", "FN:\n"+appleKind+":GROUP")): {Group: true},
	} {
		got, err := Describe([]byte(text))
		equal(t, err, nil)
		equal(t, got, want)
		equal(t, string(mustParse(t, text).Encode()), text)
	}
}

func TestDescribeNamesTheCause(t *testing.T) {
	for _, x := range []struct{ text, cause string }{
		{"", "start with"},
		{apple + apple, "exactly one"},
		{strings.TrimSuffix(apple, endLine+"\r\n"), "end with"},
		{wrap("5.0", "FN:a"), "VERSION"},
		{wrap("3.0", "N:a"), "FN"},
		{wrap("3.0", "FN:a\nUID:1\nUID:2"), "UID"},
		{wrap("3.0", "FN:a\nsee this: b"), "Line 4"},
		{wrap("3.0", "FN:\xe9"), "UTF-8"},
		{wrap("3.0", "FN:\v"), "control"},
		{wrap("3.0", "FN:\uffff"), "control"},
		{wrap("3.0", "FN:"+strings.Repeat("a", MaxSize)), "larger"},
		{wrap("3.0", strings.Repeat("FN:a\n", maxProperties)), "too many"},
	} {
		_, err := Describe([]byte(x.text))
		if !errors.Is(err, ErrSyntax) || !errors.Is(err, covey.Invalid) || !strings.Contains(covey.BoundOf(err, ""), x.cause) {
			t.Errorf("%.80q: got %v, want %q", x.text, err, x.cause)
		}
	}
}

func TestParams(t *testing.T) {
	p := parseProperty(`g.tel;type="a,b";HOME;x="c,;:^'",d:1\,2`)
	equal(t, p.Params(), []Param{{"TYPE", []string{"a", "b"}}, {"TYPE", []string{"HOME"}}, {"X", []string{`c,;:"`, "d"}}})
	equal(t, []string{p.Group, p.Name, p.Text()}, []string{"g", "TEL", "1,2"})
}

func FuzzParse(f *testing.F) {
	for _, text := range []string{apple, android, team} {
		f.Add(text, "a;\r\nEND:VCARD\x00")
	}
	f.Fuzz(func(t *testing.T, text, input string) {
		c, err := Parse([]byte(text))
		if err != nil {
			return
		}
		if c.Text("VERSION") != "2.1" && c.index("FN") >= 0 {
			c.Apply(c.Fields())
		}
		equal(t, string(c.Encode()), text)
		entries, list := []Entry{{input, input}}, []string{input}
		c.Apply(Fields{Name: input, Emails: entries, Phones: entries, Birthday: input, Note: input, Categories: list, Members: list})
		c.Absorb(mustParse(t, apple))
		mustParse(t, string(c.Encode()))
	})
}
