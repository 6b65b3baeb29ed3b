package aliasfile

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

func options(format Format) Options {
	files := fstest.MapFS{
		"staff": {Data: []byte("# staff\r\nann, bob\r\n:include:more\r\n")},
		"more":  {Data: []byte("Zoe Lee <zoe@y.net>")},
		"loop":  {Data: []byte(":include:loop")},
		"pipe":  {Data: []byte("ann\n|/bin/cat")},
	}
	return Options{Format: format, Domain: "x.org", Include: files.ReadFile}
}

// summary returns "name>target,target" for each entry, without the default domain, or the first error.
func summary(text string) (string, error) {
	table, err := Read([]byte(text), options(Auto))
	var entries []string
	for _, e := range table.Entries {
		if e.Err != nil {
			return "", e.Err
		}
		var targets []string
		for _, to := range e.Targets {
			targets = append(targets, to.Local+"@"+to.Domain)
		}
		entries = append(entries, fmt.Sprintf("%s@%s>%s", e.Address.Local, e.Address.Domain, strings.Join(targets, ",")))
	}
	return strings.ReplaceAll(strings.Join(entries, " "), "@x.org", ""), err
}

var accepted = []struct{ text, want string }{
	{"", ""},
	{"MAILER-DAEMON:postmaster\nroot :\tann@localhost", "mailer-daemon>postmaster root>ann"},
	{"a: b,\n# note\n\n\tc d, \\\ne", "a>b,c,d,e"},
	{"\ufeff  a: b\r\n  c:\u00a0d # it's \"d\r\n\x1a", "a>b c>d"},
	{"\xff\xfea\x00:\x00b\x00", "a>b"},
	{`"a #b": \ann, "\bob", "c,d"@y.net, "E@Y.net"`, "a #b>ann,bob,c,d@y.net,E@y.net"},
	{`a: "Lee, Ann" <ann>, bob (Bob, in sales), c@y.net Dan <dan>`, "a>ann,bob,c@y.net,dan"},
	{"a: :include:staff\nb::Include: more\nc: \":include:more\"", "a>ann,bob,zoe@y.net b>zoe@y.net c>zoe@y.net"},
	{"a@x.org b, c@y.net\n d\n@x.org\tb", "a>b,c@y.net,d >b"},
	{"@a.net @b.net\n@c.net %1%3@b.net\nann@a.net @b.net", "@a.net>@b.net @c.net>@b.net ann@a.net>ann@b.net"},
	{"a@bücher.example b", "a@xn--bcher-kva.example>b"},
	{"address,targets,list\r\n", ""},
	{"address,targets\n'@y.net,'-a@x.org b@x.org\n\"\"\"a b\"\"@x.org\",'o@x.org", "@y.net>-a,b a b>'o"},
	{"Targets;Address\nb@x.org, c@x.org;a@x.org", "a>b,c"},
	{"a@x.org,b@x.org c@x.org,TRUE", "a>b,c"},
}

func TestAccepted(t *testing.T) {
	for _, c := range accepted {
		if got, err := summary(c.text); got != c.want || err != nil {
			t.Errorf("%q: got %q, %v; want %q", c.text, got, err, c.want)
		}
	}
}

func TestRejected(t *testing.T) {
	for text, want := range map[string]string{
		`a: b, "|/bin/prog -x, y"`:                 "is a pipe",
		"a: /var/log/a":                            "is a file",
		"a: b@y.net.REDIRECT":                      "remove .REDIRECT",
		"a: /dev/null":                             "discard",
		`a: "b`:                                    "unbalanced",
		"a: b\n c: d":                              "remove the space",
		"a: b\nc d\ne: f":                          "name: targets",
		"a: @x.org":                                "no name",
		"a: :include:loop":                         "includes itself",
		"a: :include:pipe":                         "pipe, line 2",
		"a: :include:none":                         "cannot read",
		"a@x.org error:nouser 550 Gone :-(":        "return an error",
		"@x.org new+%2@y.net":                      "cannot rewrite",
		"/^a.*@x.org$/ b":                          "regular expressions",
		"\x00\x00\x06\x15a":                        "not a text file",
		"address,targets\na@x.org,b@x.org,c@x.org": "more cells",
		"address,targets\n#a@x.org,b@x.org\nc@x.org,b@x.org": "comment or an address",
		"address,targets,list\na@x.org,b@x.org,maybe":        "true or false",
	} {
		if got, err := summary(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %q, %v; want an error with %q", text, got, err, want)
		}
	}
}

func TestIncludedTargetsAreLimited(t *testing.T) {
	p := parser{Options: options(Aliases), targets: maxTargets - 2}
	var e Entry
	if err := p.parseAlias(&e, "a: :include:staff"); err == nil || len(e.Targets) != 2 {
		t.Errorf("got %v, %v; want an error after two targets", e.Targets, err)
	}
}

func FuzzRead(f *testing.F) {
	for _, c := range accepted {
		f.Add([]byte(c.text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, format := range []Format{Auto, Aliases, Virtual, CSV} {
			table, _ := Read(b, options(format))
			for _, e := range table.Entries {
				if e.Err == nil && e.Address.Domain == "" {
					t.Errorf("%s: line %d has neither an address nor an error", format, e.Line)
				}
			}
		}
	})
}
