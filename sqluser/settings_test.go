package sqluser

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
)

func TestParseSaysWhatToDo(t *testing.T) {
	const db = "url = \"sqlite:/db\"\n"
	for _, tt := range []struct{ name, text, want string }{
		{"nothing", "", "no account query"},
		{"no TOML", "# ours\nurl: postgres://x", "line 2: expected key"},
		{"unknown key", db + "\nquery = \"SELECT 1\"", `line 3: unknown key "query"`},
		{"unknown schema", db + `schema = "exim"`, `line 2: schema: expected "dovecot", "mailcow", "postfixadmin"`},
		{"no URL", `schema = "dovecot"`, `url: expected "postgres://`},
		{"other database", "schema = \"dovecot\"\nurl = \"oracle://x/y\"", `line 2: url: expected "postgres://`},
		{"relative path", "schema = \"dovecot\"\nurl = \"sqlite:users.db\"", "absolute path"},
		{"unknown scheme", db + "schema = \"dovecot\"\nscheme = \"NTLM\"", "line 3: scheme: password scheme \"NTLM\" is not one of"},
		{"unknown parameter", db + "account = \"SELECT password FROM u WHERE a = :email\"", "line 2: account: unknown parameter :email"},
		{"password that is no URL", "schema = \"dovecot\"\nurl = \"postgres://u:p#se/cret@h/db\"", "line 2: url: invalid URL: if the password"},
		{"password as parameter", "schema = \"dovecot\"\nurl = \"postgres://u@h/db?password=secret\"", "line 2: url: put the password"},
		{"too long", "#" + strings.Repeat("x", maxSetting), "longer than"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, err := Parse(tt.text)
			if err == nil || !strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "cret") {
				t.Errorf("got %v, want … %s …", err, tt.want)
			}
		})
	}
}

func TestOwnQueriesComeBeforeThoseOfTheSchema(t *testing.T) {
	s, err := Parse("url = \"sqlite:/db\"\nschema = \"postfixadmin\"\nscheme = \"{ssha256}\"\naccount = \"SELECT password FROM mine\"")
	if err != nil {
		t.Fatal(err)
	}
	if s.Account != "SELECT password FROM mine" || s.Alias != schemas()["postfixadmin"].Alias || s.Scheme != "SSHA256" {
		t.Errorf("got %+v", s)
	}
}

func TestHideShowsNoPassword(t *testing.T) {
	for _, tt := range []struct{ name, text, shown, password string }{
		{"in the URL", "# ours\nurl = \"postgres://covey:s%3Acret@db/mail\" # here\nschema = \"dovecot\"\n",
			"# ours\nurl = 'postgres://covey:HIDDEN@db/mail'\nschema = \"dovecot\"\n", "s:cret"},
		{"in a line of its own", "url = \"mysql://covey@db/mail\"\npassword = \"s:cret\"\n",
			"url = 'mysql://covey@db/mail'\npassword = 'HIDDEN'\n", "s:cret"},
		{"in both", "url = \"mysql://covey:old@db/mail\"\npassword = \"s:cret\"\n",
			"url = 'mysql://covey:HIDDEN@db/mail'\npassword = 'HIDDEN'\n", "s:cret"},
		{"in the driver's form", "url = \"covey:s:c@ret@unix(/run/mysqld/mysqld.sock)/mail?tls=false\"\n",
			"url = 'covey:HIDDEN@unix(/run/mysqld/mysqld.sock)/mail?tls=false'\n", "s:c@ret"},
		{"in that with mysql://", "url = \"mysql://covey:s:cret@tcp(db:3306)/mail\"\n", "url = 'mysql://covey:HIDDEN@tcp(db:3306)/mail'\n", "s:cret"},
		{"from another editor", "\ufeffurl = \"sqlite:/db\"\r\n# ours\r\n", "url = \"sqlite:/db\"\n# ours\n", ""},
		{"none", "url = \"sqlite:/db\" # as it is\n", "url = \"sqlite:/db\" # as it is\n", ""},
		{"hidden already", "url = \"mysql://covey:HIDDEN@db/mail\"\n", "url = \"mysql://covey:HIDDEN@db/mail\"\n", Hidden},
		{"on several lines", "url = \"\"\"\\\n  postgres://covey:s%3Acret@db/mail\"\"\"\n", "url = 'postgres://covey:HIDDEN@db/mail'\n", "s:cret"},
		{"in a comment too", "# s:cret\nurl = \"mysql://db/mail\"\npassword = \"s:cret\"\n", "url = 'mysql://db/mail'\npassword = 'HIDDEN'\n", "s:cret"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			redacted, password, err := redact(tt.text)
			if d := cmp.Diff(tt.shown, redacted); err != nil || d != "" || password != tt.password {
				t.Errorf("password %q, %v; -want +got:\n%s", password, err, d)
			}
		})
	}
}

// FuzzSetting reads any text as a setting.
func FuzzSetting(f *testing.F) {
	for _, s := range []string{
		"url = \"postgres://covey:secret@db/mail\"\nschema = \"postfixadmin\"", "url = \"a:b@tcp(c)/d\"\npassword = \"x\"", "[a]\nb = 1", "url = \"mysql://a:b@/c?socket=/d\"",
		"account = \"\"\"SELECT ':local' FROM t WHERE a = :local::text\"\"\"\nurl = \"sqlite:/x\"",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, err := Parse(text)
		if err != nil && !errors.Is(err, covey.Invalid) && !errors.Is(err, covey.TooBig) {
			t.Errorf("error is %v", covey.KindOf(err))
		}
		redacted, password, err := redact(text)
		if err != nil || password == "" {
			return
		}
		_, again, err := redact(redacted)
		if err != nil || again != Hidden {
			t.Errorf("%q is shown as %q, with password %q, %v", text, redacted, again, err)
		}
	})
}
