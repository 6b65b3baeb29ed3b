package sqluser

import (
	"errors"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
)

// Name is that of the setting among the texts of the cluster's configuration.
const Name = "accounts"

// Hidden stands for the database's password where a setting is shown. In a new setting it
// stands for the password that is set.
const Hidden = "HIDDEN"

// maxSetting bounds the text of a setting, in octets; the password comes to that.
const maxSetting = directory.MaxText - 8<<10

// Settings say which database has the accounts, and how it is asked. The queries are SQL with
// the parameters :address, :local and :domain, and tell what a column is by its name.
type Settings struct {
	URL      string `toml:"url,omitempty"`
	Password string `toml:"password,omitempty"` // of the database; it may be in the URL as well
	Schema   string `toml:"schema,omitempty"`   // whose queries hold where there are no own ones
	Scheme   string `toml:"scheme,omitempty"`   // of passwords without {SCHEME} in front

	Account     string `toml:"account,omitempty"`      // gives password; quota, active, disabled, and the columns of the login policy
	Alias       string `toml:"alias,omitempty"`        // gives goto; active
	AliasDomain string `toml:"alias_domain,omitempty"` // gives target: the domain that has the addresses of another
	Domains     string `toml:"domains,omitempty"`      // gives domain: all that mail is taken for
}

// Parse reads a setting, which is TOML, and fills in the queries of its schema. An error says
// what to do, with the line where there is one.
func Parse(text string) (Settings, error) {
	s, err := decode(text)
	if err != nil {
		return Settings{}, err
	}
	if s.Schema != "" {
		q, ok := schemas()[s.Schema]
		if !ok {
			return Settings{}, invalid(text, "schema", "want %s, or no schema and queries of your own", schemaNames())
		}
		s = q.under(s)
	}
	if s.Account == "" {
		return Settings{}, covey.Errorf(covey.Invalid, "nothing says how to ask for an account: want schema = %s, or a query, account = \"SELECT …\"", schemaNames())
	}
	if s.Scheme = strings.ToUpper(strings.Trim(s.Scheme, "{}")); s.Scheme != "" && !password.Knows(s.Scheme) {
		return Settings{}, invalid(text, "scheme", "%w", password.Check("{"+s.Scheme+"}"))
	}
	t, err := parseURL(s.URL)
	if err != nil {
		return Settings{}, invalid(text, "url", "%w", err)
	}
	for _, q := range []struct{ key, sql string }{{"account", s.Account}, {"alias", s.Alias}, {"alias_domain", s.AliasDomain}, {"domains", s.Domains}} {
		if _, err := bind(q.sql, t.dialect); err != nil {
			return Settings{}, invalid(text, q.key, "%w", err)
		}
	}
	return s, nil
}

// decode reads the keys of a setting.
func decode(text string) (s Settings, err error) {
	if len(text) > maxSetting {
		return s, covey.Errorf(covey.TooBig, "the setting is longer than %d octets", maxSetting)
	}
	text = strings.TrimPrefix(text, "\ufeff")
	dec := toml.NewDecoder(strings.NewReader(text)).DisallowUnknownFields()
	err = dec.Decode(&s)
	var strict *toml.StrictMissingError
	var wrong *toml.DecodeError
	switch {
	case errors.As(err, &strict) && len(strict.Errors) > 0:
		line, _ := strict.Errors[0].Position()
		return s, covey.Errorf(covey.Invalid, "line %d: unknown key %q: there are url, password, schema, scheme, account, alias, alias_domain and domains",
			line, strings.Join(strict.Errors[0].Key(), "."))
	case errors.As(err, &wrong):
		line, _ := wrong.Position()
		return s, covey.Errorf(covey.Invalid, "line %d: want key = \"value\" (%s)", line, strings.TrimPrefix(wrong.Error(), "toml: "))
	case err != nil:
		return s, covey.Errorf(covey.Invalid, "%w", err)
	}
	return s, nil
}

// invalid is the error of a key's value.
func invalid(text, key, format string, args ...any) error {
	if line := lineOf(text, key); line > 0 {
		return covey.Errorf(covey.Invalid, "line %d: %s: "+format, append([]any{line, key}, args...)...)
	}
	return covey.Errorf(covey.Invalid, "%s: "+format, append([]any{key}, args...)...)
}

// lineOf returns the first line that sets a key, from 1; 0 if none does.
func lineOf(text, key string) int {
	n := 0
	for line := range strings.Lines(text) {
		n++
		if keyOf(line) == key {
			return n
		}
	}
	return 0
}

// keyOf returns the key that a line sets, if it sets one.
func keyOf(line string) string {
	key, _, ok := strings.Cut(line, "=")
	if !ok {
		return ""
	}
	return strings.Trim(strings.TrimSpace(key), `"'`)
}

// hide returns a setting's text without the password of the database, and that password.
func hide(text string) (shown, pass string, err error) {
	text = strings.ReplaceAll(strings.TrimPrefix(text, "\ufeff"), "\r\n", "\n") // it is shown, and set again
	s, err := decode(text)
	if err != nil {
		return "", "", err
	}
	t, err := parseURL(s.URL)
	if err != nil {
		return "", "", invalid(text, "url", "%w", err)
	}
	pass = t.password
	if s.Password != "" {
		pass = s.Password
	}
	if pass == "" || pass == Hidden {
		return text, pass, nil
	}
	without := s
	without.URL = t.shown
	if s.Password != "" {
		without.Password = Hidden
	}
	var b strings.Builder
	for line := range strings.Lines(text) {
		switch keyOf(line) {
		case "url":
			line = quoted("url", without.URL)
		case "password":
			line = quoted("password", without.Password)
		}
		b.WriteString(line)
	}
	if again, err := decode(b.String()); err == nil && again == without && !strings.Contains(b.String(), pass) {
		return b.String(), pass, nil
	}
	// The text is written in a way that lines do not tell, or has the password elsewhere too.
	out, err := toml.Marshal(without)
	return string(out), pass, err
}

// quoted returns a line that sets a key.
func quoted(key, value string) string {
	out, err := toml.Marshal(map[string]string{key: value})
	if err != nil { // texts can always be written
		panic(err)
	}
	return string(out)
}
