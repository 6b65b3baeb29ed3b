package csvlayout

import (
	"regexp"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// A Kind is the meaning of a column.
type Kind uint8

// The kinds of columns. Those from Prefix to Company can supply the contact's name.
const (
	Unknown Kind = iota
	Prefix       // the parts of a name, in display order
	Given
	Middle
	Family
	Suffix
	DisplayName
	Nickname
	Company
	Note
	Phone
	Fax // a phone column that is named as in "Phone (fax)"
	Email
	EmailLabel   // Google: precedes an address, and starts with "*" for the preferred one
	EmailDisplay // Outlook: "Name (address)"; the only place where an Exchange user has an SMTP address
	PhoneLabel   // Google: precedes a number, which may be a fax number
	OtherPerson  // an assistant, manager or relative, whose address is not the contact's
	Unsupported  // may look like the contact's address or phone number, but is something else
)

// maxName is the length in bytes above which a field is not looked up as a column name.
const maxName = 256

// patterns matches normalized column names in English, German, French and Spanish. Outlook's
// "Title" is omitted, because other exporters use it for the job title.
var patterns = [...]*regexp.Regexp{
	Prefix:      oneOf(`(name)?prefix`),
	Given:       oneOf(`(first|given|fore)name|first|vorname|prénom|nombre`),
	Middle:      oneOf(`(middle|additional)name|weiterevornamen|deuxièmeprénom|segundonombre`),
	Family:      oneOf(`(last|family|sur)name|last|nachname|nomdefamille|apellidos?`),
	Suffix:      oneOf(`(name)?suffix`),
	DisplayName: oneOf(`(display|full|contact)?name|anzeigename|nom(àafficher|complet)?|nombre(mostrado|completo)`),
	Nickname:    oneOf(`nickname|spitzname|surnom|apodo`),
	Company:     oneOf(`(company|organi[sz]ation)(name)?|firma|société|organización|empresa`),
	Note:        oneOf(`notes?|comments?|notizen|notas`),
	Phone: oneOf(`(home|work|business|mobile|cell|other|primary|car|companymain)?(tele)?phone(value|number)?|(mobile|cell)(number)?|tel|` +
		`(mobil|weiteres|haupt|auto|funk)?telefon(privat|geschäftlich|firma|nummer)?|tel(privat|dienstlich|geschäftlich|mobil)|mobil|handy(nummer)?|` +
		`(autre|radio|numérode|otro|númerode)?(téléphone|teléfono).*|(numérode)?portable|(númerode|tel)?(móvil|celular)|` +
		`(autre)?t[eé]l(mobile|portable|fixe|bureau|domicile|professionnel|personnel|principal|société|voiture)?`),
	Email: oneOf(`(primary|secondary|home|work|business|personal|other|alternate|contact|primäre|sekundäre)?e?mail(value|address(es)?|adresse)?|emails|` +
		`courriel|adresse(demessagerie|email|électronique(principale|secondaire)?)|(direcciónde|direccióndel)?correo(electrónico)?(principal)?`),
	EmailLabel:   oneOf(`email(type|label)`),
	EmailDisplay: oneOf(`email(displayname|angezeigtername)|nomcompletdeladressedemessagerie`),
	PhoneLabel:   oneOf(`phone(type|label)`),
	Unsupported:  oneOf(`im(address|value)?|(screen|messenger)name|account`),
}

// otherPerson matches within the normalized name of a column about someone other than the contact.
var otherPerson = regexp.MustCompile(`ass?[iy]st[ae]n|se[ckg]r[eé]t[aä]|manager|supervisor|boss|reportsto|assign|owner|` +
	`spouse|partner|parent|mother|father|guardian|relation|emergency|referr|(created|modified|updated|added|invited)by|` +
	`vorgesetzt|empfohlen|responsab|conjoint|ayudante|director|gerente|jefe|c[oóô]n[ijy]uge|menedżer|` +
	`помощник|руководител|супруг|秘書|上司|マネージャ|配偶|助理|经理|經理|主管|비서|관리자|배우자`)

func oneOf(pattern string) *regexp.Regexp { return regexp.MustCompile(`^(?:` + pattern + `)$`) }

// normalize returns the lowercase letters of name, up to any parenthesis. It keeps "@" and U+FFFD
// so that neither an address nor wrongly decoded text matches a column name.
func normalize(name string) string {
	name, _, _ = strings.Cut(norm.NFKC.String(name), "(")
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || r == '@' || r == unicode.ReplacementChar {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

// kindOf looks a column name up in patterns and in the given vocabularies.
func kindOf(name string, in ...vocabulary) Kind {
	if name == "" || len(name) > maxName {
		return Unknown
	}
	key := normalize(name)
	for kind, pattern := range patterns {
		if pattern != nil && pattern.MatchString(key) {
			return Kind(kind)
		}
	}
	for _, v := range in {
		if kind, ok := v.kinds[key]; ok {
			return kind
		}
	}
	if otherPerson.MatchString(key) {
		return OtherPerson
	}
	return Unknown
}
