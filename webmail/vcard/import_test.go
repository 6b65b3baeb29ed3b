package vcard

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

const sniffSize = 64 << 10 // the bytes from which the format is detected

func importAll(r io.Reader) (list []Card, err error) {
	_, err = Import(r, func(c Card) error {
		list = append(list, c)
		return nil
	})
	return list, err
}

// The same two contacts are read from each program's export, however the file was saved.
func TestImport(t *testing.T) {
	want := []Card{
		{Name: "Jörg Lee", Addresses: []string{"j@a.example", "old@a.example"}, Phones: []string{"+1 555"}, Note: "a \"b\"\nc"},
		{Name: "Acme Ltd", Addresses: []string{"info@acme.example"}},
	}
	const (
		apple = "BEGIN:VCARD\nVERSION:3.0\nN:Lee;Jörg;;;\nitem1.EMAIL;type=INTERNET:old@a.example\nitem2.EMAIL;type=INTERNET;type=pref:j@a.example\n" +
			"TEL:+1 555\nNOTE:a \"b\"\\nc\nPHOTO;ENCODING=b:QUJD\n QUJD\nEND:VCARD\n"
		company = "BEGIN:VCARD\nN:;;;;\nFN:\nORG:Acme Ltd;Sales\nEMAIL:info@acme.example\nEND:VCARD\n"
		note    = "\"a \"\"b\"\"\nc\""
	)
	files := map[string]string{
		"Apple":           apple + company,
		"4.0":             strings.NewReplacer("type=INTERNET:", "PREF=2:", "type=pref", "PREF=1").Replace(apple) + company,
		"list of types":   strings.Replace(apple, "type=INTERNET;type=pref", `TYPE="home,pref"`, 1) + company,
		"2.1":             strings.NewReplacer("type=pref", "PREF", "N:Lee;Jörg", "N;CHARSET=Windows-1252;ENCODING=QUOTED-PRINTABLE:Lee;J=F6=\nrg").Replace(apple) + company,
		"agent":           strings.Replace(apple, "TEL:", "AGENT:\nBEGIN:VCARD\nEMAIL:agent@a.example\nEND:VCARD\nTEL:", 1) + company,
		"trailing spaces": strings.ReplaceAll(apple+company, "\n", " \n"),
		"indented":        "Contacts\n  " + strings.ReplaceAll(apple+company, "\n", "\n  "),
		"concatenated":    strings.TrimSpace(apple) + company,
		"no first END":    strings.TrimSuffix(apple, "END:VCARD\n") + company,
		"no END":          strings.ReplaceAll(apple+company, "END:VCARD\n", ""),
		"no second BEGIN": apple + strings.TrimPrefix(company, "BEGIN:VCARD\n"),
	}
	for name, text := range map[string]string{
		"Google": "First Name,Middle Name,Last Name,Phonetic First Name,Organization Name,Notes,E-mail 1 - Label,E-mail 1 - Value,E-mail 2 - Label,E-mail 2 - Value,Phone 1 - Label,Phone 1 - Value\n" +
			"Jörg,,Lee,x,Works," + note + ",Other,old@a.example,* Home,j@a.example,Mobile,+1 555\n,,,,Acme Ltd,,,info@acme.example,,,,\n",
		"old Google": "Name,Given Name,Family Name,Notes,E-mail 1 - Type,E-mail 1 - Value,Phone 1 - Value,Organization 1 - Name\n" +
			"Jörg Lee,Jörg,Lee," + note + ",* ,j@a.example ::: old@a.example,+1 555,\n,,,,,info@acme.example,,Acme Ltd\n",
		"Outlook": `"Title","First Name","Last Name","Company","Business Fax","Mobile Phone","E-mail Address","E-mail Type","E-mail Display Name","E-mail 2 Address","Notes"` + "\n" +
			`"","Jörg","Lee","","9","+1 555","/o=Org/cn=j","EX","J (j@a.example)","old@a.example",` + note + "\n" + `,,,"Acme Ltd",,,"info@acme.example","SMTP"`,
		"German Outlook, from Excel": "sep=,\nKontakte\n\nVorname,Nachname,Firma,Mobiltelefon,E-Mail-Adresse,E-Mail 2: Adresse,Notizen\n" +
			"Jörg,Lee,,+1 555,j@a.example,old@a.example," + note + "\n,,,,,,\n,,Acme Ltd,,info@acme.example,,\n\n",
		"French Outlook": "Prénom,Nom,Société ,Télécopie (bureau),Télex,Tél. mobile,Adresse de messagerie,Adresse de messagerie 2,Notes\n" +
			"Jörg,Lee,,8,9,+1 555,j@a.example,old@a.example," + note + "\n,,Acme Ltd,,,,info@acme.example,,\n",
		"Thunderbird": "First Name,Last Name,Display Name,Primary Email,Secondary Email,Mobile Number,Organization,Notes\n" +
			"J,L,Jörg Lee,j@a.example,old@a.example,+1 555,," + note + "\n,,info@acme.example,info@acme.example,,,Acme Ltd,\n",
	} {
		for _, delimiter := range []string{",", ";", "\t"} {
			files[name+" with "+delimiter] = strings.ReplaceAll(text, ",", delimiter)
		}
	}
	encodings := []encoding.Encoding{
		unicode.UTF8, unicode.UTF8BOM, charmap.Windows1252, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		unicode.UTF16(unicode.BigEndian, unicode.UseBOM), unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM),
	}
	for name, text := range files {
		for _, enc := range encodings {
			for _, end := range []string{"\r\n", "\n", "\r"} {
				file, err := enc.NewEncoder().String(strings.ReplaceAll(text, "\n", end))
				if err != nil {
					t.Fatal(err)
				}
				got, err := importAll(strings.NewReader(file))
				if diff := cmp.Diff(want, got); diff != "" || err != nil {
					t.Fatalf("%s, %v, %q: error %v (-want +got):\n%s", name, enc, end, err, diff)
				}
			}
		}
	}
}

func TestBackslashesInVersion21(t *testing.T) {
	const note, version = `NOTE:C:\new \\host\Name` + "\n", "VERSION:2.1\n"
	want := []Card{{Name: `A;B\n`, Note: `C:\new \\host\Name`}}
	for _, start := range []string{version + note, note + version} {
		got, err := importAll(strings.NewReader("BEGIN:VCARD\n" + start + `N:A\;B\n` + "\nEND:VCARD\n"))
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%q: error %v (-want +got):\n%s", start, err, diff)
		}
	}
}

func TestImportNamesTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"":                    "no vCards",
		"PK\x03\x04":          "no vCards",
		"Name,Phone\nAnn,1\n": "email column",
		"Name,Email\nAnn,a@a.example\n\"Bob,b@a.example\n":     "Line 3 ",
		"Name,Email\n\"Ann,a@a.example\n\"Bob\",b@a.example\n": "Line 2 ",
	} {
		_, err := importAll(strings.NewReader(text))
		if !errors.As(err, new(FormatError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want %q", text, err, want)
		}
	}
	broken := errors.New("connection lost")
	for _, start := range []string{"", "BEGIN:VCARD\n" + strings.Repeat("X:y\n", sniffSize), "Email\n" + strings.Repeat("\n", sniffSize)} {
		if _, err := importAll(io.MultiReader(strings.NewReader(start), iotest.ErrReader(broken))); !errors.Is(err, broken) {
			t.Errorf("%.20q and a read error: %v", start, err)
		}
	}
}

func FuzzImport(f *testing.F) {
	f.Add("\x96\xbc,\x90\xa9,x\na,b,c@d.example\n")
	f.Add("a,b,,,c@d.example" + strings.Repeat(",", 32))
	f.Add("Name;E-mail\r\n\"a\"\"\nb\";a@b ::: c@d\r\n")
	f.Add("\xff\xfeE\x00m\x00a\x00i\x00l\x00\n\x00a\x00")
	f.Add(" BEGIN:VCARD\rBEGIN:VCARD\nEND:VCARDEND:VCARD x")
	f.Fuzz(func(t *testing.T, text string) {
		list, err := importAll(strings.NewReader(text))
		if err != nil && !errors.As(err, new(FormatError)) {
			t.Errorf("error %v", err)
		}
		for _, c := range list {
			if len(c.Addresses) > maxList || len(c.Phones) > maxList {
				t.Errorf("card with %d addresses and %d phone numbers", len(c.Addresses), len(c.Phones))
			}
		}
	})
}
