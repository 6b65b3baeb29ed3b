package mailquery

import (
	"slices"
	"strings"
	"unicode"

	"golang.org/x/net/idna"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/visible"
	"github.com/covey-mail/covey/mailbox/search"
)

func isAddressField(name string) bool {
	return name == "from" || name == "to" || name == "cc" || name == "bcc"
}

// addressTerm returns the query for a term that names addresses, or nil if the term is other text.
func (p *parser) addressTerm(t term) (*search.Query, error) {
	domain, isDomain := cutDomain(t.value)
	switch {
	case t.name == "" && isDomain && strings.Contains(domain, "."): // without a dot, it is a handle such as @ann
		return p.domainTerm(t, domain)
	case !isAddressField(t.name):
		return nil, nil
	case isDomain:
		return p.domainTerm(t, domain)
	case strings.EqualFold(t.value, "me") && p.strict:
		return nil, SyntaxError(t.name + ":me has no meaning in a search across accounts; give an address")
	case strings.EqualFold(t.value, "me") && !t.inside:
		return hasAddress(t.name, p.isOwnOrSubaddress), nil
	case p.strict:
		return exactAddress(t.name, t.value)
	}
	return nil, nil
}

// cutDomain returns the domain in "@example.org".
func cutDomain(value string) (domain string, found bool) {
	domain, found = strings.CutPrefix(value, "@")
	isSeparator := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune("@,;", r) }
	return domain, found && domain != "" && !strings.ContainsFunc(domain, isSeparator)
}

// domainTerm returns the query for the addresses of exactly one domain, in either of its spellings. Accents
// count, because pàypal.example is not paypal.example. The searches for text let the index narrow the search.
func (p *parser) domainTerm(t term, domain string) (*search.Query, error) {
	ascii := asciiDomain(domain)
	spellings := []string{strings.ToLower(domain)}
	if strings.Contains(ascii, "xn--") {
		spellings = append(spellings, ascii, unicodeDomain(ascii))
	}
	slices.Sort(spellings)
	var exact, broad []*search.Query
	for _, spelling := range slices.Compact(spellings) {
		text, err := message.NewUnaccentedNeedle("@" + spelling)
		if err != nil {
			return nil, err
		}
		whole := text.Within(message.DomainEnd)
		p.highlight(t.name, whole)
		broad = append(broad, substringQuery(t.name, text))
		if t.name != "" {
			exact = append(exact, search.Header(t.name, whole))
			continue
		}
		accented, _ := message.NewNeedle("@" + spelling) // as long as text
		accented = accented.Within(message.DomainEnd)
		hasAccents := search.Content(func(s *message.Summary, src message.Source) (bool, error) { return visible.Match(s, src, accented) })
		exact = append(exact, search.And(search.Visible(whole), hasAccents))
	}
	meaning := search.Or(exact...)
	if t.name != "" {
		meaning = search.And(meaning, hasAddress(t.name, func(a *message.Address) bool { return asciiDomain(a.Host) == ascii }))
	}
	return p.spare(meaning, search.Or(broad...)), nil
}

// unicodeDomain returns a domain name without "xn--" labels, or the name itself if it is invalid.
func unicodeDomain(name string) string {
	if spelled, err := idna.Lookup.ToUnicode(name); err == nil {
		return spelled
	}
	return name
}

// hasAddress returns the query for messages that have an address in the field that satisfies the predicate.
func hasAddress(field string, test func(*message.Address) bool) *search.Query {
	return search.Summary(func(s *message.Summary) bool {
		header := &s.Header
		list := map[string][]message.Address{"from": header.From, "to": header.To, "cc": header.Cc, "bcc": header.Bcc}[field]
		return slices.ContainsFunc(list, func(a message.Address) bool { return test(&a) })
	})
}

func (p *parser) isOwnOrSubaddress(a *message.Address) bool {
	addr, err := covey.ParseAddress(a.Mailbox + "@" + a.Host)
	if err != nil {
		return false
	}
	base, _ := addr.Base()
	return p.IsOwn(addr) || p.IsOwn(base)
}

// exactAddress returns the query for "ann@example.org", "<ann@example.org>" or "Ann <ann@example.org>", or nil
// for other text. The address need not be valid, because bad mail often has an invalid one.
func exactAddress(field, value string) (*search.Query, error) {
	addr := value
	if _, rest, found := strings.Cut(value, "<"); found {
		addr = strings.TrimSpace(strings.TrimSuffix(rest, ">"))
	}
	at := strings.LastIndexByte(addr, '@')
	switch {
	case addr == "":
		return nil, SyntaxError("the address is empty")
	case at <= 0 || at == len(addr)-1:
		return nil, nil
	case strings.ContainsAny(addr, ",;"):
		return nil, SyntaxError(field + ": takes one address; join several with OR")
	}
	domain := asciiDomain(addr[at+1:])
	return hasAddress(field, func(a *message.Address) bool {
		return strings.EqualFold(a.Mailbox, addr[:at]) && asciiDomain(a.Host) == domain
	}), nil
}

// asciiDomain returns the same text for all spellings of a domain name.
func asciiDomain(name string) string {
	if ascii, err := idna.Lookup.ToASCII(name); err == nil {
		return ascii
	}
	return strings.ToLower(name)
}
