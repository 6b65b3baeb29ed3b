// Package setupfile reads the TOML file that declares a cluster's domains, accounts, aliases, roles,
// settings and backup schedule. docs/guides/apply.md describes the format.
//
// It checks what can be checked without a cluster, and reads the passwords and the key that the file
// refers to. Package node/internal/setup compares the result with a cluster and applies it.
package setupfile

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// MaxSize is the size limit of a file, in bytes.
const MaxSize = 1 << 20

// A Document is the content of a file. It holds secrets, so it must not be logged.
type Document struct {
	Name     string // of the file, for errors
	Settings []Setting
	Domains  []Domain
	Accounts []Account
	Aliases  []Alias
	Routes   []Field[Route]      `json:",omitempty"`
	Rules    []Field[admin.Rule] `json:",omitempty"`
	Backup   *Backup
}

// A Field is a value and the line that it is on. The zero Field is one that the file does not name.
type Field[T any] struct {
	Value T
	Line  int
}

// IsSet reports whether the file names the field.
func (f Field[T]) IsSet() bool { return f.Line > 0 }

// Pointer returns the value as admin requests take it: nil if the file does not name the field.
func (f Field[T]) Pointer() *T {
	if !f.IsSet() {
		return nil
	}
	return &f.Value
}

// A Setting is a key of [settings].
type Setting struct {
	Name  string // as in settings.Cluster
	Value json.RawMessage
	Line  int
}

// A Domain is a [[domain]] table.
type Domain struct {
	Name             Field[string]
	RequireTwoFactor Field[bool]
	Language         Field[string]
	Colleagues       Field[bool]
	Options          []Option `json:",omitempty"`
}

// An Account is an [[account]] table.
type Account struct {
	Address  Field[string]
	Secret   Field[string] // a password or a hash, with a {SCHEME} prefix
	Name     Field[string]
	Quota    Field[int64] // as in admin.UserRequest
	Disabled Field[bool]
	Room     Field[bool] `json:",omitzero"`
	Role     Field[admin.Role]
	Domains  []Field[string] // of a domain admin
	Invite   Field[bool]
	InviteTo Field[string] // implies Invite
	Options  []Option      `json:",omitempty"`
}

// An Alias is an [[alias]] table.
type Alias struct {
	Address     Field[string]
	Targets     []Field[string]
	List        Field[bool]
	MembersOnly Field[bool]
	Except      Field[[]Field[string]]
}

// A Backup is the [backup] table.
type Backup struct {
	Line    int
	Target  Field[admin.BackupTarget] // without the repository's ID
	Secrets admin.BackupSecrets       // set with Target
	Every   Field[int64]              // seconds
	At      Field[int64]              // seconds after midnight UTC
	Keep    Field[string]
}

// ParseAlias parses the address or a target of an alias. The local part of @domain is empty.
func ParseAlias(s string) (covey.Address, error) {
	if name, ok := strings.CutPrefix(s, "@"); ok {
		domain, err := covey.ParseDomain(name)
		return covey.Address{Domain: domain}, err
	}
	if name, ok := strings.CutPrefix(s, "*@"); ok {
		return covey.Address{}, fmt.Errorf("write the catch-all alias for %.255s as @%.255s", name, name)
	}
	return covey.ParseAddress(s)
}

// Problems collects what is wrong with a file, so that one run reports all of it.
type Problems struct{ list []Field[string] }

// Add records a problem on a line.
func (p *Problems) Add(line int, format string, args ...any) {
	p.list = append(p.list, Field[string]{fmt.Sprintf(format, args...), line})
}

// Err returns a covey.Invalid error that has one line for each of the first problems, or nil.
func (p *Problems) Err(file string) error {
	const maxShown = 20
	if len(p.list) == 0 {
		return nil
	}
	slices.SortStableFunc(p.list, func(a, b Field[string]) int { return a.Line - b.Line })
	var lines []string
	for _, problem := range p.list[:min(len(p.list), maxShown)] {
		lines = append(lines, fmt.Sprintf("%s: line %d: %s", file, problem.Line, problem.Value))
	}
	if len(p.list) > maxShown {
		lines = append(lines, fmt.Sprintf("and %d more", len(p.list)-maxShown))
	}
	return covey.Errorf(covey.Invalid, "%s", strings.Join(lines, "\n"))
}
