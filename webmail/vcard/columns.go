package vcard

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// A column is the meaning of a CSV column.
type column uint8

const (
	ignoredColumn column = iota
	prefixColumn         // the parts of a name, in display order
	givenColumn
	middleColumn
	familyColumn
	suffixColumn
	displayNameColumn
	nicknameColumn
	companyColumn
	noteColumn
	phoneColumn
	emailColumn
	emailLabelColumn   // Google: precedes an address, and starts with "*" for the preferred one
	emailDisplayColumn // Outlook: "Name (address)"; the only place where an Exchange user has an SMTP address
)

// columnNames holds the patterns for column names, which are lowercased and stripped of non-letters
// before matching. They cover Google, Outlook and Thunderbird in English, German, French and
// Spanish. Outlook's "Title" is omitted, because other exporters use it for the job title.
var columnNames = [...]*regexp.Regexp{
	prefixColumn:      oneOf(`(name)?prefix`),
	givenColumn:       oneOf(`(first|given|fore)name|first|vorname|prénom|nombre`),
	middleColumn:      oneOf(`(middle|additional)name|weiterevornamen|deuxièmeprénom|segundonombre`),
	familyColumn:      oneOf(`(last|family|sur)name|last|nachname|nomdefamille|apellidos?`),
	suffixColumn:      oneOf(`(name)?suffix`),
	displayNameColumn: oneOf(`(display|full|contact)?name|anzeigename|nom(àafficher|complet)?|nombre(mostrado|completo)`),
	nicknameColumn:    oneOf(`nickname|spitzname|surnom|apodo`),
	companyColumn:     oneOf(`(company|organi[sz]ation)(name)?|firma|société|organización|empresa`),
	noteColumn:        oneOf(`notes?|comments?|notizen|notas`),
	phoneColumn: oneOf(`(home|work|business|mobile|cell|other|primary|car|companymain)?(tele)?phone(value|number)?|(mobile|cell)(number)?|tel|` +
		`(mobil|weiteres|haupt|auto|funk)?telefon(privat|geschäftlich|firma|nummer)?|tel(privat|dienstlich|geschäftlich|mobil)|mobil|handy(nummer)?|` +
		`(autre|radio|numérode|otro|númerode)?(téléphone|teléfono).*|(numérode)?portable|(númerode|tel)?(móvil|celular)|` +
		`(autre)?t[eé]l(mobile|portable|fixe|bureau|domicile|professionnel|personnel|principal|société|voiture)?`),
	emailColumn: oneOf(`(primary|secondary|home|work|business|personal|other|alternate|contact|primäre|sekundäre)?e?mail(value|address(es)?|adresse)?|emails|` +
		`courriel|adresse(demessagerie|email|électronique(principale|secondaire)?)|(direcciónde|direccióndel)?correo(electrónico)?(principal)?`),
	emailLabelColumn:   oneOf(`email(type|label)`),
	emailDisplayColumn: oneOf(`email(displayname|angezeigtername)|nomcompletdeladressedemessagerie`),
}

func oneOf(pattern string) *regexp.Regexp { return regexp.MustCompile(`^(?:` + pattern + `)$`) }

// A header is the row that names the columns.
type header struct {
	names   []string
	columns []column
}

func newHeader(names []string) header {
	h := header{names: names, columns: make([]column, len(names))}
	for i, name := range names {
		name, _, _ = strings.Cut(strings.ToLower(name), "(")
		name = strings.Map(func(r rune) rune {
			if unicode.IsLetter(r) || r == '@' { // keep "@" so that an address never matches a column name
				return r
			}
			return -1
		}, name)
		h.columns[i] = column(max(0, slices.IndexFunc(columnNames[:], func(re *regexp.Regexp) bool { return re != nil && re.MatchString(name) })))
	}
	// If there is a given name column but no family name column, "Name" or "Nom" is the family
	// name.
	if i := slices.Index(h.columns, displayNameColumn); i >= 0 && slices.Contains(h.columns, givenColumn) && !slices.Contains(h.columns, familyColumn) {
		h.columns[i] = familyColumn
	}
	return h
}

// score returns the number of recognized columns, or 0 if there is no email column.
func (h header) score() (n int) {
	if !slices.Contains(h.columns, emailColumn) {
		return 0
	}
	for _, c := range h.columns {
		if c != ignoredColumn {
			n++
		}
	}
	return n
}

// googleSeparator separates multiple values in one field.
const googleSeparator = ":::"

func (h header) card(row []string) Card {
	var b builder
	var first [emailColumn]string // the first value for each kind of column
	rank := unranked
	for i, value := range row[:min(len(row), len(h.columns))] {
		switch c := h.columns[i]; c {
		case emailLabelColumn:
			if rank = unranked; strings.HasPrefix(value, "*") {
				rank = 1
			}
		case emailColumn:
			for address := range strings.SplitSeq(value, googleSeparator) {
				if !strings.HasPrefix(strings.ToLower(address), "/o=") { // skip Exchange's internal X.500 addresses
					b.addresses.add(withoutScheme(strings.TrimSpace(address), "mailto:"), rank)
				}
			}
		case emailDisplayColumn:
			if at := strings.LastIndexByte(value, '('); at >= 0 && len(b.addresses) == 0 && strings.Contains(value[at:], "@") {
				b.addresses.add(strings.Trim(value[at:], "() "), unranked)
			}
		case phoneColumn:
			for phone := range strings.SplitSeq(value, googleSeparator) {
				b.phones.add(strings.TrimSpace(phone), unranked)
			}
		case noteColumn:
			b.addNote(value)
		default:
			first[c] = cmp.Or(first[c], value)
		}
	}
	name := first[prefixColumn : suffixColumn+1]
	if strings.HasPrefix(first[familyColumn], first[givenColumn]+" ") { // "Name" was the whole name after all
		name = first[familyColumn : suffixColumn+1]
	}
	b.fullName = strings.Join(strings.Fields(strings.Join(name, " ")), " ")
	b.displayName, b.company, b.nickname = first[displayNameColumn], first[companyColumn], first[nicknameColumn]
	return b.card()
}
