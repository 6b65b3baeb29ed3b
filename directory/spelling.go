package directory

import (
	"strings"
	"unicode/utf8"

	"golang.org/x/net/idna"

	"github.com/covey-mail/covey"
)

// spelled returns an address as it is looked up and stored: folded, and its domain
// as the directory has it.
func (s *State) spelled(a covey.Address) covey.Address {
	a = a.Key()
	a.Domain = s.spelledDomain(a.Domain)
	return a
}

// spelledDomain returns a domain as the directory has it, and one that it does not
// have in ASCII. A label in Unicode and its xn-- form are the same name (RFC 5890
// section 2.3.2.4); releases that did not know that stored domains in either.
func (s *State) spelledDomain(name string) string {
	if !International(name) {
		return name
	}
	if _, ok := s.domain(name); ok {
		return name
	}
	plain, err := idna.Lookup.ToASCII(name)
	if err != nil {
		return name // nobody else can make anything of it either
	}
	if _, ok := s.domain(plain); ok {
		return plain
	}
	if full, err := idna.Lookup.ToUnicode(plain); err == nil {
		if _, ok := s.domain(full); ok {
			return full
		}
	}
	return plain
}

// International reports whether a domain, in lower case, may have another form.
func International(name string) bool {
	if strings.Contains(name, "xn--") {
		return true
	}
	for i := range len(name) {
		if name[i] >= utf8.RuneSelf {
			return true
		}
	}
	return false
}

// Local reports whether a domain, in any form, is one of ours. It does not block.
func (s *Service) Local(name string) bool {
	_, ok := s.state.domain(s.state.spelledDomain(strings.ToLower(name)))
	return ok
}
