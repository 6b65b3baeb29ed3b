package covey

import (
	"net/netip"
	"strings"
	"unicode/utf8"
)

// Limits of RFC 5321 section 4.5.3.1, in octets.
const (
	MaxLocalPart = 64
	MaxDomain    = 255
)

// An Address is a mailbox address: an unquoted local part and a domain. The local part keeps its
// original case; Key folds it for lookups.
type Address struct {
	Local  string
	Domain string // lower case; a name or an address literal in brackets
}

// ParseAddress parses local@domain as it appears in user input and configuration: a dot-atom or
// quoted local part (RFC 5321 section 4.1.2, RFC 6531 for UTF-8) and a domain. It rejects source
// routes, comments and angle brackets.
func ParseAddress(s string) (Address, error) {
	at := strings.LastIndexByte(s, '@')
	if at < 1 || len(s) > MaxLocalPart+MaxDomain+3 {
		return Address{}, invalidAddress(s)
	}
	local, ok := parseLocal(s[:at])
	if !ok {
		return Address{}, invalidAddress(s)
	}
	domain, err := ParseDomain(s[at+1:])
	if err != nil {
		return Address{}, err
	}
	return Address{Local: local, Domain: domain}, nil
}

// invalidAddress returns the error for an address without a valid local part. People read it in
// forms, so it names the likely mistake and not the rule of the grammar.
func invalidAddress(s string) error {
	reason := "the part before the @ has a space, a misplaced dot or another character that is not allowed"
	switch at := strings.LastIndexByte(s, '@'); {
	case at < 1:
		reason = "it must have the form name@example.org"
	case strings.Count(s, "@") > 1 && strings.ContainsAny(s, ",; \t\n"):
		reason = "enter only one address"
	case strings.Contains(s, "<"):
		reason = "enter it without a name or angle brackets"
	case at > MaxLocalPart || len(s) > MaxLocalPart+MaxDomain+3:
		reason = "it is too long"
	}
	return Errorf(Invalid, "%q is not a valid email address: %s", truncate(s), reason)
}

// ParseSender is like ParseAddress but more lenient, for the addresses of external senders. Beyond
// RFC 5321, it accepts dots anywhere in the local part, and local parts of any length, which
// mailing lists and forwarders generate (VERP, SRS).
func ParseSender(s string) (Address, error) {
	at := strings.LastIndexByte(s, '@')
	if at < 1 || strings.HasPrefix(s, `"`) || !isAtoms(s[:at]) {
		return ParseAddress(s)
	}
	domain, err := ParseDomain(s[at+1:])
	if err != nil {
		return Address{}, err
	}
	return Address{Local: s[:at], Domain: domain}, nil
}

// ParseDomain validates a domain name and folds it to lower case. It accepts an address literal, or
// labels of 1 to 63 bytes that consist of letters, digits, hyphens, underscores and UTF-8.
func ParseDomain(s string) (string, error) {
	if strings.HasPrefix(s, "[") {
		return parseLiteral(s)
	}
	if s == "" || len(s) > MaxDomain || !utf8.ValidString(s) {
		return "", Errorf(Invalid, "%q is not a valid domain name: it must be 1 to %d bytes long", truncate(s), MaxDomain)
	}
	for label := range strings.SplitSeq(s, ".") {
		if label == "" || len(label) > 63 || label[0] == '-' || label[len(label)-1] == '-' {
			return "", Errorf(Invalid, "%q is not a valid domain name: it has a misplaced dot or hyphen, or a part that is too long", truncate(s))
		}
		for i := 0; i < len(label); i++ {
			if c := label[i]; c < utf8.RuneSelf && !isAlnum(c) && c != '-' && c != '_' {
				return "", Errorf(Invalid, "%q is not a valid domain name: it contains %q", truncate(s), c)
			}
		}
	}
	return strings.ToLower(s), nil
}

// parseLiteral validates an address literal (RFC 5321 section 4.1.3). It rejects an IPv6 zone,
// which could contain arbitrary text.
func parseLiteral(s string) (string, error) {
	inner, ok := strings.CutSuffix(s[1:], "]")
	ip := inner
	if len(ip) > 5 && strings.EqualFold(ip[:5], "IPv6:") {
		ip = ip[5:]
	}
	if a, err := netip.ParseAddr(ip); !ok || err != nil || a.Zone() != "" {
		return "", Errorf(Invalid, "%q is not a valid IP address in brackets", truncate(s))
	}
	return strings.ToLower(s), nil
}

// parseLocal unquotes and checks a local part.
func parseLocal(s string) (local string, ok bool) {
	if strings.HasPrefix(s, `"`) {
		s, ok = unquote(s)
		return s, ok && s != "" && len(s) <= MaxLocalPart
	}
	return s, len(s) <= MaxLocalPart && isDotAtom(s)
}

// isDotAtom reports whether a local part needs no quotes.
func isDotAtom(s string) bool {
	return s != "" && s[0] != '.' && s[len(s)-1] != '.' && !strings.Contains(s, "..") && isAtoms(s)
}

// isAtoms reports whether s is valid UTF-8 and contains only dots and atom characters.
func isAtoms(s string) bool {
	for i := 0; i < len(s); i++ {
		if c := s[i]; c < utf8.RuneSelf && !isAlnum(c) && strings.IndexByte(".!#$%&'*+-/=?^_`{|}~", c) < 0 {
			return false
		}
	}
	return utf8.ValidString(s)
}

// unquote decodes a Quoted-string. It returns false unless s is a complete quoted string of
// printable characters.
func unquote(s string) (string, bool) {
	if len(s) < 2 || s[len(s)-1] != '"' || !utf8.ValidString(s) {
		return "", false
	}
	var b strings.Builder
	body := s[1 : len(s)-1]
	for i := 0; i < len(body); i++ {
		c := body[i]
		if c == '"' {
			return "", false
		}
		if c == '\\' {
			if i++; i == len(body) {
				return "", false
			}
			c = body[i]
		}
		if c < ' ' || c == 0x7f {
			return "", false
		}
		b.WriteByte(c)
	}
	return b.String(), true
}

func isAlnum(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}

// IsZero reports whether a is the null reverse-path <>.
func (a Address) IsZero() bool { return a == Address{} }

// String returns the address as it is written in an SMTP path, quoting the local part if necessary.
// It returns "" for the null address.
func (a Address) String() string {
	if a.IsZero() {
		return ""
	}
	if isDotAtom(a.Local) {
		return a.Local + "@" + a.Domain
	}
	quoted := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(a.Local)
	return `"` + quoted + `"@` + a.Domain
}

// Key returns the address in lower case, which is the form used to look up accounts and aliases.
func (a Address) Key() Address {
	return Address{Local: strings.ToLower(a.Local), Domain: strings.ToLower(a.Domain)}
}

// Base splits a subaddress (RFC 5233): user+tag@domain becomes user@domain and "tag". The second
// result is empty if the local part has no plus sign or starts with one.
func (a Address) Base() (base Address, detail string) {
	if i := strings.IndexByte(a.Local, '+'); i > 0 {
		return Address{Local: a.Local[:i], Domain: a.Domain}, a.Local[i+1:]
	}
	return a, ""
}
