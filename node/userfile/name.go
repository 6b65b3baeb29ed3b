package userfile

import (
	"cmp"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/listfile"
)

// Recognized names of the columns that hold a person's name.
const (
	fullNameNames = `full name, display name, real name, name [displayName], name.fullName, gecos, cn, common name, anzeigename, vollständiger name, voller name, nom complet, nom d'affichage,
		nombre completo, nombre para mostrar, nombre y apellidos, volledige naam, weergavenaam, nome completo, nome visualizzato, nome e cognome,
		imię i nazwisko, celé jméno, teljes név, fullständigt namn, koko nimi, ad soyad, фио, полное имя, ονοματεπώνυμο, 氏名, 表示名, 姓名, 성명`
	plainNameNames = `name, nom, nombre, naam, nome, jméno, név, namn, navn, nimi, имя, όνομα, 名前, 이름`
	firstNameNames = `first name, given name, first name [givenName], name.givenName, forename, vorname, prénom, voornaam, imię, křestní jméno, keresztnév, förnamn, fornavn, etunimi`
	lastNameNames  = `last name, surname, last name [surname], name.familyName, family name, sn, nachname, familienname, nom de famille, apellido, apellidos, achternaam, cognome, sobrenome, apelido,
		nazwisko, příjmení, vezetéknév, efternamn, efternavn, etternavn, sukunimi, soyad, soyadı, фамилия, επώνυμο`
)

// nameColumns maps kindFullName, kindPlainName, kindFirstName and kindLastName to column indexes.
type nameColumns map[columnKind]int

// findNameColumns finds the name columns among a file's column names, other than the address column.
func findNameColumns(names []string, address int) nameColumns {
	c := make(nameColumns)
	for i, name := range names {
		kind := kindOf(name)
		if _, seen := c[kind]; kind >= kindFullName && !seen && i != address {
			c[kind] = i
		}
	}
	return c
}

// nameColumn returns the layout of a file without a header, if exactly one column other than the
// address and the secret consists mostly of full names.
func (s *fileStats) nameColumn(c columns) nameColumns {
	var found nameColumns
	for i, col := range s.columns {
		if col.names*2 <= col.filled || i == c.address || i == c.secret {
			continue
		}
		if found != nil {
			return nil
		}
		found = nameColumns{kindFullName: i}
	}
	return found
}

// parseName returns the person's name in a row, or "" if there is none.
func parseName(r row, c nameColumns) string {
	text := func(kind columnKind) string {
		if i, ok := c[kind]; ok && !isAddress(r.at(i).text) && r.at(i).text != "NULL" && r.at(i).text != `\N` {
			return listfile.StripFormulaGuards(strings.TrimSpace(r.at(i).text))
		}
		return ""
	}
	_, hasFirst := c[kindFirstName]
	_, hasLast := c[kindLastName]
	plain, first, last := text(kindPlainName), text(kindFirstName), text(kindLastName)
	switch { // next to just one of the two parts, a plain "name" column holds the other, unless it has both
	case hasFirst && !hasLast && !strings.HasPrefix(plain, first+" "):
		plain, last = "", plain
	case hasLast && !hasFirst && !strings.HasSuffix(plain, " "+last):
		plain, first = "", plain
	}
	name := cmp.Or(text(kindFullName), plain, first+" "+last)
	if r.passwd() { // the GECOS field continues with the room and phone numbers
		name, _, _ = strings.Cut(name, ",")
	}
	return name
}

// westernName decodes a name that is not UTF-8 as Windows-1252, and reports whether the result is
// plausible. Text in another script turns into symbols or into long runs of accented letters.
func westernName(raw string) (string, bool) {
	const maxRun = 2
	name, run := listfile.AssumeWindows1252(raw), 0
	for _, r := range name {
		if run++; r <= unicode.MaxASCII {
			run = 0
		} else if run > maxRun || !unicode.In(r, unicode.Lu, unicode.Ll) && !strings.ContainsRune("’–\u00a0", r) {
			return raw, false
		}
	}
	return name, name != raw
}

// cleanName reduces a name to a single line of printable text.
func cleanName(name string) (string, error) {
	if !utf8.ValidString(name) || strings.ContainsRune(name, utf8.RuneError) {
		return "", covey.Errorf(covey.Invalid, "the name is not valid UTF-8; "+encodingAdvice)
	}
	name = strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Cf, r) && !unicode.Is(unicode.Join_Control, r) { // invisible characters from copy and paste
			return -1
		}
		return r
	}, name)
	words := strings.FieldsFunc(strings.TrimSpace(name), func(r rune) bool {
		return unicode.IsSpace(r) && r != '\u3000' // Japanese names are written with an ideographic space
	})
	name = norm.NFC.String(strings.Join(words, " "))
	if err := directory.CheckName(name); err != nil {
		return "", err
	}
	return name, nil
}
