package setupfile

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/node/admin"
)

func sourceOf(files, environment map[string]string) Source {
	return Source{
		Name: "setup.toml", Dir: "/etc/covey",
		Getenv: func(name string) string { return environment[name] },
		ReadFile: func(path string, _ int64) ([]byte, error) {
			text, ok := files[path]
			if !ok {
				return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
			}
			return []byte(text), nil
		},
	}
}

const plain = `[settings]
replicas = 3
[[account]]
address = "a@example.org"
quota = "1KiB"
[[account]]
address = "b@example.org"
disabled = true
`

func TestSpellingsAreEquivalent(t *testing.T) {
	want, err := sourceOf(nil, nil).Parse([]byte(plain))
	if err != nil || len(want.Accounts) != 2 || want.Accounts[0].Quota != (Field[int64]{1024, 5}) || string(want.Settings[0].Value) != "3" {
		t.Fatalf("got %+v, %v", want, err)
	}
	ignoreLines := cmp.FilterPath(func(p cmp.Path) bool { return p.Last().String() == ".Line" }, cmp.Ignore())
	for name, text := range map[string]string{
		"BOM and CRLF": "\ufeff" + strings.ReplaceAll(plain, "\n", "\r\n"),
		"UTF-16":       "\xff\xfe" + strings.Join(strings.Split(plain, ""), "\x00") + "\x00",
		"Helm":         strings.NewReplacer("\n", "\n  ", "3", "3.0", `"1KiB"`, "1.024e+03").Replace(plain),
		"inline":       "settings.'replicas' = 0x3\naccount = [{address = 'a@example.org', quota = 1_024},\n{address = 'b@example.org', disabled = 'on'}]",
	} {
		got, err := sourceOf(nil, nil).Parse([]byte(text))
		if diff := cmp.Diff(want, got, ignoreLines); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", name, err, diff)
		}
	}
}

const account = "[[account]]\naddress = 'a@example.org'\n"

var invalidFiles = []struct {
	text string
	line int
	want string
}{
	{"\n\n[settings\n", 3, "invalid TOML"},
	{"\n[settings]\nquota = 1\nquota = 2", 4, "invalid TOML"},
	{"[backup]\n\n[backup]", 3, "invalid TOML"},
	{"\n[[user]]", 2, `unknown key "user"`},
	{"[settings]\nreplica = 3", 2, `unknown key "replica"`},
	{"[settings]\nreplicas = 2.5", 2, "whole number"},
	{"[settings]\nreplicas = 'three'", 2, "whole number"},
	{"[settings]\nreplicas = [3]", 2, "expected a string"},
	{"[settings]\nauthserv_id = true", 2, "expected a string"},
	{"[settings]\nkeep_deleted = 7", 2, "has no unit"},
	{"\n[domain]\nname = 'example.org'", 2, "[[domain]]"},
	{"domain = [\n'example.org']", 2, "expected a table"},
	{"\n[[backup]]", 2, "[backup]"},
	{"\n[[domain]]", 2, "lacks the key name"},
	{"[[domain]]\nname = 'a..b'", 2, "not a valid domain"},
	{"[[account]]\naddress = 5", 2, "expected a string"},
	{"[[account]]\naddress = 'nobody'", 2, "address"},
	{account + "password = 'hunter2'", 3, "password_file"},
	{account + "password_file = 'missing'", 3, "/etc/covey/missing"},
	{account + "[account.extra]", 3, "unknown key"},
	{account + "quota = -5", 3, "not a size"},
	{account + "name = \"a\\nb\"", 3, "single line"},
	{account + "role = 'root'", 3, "unknown role"},
	{account + "role = 'domain-admin'", 3, "needs a list of domains"},
	{account + "domains = ['example.org']", 3, "applies only"},
	{account + "invite = true\npassword_file = 'x'", 3, "cannot also be invited"},
	{account + "invite = true\ndisabled = true", 3, "disabled account"},
	{account + "invite_to = 'a@example.net'\ninvite = false", 3, "contradicts"},
	{"[[alias]]\naddress = '*@example.org'\ntargets = ['a@example.org']", 2, "as @example.org"},
	{"[[alias]]\naddress = 'a@example.org'\ntargets = []", 3, "at least one"},
	{"[[alias]]\naddress = 'a@example.org'\ntargets = 'b@example.org'", 3, "list"},
	{"[backup]\nto = '/backups'", 1, "lacks the key key_file"},
	{"[backup]\nto = 'ftp://host/x'", 2, "s3://BUCKET"},
	{"[backup]\nevery = '0s'", 2, "from 1s"},
	{"[backup]\nat = '25:00'", 2, "time of day"},
	{"[backup]\nkeep = 'forever and ever'", 2, "keep"},
}

func TestErrorsNameTheLine(t *testing.T) {
	for _, c := range invalidFiles {
		_, err := sourceOf(nil, nil).Parse([]byte(c.text))
		want := regexp.MustCompile(fmt.Sprintf(`(?m)^setup.toml: line %d: .*%s`, c.line, regexp.QuoteMeta(c.want)))
		if !errors.Is(err, covey.Invalid) || !want.MatchString(err.Error()) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, want line %d and %q", c.text, err, c.line, c.want)
		}
	}
}

func TestLimits(t *testing.T) {
	for name, text := range map[string]string{
		"size":     strings.Repeat("\n", MaxSize+1),
		"nesting":  "a = " + strings.Repeat("[", MaxSize/4) + strings.Repeat("]", MaxSize/4),
		"problems": strings.Repeat("[[domain]]\n", 1000),
	} {
		_, err := sourceOf(nil, nil).Parse([]byte(text))
		if !errors.Is(err, covey.Invalid) || len(err.Error()) > 4000 {
			t.Errorf("%s: %.200v", name, err)
		}
	}
}

func TestPasswordFiles(t *testing.T) {
	const bcrypt = "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyoeW"
	const hexadecimal = "0123456789abcdef0123456789abcdef"
	argon := password.Nobody()
	for content, want := range map[string]string{
		"two words ":                            "{PLAIN}two words ",
		"\ufeffword\r\n\r\n":                    "{PLAIN}word",
		hexadecimal:                             "{PLAIN}" + hexadecimal,
		"{PLAIN}{SHA}word":                      "{PLAIN}{SHA}word",
		"{my}word":                              "{PLAIN}{my}word",
		argon + " \n":                           argon,
		strings.TrimPrefix(argon, "{ARGON2ID}"): argon,
		bcrypt:                                  "{CRYPT}" + bcrypt,

		"": "", " \n": "", "{PLAIN}": "", "word\nword": "", "word\xff": "", "{ARGON2ID}word": "", "{UNKNOWN}word": "", strings.Repeat("word", 300): "",
	} {
		got, err := parseSecret([]byte(content))
		if (err != nil) != (want == "") || err == nil && got != want {
			t.Errorf("%.80q: got %q, %v; want %q", content, got, err, want)
		}
	}
}

func TestS3DestinationUsesTheEnvironment(t *testing.T) {
	key, err := backup.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	source := sourceOf(map[string]string{"/etc/covey/key": string(key.Marshal())},
		map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_ENDPOINT_URL": "https://s3.example"})
	doc, err := source.Parse([]byte("[backup]\nto = 's3://bucket/prefix/'\nkey_file = 'key'"))
	want := &Backup{
		Line:    1,
		Target:  Field[admin.BackupTarget]{admin.BackupTarget{Destination: "s3://bucket/prefix", Endpoint: "https://s3.example"}, 2},
		Secrets: admin.BackupSecrets{Key: key.Marshal(), AccessKey: "id", SecretKey: "secret"},
	}
	if diff := cmp.Diff(want, doc.Backup); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(plain)
	for _, c := range invalidFiles {
		f.Add(c.text)
	}
	namesLine := regexp.MustCompile(`^setup.toml(: line [1-9]| is larger)`)
	f.Fuzz(func(t *testing.T, text string) {
		doc, err := sourceOf(map[string]string{"/etc/covey/x": text}, nil).Parse([]byte(text))
		if err != nil && !namesLine.MatchString(err.Error()) {
			t.Errorf("no line in %v", err)
		}
		for _, a := range doc.Aliases {
			if !a.Address.IsSet() || len(a.Targets) == 0 {
				t.Errorf("incomplete alias %+v", a)
			}
		}
	})
}
