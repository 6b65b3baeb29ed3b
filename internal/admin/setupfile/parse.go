package setupfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/pelletier/go-toml/v2/unstable"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/listfile"
	"github.com/covey-mail/covey/node/admin"
)

// A Source is the place of a file, with access to what the file refers to. All fields are required.
type Source struct {
	Name     string                                         // of the file, for errors
	Dir      string                                         // that relative paths start from
	ReadFile func(path string, limit int64) ([]byte, error) // fails if the file is larger than limit
	Getenv   func(string) string                            // for the AWS variables
}

// Parse reads a file and the files that it names. The error is covey.Invalid and names the lines.
func (s Source) Parse(text []byte) (Document, error) {
	if len(text) > MaxSize {
		return Document{}, covey.Errorf(covey.Invalid, "%s is larger than %d bytes: split it, or use `covey user import`", s.Name, MaxSize)
	}
	var problems Problems
	root := parseTree(listfile.Text(text), &problems)
	if root == nil {
		return Document{}, problems.Err(s.Name)
	}
	doc := Document{Name: s.Name}
	top := &table{value: root, title: "the file", problems: &problems}
	top.section("settings", func(t *table) { doc.Settings = readSettings(t) })
	top.each("domain", func(t *table) { doc.Domains = append(doc.Domains, readDomain(t)) })
	top.each("account", func(t *table) { doc.Accounts = append(doc.Accounts, s.readAccount(t)) })
	top.each("alias", func(t *table) { doc.Aliases = append(doc.Aliases, readAlias(t)) })
	top.each("route", func(t *table) { doc.Routes = append(doc.Routes, s.readRoute(t)) })
	top.each("rule", func(t *table) { doc.Rules = append(doc.Rules, readRule(t)) })
	top.section("backup", func(t *table) { doc.Backup = s.readBackup(t) })
	top.rejectUnknown()
	if err := problems.Err(s.Name); err != nil {
		return Document{}, err
	}
	return doc, nil
}

// path returns the absolute form of a path in the file.
func (s Source) path(name string) (string, error) {
	if name == "" {
		return "", errors.New("the path is empty")
	}
	if !filepath.IsAbs(name) {
		name = filepath.Join(s.Dir, name)
	}
	return filepath.Abs(name)
}

func readSettings(t *table) (list []Setting) {
	for _, s := range settings.Cluster() {
		f := field(t, s.Name, func(v *value) (json.RawMessage, error) { return parseSetting(s, v) })
		if f.IsSet() {
			list = append(list, Setting{Name: s.Name, Value: f.Value, Line: f.Line})
		}
	}
	return list
}

func parseSetting(s settings.Setting, v *value) (json.RawMessage, error) {
	if s.Type.JSON == "string" && v.kind != unstable.String {
		return nil, errors.New("expected a string in quotes")
	}
	parsed, err := fromScalar(s.Type.Parse)(v)
	if errors.As(err, new(*strconv.NumError)) {
		return nil, errors.New("expected a whole number")
	}
	return parsed, err
}

func readDomain(t *table) Domain {
	t.require("name")
	return Domain{
		Name:             field(t, "name", validString(covey.ParseDomain)),
		RequireTwoFactor: field(t, "require_two_factor", boolean),
		Language:         field(t, "language", validString(i18n.Parse)),
		Colleagues:       field(t, "colleagues", boolean),
		Options:          readOptions(t, settings.DomainOptions()),
	}
}

func (s Source) readAccount(t *table) Account {
	t.require("address")
	a := Account{
		Address:  field(t, "address", validString(covey.ParseAddress)),
		Secret:   field(t, "password_file", fromString(s.readSecret)),
		Name:     field(t, "name", fromString(parseName)),
		Quota:    field(t, "quota", fromScalar(settings.ParseQuota)),
		Disabled: field(t, "disabled", boolean),
		Room:     field(t, "room", boolean),
		Role:     field(t, "role", fromString(parseRole)),
		Domains:  list(t, "domains", validString(covey.ParseDomain)),
		Invite:   field(t, "invite", boolean),
		InviteTo: field(t, "invite_to", validString(covey.ParseAddress)),
		Options:  readOptions(t, settings.AccountOptions()),
	}
	if a.InviteTo.IsSet() && !a.Invite.IsSet() {
		a.Invite = Field[bool]{true, a.InviteTo.Line}
	}
	switch {
	case a.InviteTo.IsSet() && !a.Invite.Value:
		t.problems.Add(a.InviteTo.Line, "invite_to contradicts invite = false")
	case a.Invite.Value && t.has("password_file"):
		t.problems.Add(a.Invite.Line, "an account with a password_file cannot also be invited")
	case a.Invite.Value && a.Disabled.Value:
		t.problems.Add(a.Invite.Line, "a disabled account cannot be invited")
	}
	switch isDomainAdmin := a.Role.Value == admin.DomainAdmin; {
	case isDomainAdmin && !t.has("domains"):
		t.problems.Add(a.Role.Line, `the role %s needs a list of domains, such as domains = ["example.org"]`, admin.DomainAdmin)
	case !isDomainAdmin && len(a.Domains) > 0:
		t.problems.Add(a.Domains[0].Line, "domains applies only to the role %s", admin.DomainAdmin)
	}
	return a
}

func parseName(s string) (string, error) { return s, directory.CheckName(s) }

func parseRole(s string) (admin.Role, error) {
	role := admin.Role(s)
	if role != admin.Operator && role != admin.DomainAdmin && role != admin.ReadOnly {
		return "", fmt.Errorf("unknown role %.64q: expected %s, %s or %s", s, admin.Operator, admin.DomainAdmin, admin.ReadOnly)
	}
	return role, nil
}

func readAlias(t *table) Alias {
	t.require("address")
	t.require("targets")
	return Alias{
		Address:     field(t, "address", validString(ParseAlias)),
		Targets:     list(t, "targets", validString(ParseAlias)),
		List:        field(t, "list", boolean),
		MembersOnly: field(t, "members_only", boolean),
		Except:      listOrEmpty(t, "except", validString(covey.ParseAddress)),
	}
}
