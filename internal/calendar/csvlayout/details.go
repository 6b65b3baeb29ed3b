package csvlayout

import (
	"regexp"
	"strings"
	"time"
)

// A Detail is the meaning of a column whose Kind is Unknown. Details do not affect detection.
type Detail uint8

// The details. Those from POBox to AddressLabel belong to a postal address.
const (
	NoDetail Detail = iota
	POBox           // the parts of an address, in the order of a vCard
	Apartment
	Street
	City
	Region
	PostalCode
	Country
	WholeAddress // Google: repeats the parts
	AddressLabel
	JobTitle
	Department
	Birthday
	BirthYear // Thunderbird has three columns
	BirthMonth
	BirthDay
	Groups
	Website
	OtherNumber // a fax or a pager
)

// A Column describes a column beyond its Kind.
type Column struct {
	Detail Detail
	Label  string // "home", "work", "other", "cell", "pager", "fax", "home fax", "work fax" or ""
	Set    string // the same for the columns of one postal address

	dateOrder string // time layout for dates with slashes, or "" if the values do not show it
}

// details matches normalized names without the words in places.
var details = [...]*regexp.Regexp{
	POBox:        oneOf(`(address)?pobox|postfach|boîtepostale|bp|apartadopostal|postbus`),
	Apartment:    oneOf(`(address)?extendedaddress`),
	Street:       oneOf(`(address)?street(address)?|(postal|mailing)?address(line)?|stra(ß|ss)e|adres(se)?|rue|calle|dirección|via|indirizzo|straat|rua|endereço|ulica|улица`),
	City:         oneOf(`(address)?city|town|ort|stadt|ville|ciudad|città|(woon)?plaats|cidade|miasto|город`),
	Region:       oneOf(`(address)?region|state(province)?|county|provinc(e|ia|ie)|bundesland(kanton)?|(dép)?région|estado|область`),
	PostalCode:   oneOf(`(address)?post(al)?code|zip(code)?|plz|postleitzahl|codepostal|códigopostal|cap|cep|kodpocztowy|индекс`),
	Country:      oneOf(`(address)?country(region)?|land(region)?|pays(région)?|país(oregión)?|paese|nazione|kraj|страна`),
	WholeAddress: oneOf(`addressformatted`),
	AddressLabel: oneOf(`address(label|type)`),
	JobTitle:     oneOf(`(job|organi[sz]ation)title|position|profession|fonction|puesto|cargo|qualifica|posizione|functie|stanowisko|должность`),
	Department:   oneOf(`(organi[sz]ation)?department|abteilung|service|departamento|reparto|afdeling|dział|отдел`),
	Birthday: oneOf(`birth(day|date)|dateofbirth|geburts(tag|datum)|anniversaire|datedenaissance|cumpleaños|fechadenacimiento|` +
		`compleanno|datadinascita|verjaardag|geboortedatum|urodziny|деньрождения`),
	BirthYear:  oneOf(`birthyear|geburtsjahr`),
	BirthMonth: oneOf(`birthmonth|geburtsmonat`),
	Groups:     oneOf(`labels|tags|group(s|membership)?|cat[eé]gor(y|ies?|[ií]as|ieën)|kategorien?|gruppen?|категории`),
	Website:    oneOf(`web(page|site|seite)(value)?|url|(page|site|p[aá]gina)web`),
}

var (
	places = []struct {
		label string
		words *regexp.Regexp
	}{
		{"cell", regexp.MustCompile(`mobi|cell|handy|portable|m[oó]v[ie]l|celular|komórk|matka|мобил|携帯|手机|移动|휴대`)},
		{"pager", regexp.MustCompile(`pager`)},
		{"work", regexp.MustCompile(`work|business|geschäftlich|dienstlich|bureau|professionnel(le)?|(del?)?trabajo|ufficio|lavoro|werk|comercial|służbowy|рабочий`)},
		{"home", regexp.MustCompile(`home|personal|private?|domicile|personnel(le)?|particular|casa|thuis|residencial|domowy|домашний`)},
		{"other", regexp.MustCompile(`other|weitere[rs]?|autre|otr[oa]`)},
	}
	numberedAddress = regexp.MustCompile(`^address \d+ -`)

	thunderbirdDetails = []Column{
		7: {Label: "work"}, {Label: "home"}, {Detail: OtherNumber, Label: "fax"}, {Detail: OtherNumber, Label: "pager"}, {Label: "cell"},
		24: {Detail: JobTitle}, {Detail: Department},
		27: {Detail: Website}, {Detail: Website}, {Detail: BirthYear}, {Detail: BirthMonth}, {Detail: BirthDay},
	}
)

// Columns describes the columns of the first rows.
func (l *Layout) Columns() []Column {
	list := make([]Column, len(l.kinds))
	title, hasJobTitle := -1, false
	for i, name := range l.Header {
		list[i] = columnOf(name)
		switch {
		case list[i].Detail == Birthday && i > 0 && list[i-1].Detail == BirthMonth:
			list[i].Detail = BirthDay
		case list[i].Detail == Birthday:
			list[i].dateOrder = l.dateOrder(i)
		case list[i].Detail == JobTitle:
			hasJobTitle = true
		case normalize(name) == "title" && l.Kind(i+1) != Given: // before the name, it is "Dr."
			title = i
		}
	}
	if title >= 0 && !hasJobTitle {
		list[title].Detail = JobTitle
	}
	if l.isThunderbird() {
		copy(list, thunderbirdDetails)
		for i, part := range []Detail{Street, Apartment, City, Region, PostalCode, Country} {
			list[12+i] = Column{Detail: part, Label: "home", Set: "home"}
			list[18+i] = Column{Detail: part, Label: "work", Set: "work"}
		}
	}
	return list
}

func (l *Layout) isThunderbird() bool {
	for i, kind := range thunderbirdColumns {
		if kind != Unknown && l.Kind(i) != kind {
			return false
		}
	}
	return true
}

func columnOf(name string) (c Column) {
	if len(name) > maxName {
		return c
	}
	name = strings.ToLower(name)
	key := normalize(name)
	for _, place := range places {
		if place.words.MatchString(name) {
			c.Label = place.label
			key = place.words.ReplaceAllString(key, "")
			break
		}
	}
	c.Set = c.Label + numberedAddress.FindString(name)
	for detail, pattern := range details {
		if pattern != nil && pattern.MatchString(key) {
			c.Detail = Detail(detail)
		}
	}
	switch {
	case IsFax(name) && (c.Label == "home" || c.Label == "work"):
		return Column{Detail: OtherNumber, Label: c.Label + " fax"}
	case IsFax(name):
		return Column{Detail: OtherNumber, Label: "fax"}
	case c.Label == "pager":
		c.Detail = OtherNumber
	}
	return c
}

const monthFirst, dayFirst = "1/2/2006", "2/1/2006"

func (l *Layout) dateOrder(column int) string {
	for _, row := range l.sample {
		if column < len(row) && orderOf(row[column]) != "" {
			return orderOf(row[column])
		}
	}
	return ""
}

// orderOf returns the only layout with slashes that fits a date, or "".
func orderOf(date string) string {
	_, monthErr := time.Parse(monthFirst, date)
	_, dayErr := time.Parse(dayFirst, date)
	switch {
	case monthErr == nil && dayErr != nil:
		return monthFirst
	case dayErr == nil && monthErr != nil:
		return dayFirst
	}
	return ""
}

// Date returns a value of a Birthday column as "2006-01-02", or unchanged if its format is unknown.
// It does not guess what "3/4/1980" means unless another row shows the order.
func (c Column) Date(value string) string {
	for _, layout := range []string{"2006-1-2", "2006/1/2", "2.1.2006", c.dateOrder, orderOf(value)} {
		if t, err := time.Parse(layout, value); err == nil && layout != "" {
			return t.Format(time.DateOnly)
		}
	}
	return value
}
