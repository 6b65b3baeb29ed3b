package sqluser

import (
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
)

// A parameter is a part of the looked-up address that a query can refer to.
type parameter int

const (
	byAddress parameter = iota
	byLocal
	byDomain
)

func (p parameter) value(a covey.Address) any {
	switch p {
	case byLocal:
		return a.Local
	case byDomain:
		return a.Domain
	}
	return a.Local + "@" + a.Domain // as stored in databases: unquoted, and @domain for a catch-all
}

// A statement is a query rewritten with the driver's placeholders.
type statement struct {
	sql  string
	args []parameter
}

// bind replaces :address, :local and :domain in a query with the dialect's placeholders. It skips
// string literals, quoted identifiers and comments.
func bind(query string, d dialect) (statement, error) {
	var s statement
	var b strings.Builder
	for i := 0; i < len(query); {
		if n := skip(query[i:], d); n > 0 {
			b.WriteString(query[i : i+n])
			i += n
			continue
		}
		n := 1
		for i+n < len(query) && isWord(query[i+n]) {
			n++
		}
		word := query[i : i+n]
		if query[i] != ':' || n == 1 || word[1] >= '0' && word[1] <= '9' { // a[1:2] is not a parameter
			b.WriteByte(query[i])
			i++
			continue
		}
		p, ok := map[string]parameter{":address": byAddress, ":local": byLocal, ":domain": byDomain}[strings.ToLower(word)]
		if !ok {
			return s, covey.Errorf(covey.Invalid, "unknown parameter %.40s: expected :address, :local or :domain", word)
		}
		s.add(&b, p, d)
		i += n
	}
	s.sql = strings.TrimRight(b.String(), "; \t\r\n")
	return s, nil
}

// add writes the placeholder for a parameter.
func (s *statement) add(b *strings.Builder, p parameter, d dialect) {
	if d != postgres {
		s.args = append(s.args, p)
		b.WriteByte('?')
		return
	}
	at := len(s.args)
	for i, has := range s.args { // reuse a repeated parameter's number, so that it has a single type
		if has == p {
			at = i
		}
	}
	if at == len(s.args) {
		s.args = append(s.args, p)
	}
	b.WriteString("$" + strconv.Itoa(at+1))
}

func isWord(c byte) bool {
	return c == '_' || c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
}

// skip returns the length of the string literal, quoted identifier, comment or PostgreSQL cast
// operator (::) at the start of q, or 0 if q starts with anything else.
func skip(q string, d dialect) int {
	until := func(end string) int {
		if i := strings.Index(q[2:], end); i >= 0 {
			return 2 + i + len(end)
		}
		return len(q)
	}
	switch {
	case strings.HasPrefix(q, "::"):
		return 2
	case strings.HasPrefix(q, "--"):
		return until("\n")
	case strings.HasPrefix(q, "/*"):
		return until("*/")
	case q[0] != '\'' && q[0] != '"' && q[0] != '`':
		return 0
	}
	for i := 1; i < len(q); i++ { // a doubled quote is handled as two adjacent literals
		switch {
		case q[i] == '\\' && d == mysql:
			i++
		case q[i] == q[0]:
			return i + 1
		}
	}
	return len(q)
}
