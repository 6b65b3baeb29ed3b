// Package aliasfile reads alias tables: aliases(5), sendmail's virtusertable, Postfix's virtual(5), and
// the CSV file that the console exports. It does not check which addresses exist.
//
// A line that Covey cannot express becomes an Entry with an error, so that the other lines can still
// be imported. The caller limits the size of the table, and this package limits what it includes.
package aliasfile

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"golang.org/x/net/idna"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/listfile"
)

// MaxBytes limits the size of a table, and the total size of the files that it includes.
const MaxBytes = 32 << 20

const (
	maxLines   = 500_000
	maxTargets = 2_000_000 // a target takes far more memory than its text, and includes multiply it
)

// A Format is the syntax of a table.
type Format string

// The formats. Virtual and Virtusertable are read alike, because their features do not conflict.
const (
	Auto          Format = "auto"
	Aliases       Format = "aliases"
	Virtual       Format = "virtual"
	Virtusertable Format = "virtusertable"
	CSV           Format = "csv"
)

// Options say how to read a table.
type Options struct {
	Format Format
	Domain string // completes the names that have no domain; may be empty

	// Include returns the contents of a file that is named after :include:.
	Include func(path string) ([]byte, error)
}

// A Table is the contents of a file.
type Table struct {
	Format   Format
	Entries  []Entry
	Warnings []string
}

// An Entry is one line with its continuation lines. Its addresses have their domains in ASCII, and an
// empty local part for @DOMAIN.
type Entry struct {
	Line    int
	Name    string        // as written
	Address covey.Address // in lower case; zero if Name is invalid
	Targets []covey.Address
	Err     error // why the entry cannot be imported

	// Declares is set if Name could also be a domain, as in Postfix's "example.org anything".
	Declares string

	// Only a CSV file has the following. An option is nil if the file does not specify it.
	List, MembersOnly, NamedSenders *bool
	Senders, Except                 []covey.Address
}

// Read parses a table. It returns an error only if the whole file is unusable.
func Read(b []byte, o Options) (Table, error) {
	text, err := decode(b)
	if err != nil {
		return Table{}, err
	}
	if o.Format == Auto {
		o.Format = detect(text)
	}
	p := parser{Options: o}
	if o.Format == CSV {
		return p.readCSV(b, text)
	}
	t := Table{Format: o.Format}
	for _, l := range logicalLines(text) {
		e := Entry{Line: l.number}
		if o.Format == Aliases {
			e.Err = p.parseAlias(&e, strings.Join(l.parts, " "))
		} else {
			e.Err = p.parseVirtual(&e, strings.Join(l.parts, " "))
		}
		if o.Format == Aliases && errors.Is(e.Err, errNoDomain) {
			return t, fmt.Errorf("line %d: %w", e.Line, e.Err)
		}
		t.Entries = append(t.Entries, e)
	}
	return t, nil
}

func decode(b []byte) (string, error) {
	text, err := listfile.Decode(b, "")
	switch {
	case strings.Contains(text, "\x00"):
		return "", errors.New("this is not a text file; for a compiled table such as aliases.db, specify its source")
	case strings.Count(text, "\n") > maxLines:
		return "", fmt.Errorf("the file has more than %d lines; split it", maxLines)
	}
	return text, err
}

var (
	csvHeader = regexp.MustCompile(`(?i)^[^@:#]*\b(address\b[^@:]*\btargets|targets\b[^@:]*\baddress)\b[^@:]*$`)
	csvRow    = regexp.MustCompile(`^"?[^\s:"]*@[^\s:]+[,;]`)
	aliasLine = regexp.MustCompile(`^((?:` + quoted + `|[^\s:"])+)\s*:(.*)$`)
)

// detect returns the format of most lines, so that a mistyped line does not decide it.
func detect(text string) Format {
	count := make(map[Format]int)
	for _, l := range logicalLines(text) {
		switch first := l.parts[0]; {
		case csvHeader.MatchString(first):
			return CSV
		case aliasLine.MatchString(first):
			count[Aliases]++
		case csvRow.MatchString(first):
			count[CSV]++
		default:
			count[Virtual]++
		}
	}
	best := Aliases
	for _, f := range []Format{Virtual, CSV} {
		if count[f] > count[best] {
			best = f
		}
	}
	return best
}

// A parser reads one table.
type parser struct {
	Options
	including     []string // the chain of files that are being included
	includedBytes int
	targets       int // in all entries so far
}

var errNoDomain = errors.New("specify the domain of such names with --domain")

// address parses an address, and completes a name that was local to the old server.
func (p *parser) address(text string) (covey.Address, error) {
	for _, host := range []string{"@localhost", "@localhost.localdomain"} {
		if p.Format != CSV {
			text = strings.TrimSuffix(text, host)
		}
	}
	if !strings.Contains(text, "@") {
		if p.Domain == "" {
			return covey.Address{}, fmt.Errorf("%.80q has no domain; %w", text, errNoDomain)
		}
		text += "@" + p.Domain
	}
	return ParseAddress(text)
}

// ParseAddress parses an address or @DOMAIN, and converts its domain to ASCII.
func ParseAddress(text string) (a covey.Address, err error) {
	if domain, ok := strings.CutPrefix(text, "@"); ok {
		a.Domain, err = covey.ParseDomain(domain)
	} else {
		a, err = covey.ParseAddress(text)
	}
	if ascii, err := idna.Lookup.ToASCII(a.Domain); err == nil && ascii != "" {
		a.Domain = ascii
	}
	return a, err
}

func (p *parser) setName(e *Entry, name string) error {
	e.Name = name
	a, err := p.address(unquote(name))
	e.Address = a.Key()
	return err
}
