// Package replies knows what the refusals of other servers mean beside what RFC 5321 says.
// Providers have habits that no standard has: the table is in replies.txt, and a cluster has
// one of its own that comes before it.
package replies

import (
	_ "embed"
	"errors"
	"strings"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/outbound/client"
)

// A Meaning is what a refusal means.
type Meaning uint8

// The meanings.
const (
	AsItSays    Meaning = iota // 4xx is for now, 5xx for good
	Later                      // for now, though it is a 5xx
	SlowDown                   // too much at once: the site is left alone for a while
	Blocked                    // until a person acts: an operator is told
	OtherFamily                // about our address: the other family may do better
	Encrypt                    // the server takes mail over TLS alone, which did not work just now
)

var names = [...]string{"as-it-says", "later", "slow-down", "blocked", "other-family", "encrypt"}

// A rule gives a meaning to refusals.
type rule struct {
	host  string // the end of the host's name; empty: any
	code  string // the enhanced code, or its beginning if it ends in a dot; empty: any
	words string // in the text, in lower case; empty: any
	means Meaning
}

// A Table is looked at from its start.
type Table []rule

//go:embed replies.txt
var known string

// Name is that of a cluster's own table among the texts of its configuration.
const Name = "replies"

// Known returns the table that the program has, as text.
func Known() string { return known }

// maxRules bounds a table, which is looked at with each refusal.
const maxRules = 1000

// Parse reads a table: a line for each rule, with host, code, meaning and words. An error
// names the lines that are wrong; the others are in the table all the same.
func Parse(text string) (t Table, err error) {
	n := 0
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		n++
		f := strings.Fields(line)
		if len(f) == 0 || strings.HasPrefix(f[0], "#") {
			continue
		}
		r, wrong := parse(f)
		switch {
		case wrong != "":
			err = errors.Join(err, covey.Errorf(covey.Invalid, "line %d: %s", n, wrong))
		case len(t) >= maxRules:
			return t, errors.Join(err, covey.Errorf(covey.Limit, "line %d: more than %d rules", n, maxRules))
		default:
			t = append(t, r)
		}
	}
	return t, err
}

// parse returns a rule, or what is wrong with it.
func parse(f []string) (r rule, wrong string) {
	if len(f) < 3 {
		return r, "want a host, a code, a meaning, and words if there are some; * is any"
	}
	any := func(s string) string { return strings.TrimPrefix(strings.ToLower(s), "*") }
	r = rule{host: strings.TrimPrefix(any(f[0]), "."), code: any(f[1]), words: strings.ToLower(strings.Join(f[3:], " "))}
	if strings.Trim(r.code, "0123456789.") != "" || r.code != "" && !strings.Contains(r.code, ".") {
		return r, "the code must be an enhanced one such as 5.7.1, or its beginning such as 5.7."
	}
	for i, name := range names {
		if strings.EqualFold(name, f[2]) {
			r.means = Meaning(i)
			return r, ""
		}
	}
	return r, "the meaning must be one of " + strings.Join(names[:], ", ")
}

// Meaning returns what a refusal means.
func (t Table) Meaning(r client.Reply) Meaning {
	is, _ := t.lookup(r)
	return is
}

func (t Table) lookup(r client.Reply) (is Meaning, listed bool) {
	text, host := strings.ToLower(strings.Join(r.Lines, " ")), strings.ToLower(r.Host)
	for _, one := range t {
		if one.host != "" && host != one.host && !strings.HasSuffix(host, "."+one.host) {
			continue
		}
		code := one.code == "" || one.code == r.Enhanced || strings.HasSuffix(one.code, ".") && strings.HasPrefix(r.Enhanced, one.code)
		if code && strings.Contains(text, one.words) {
			return one.means, true
		}
	}
	return AsItSays, false
}

// A Book is a cluster's own table with the one that the program has, whatever the first one
// is just now.
type Book struct {
	own func() string

	mu    sync.Mutex // guards what follows
	read  string
	table Table
}

// NewBook returns a Book of what own returns, which is called with each refusal; nil: of
// nothing.
func NewBook(own func() string) *Book {
	if own == nil {
		own = func() string { return "" }
	}
	b := &Book{own: own}
	b.table, _ = Parse(known)
	return b
}

// Meaning returns what a refusal means. A 421 during a transaction that no rule matches is
// taken as a request to slow down.
func (b *Book) Meaning(r client.Reply) Meaning {
	is, listed := b.Lookup(r)
	if !listed && r.Code == 421 && r.Stage >= client.AtMail {
		return SlowDown
	}
	return is
}

// Lookup returns the meaning that the first matching rule gives a refusal, and whether one matches.
func (b *Book) Lookup(r client.Reply) (is Meaning, listed bool) {
	text := b.own()
	b.mu.Lock()
	defer b.mu.Unlock()
	if text != b.read {
		b.read = text
		b.table, _ = Parse(text + "\n" + known) // it was checked when it was set
	}
	return b.table.lookup(r)
}
