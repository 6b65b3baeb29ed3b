package i18n

import (
	"html/template"
	"io"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
)

func sample(t *testing.T) *Language {
	c, err := parseCatalog([]byte(`msgid ""
msgstr "Plural-Forms: nplurals=3; plural=n==1 ? 0 : n%10>=2 && n%10<=4 && (n%100<10 || n%100>=20) ? 1 : 2;\n"

msgid "{a} to {b}"
msgstr "{b} z {a}"

msgctxt "folder"
msgid "Archive"
msgstr "Archiwum"

#, fuzzy
msgid "Archive"
msgstr "guess"

msgid "{n} file"
msgid_plural "{n} files"
msgstr[0] "{n} plik"
msgstr[1] "{n} pliki"
msgstr[2] "{n} plików"

msgid "<a>{x}</a> or <a2>y</a2>"
msgstr "<a2>y</a2> <a>{x}</a> <script>\"{{.}}"

msgctxt "error"
msgid "Too many {0}, at most {1}."
msgstr "{0}: {1}"

msgctxt "error"
msgid "Too many contacts, at most {0}."
msgstr "Kontakty: {0}"
`))
	if err != nil {
		t.Fatal(err)
	}
	return &Language{catalog: func() *catalog { return c }}
}

func TestTexts(t *testing.T) {
	l := sample(t)
	for _, tt := range [][2]string{
		{l.T("{a} to {b}", "{b}", "$1"), "$1 z {b}"},
		{l.T("folder::Archive"), "Archiwum"},
		{l.T("Archive"), "Archive"},
		{l.T("folder::Sent"), "Sent"},
		{l.N(22, "{n} file", "{n} files"), "22 pliki"},
		{l.N(112, "{n} file", "{n} files"), "112 plików"},
		{l.N(1, "one in {x}", "{n} in {x}", "y"), "one in y"},
		{l.N(5, "one in {x}", "{n} in {x}", "y"), "5 in y"},
		{l.Error(covey.Bound("too many contacts, at most 5"), ""), "Kontakty: 5"},
		{l.Error(covey.Bound("something new"), ""), "Something new."},
		{l.Error(io.EOF, "folder::Archive"), "Archiwum"},
		{Pseudo.T("Hi {name}", "Ann"), "⟦ĥî Ann⟧"},
	} {
		if tt[0] != tt[1] {
			t.Errorf("got %q, want %q", tt[0], tt[1])
		}
	}
}

func TestTemplate(t *testing.T) {
	l := sample(t)
	for source, want := range map[string]string{
		`<p title="[[{n: len .}||{n} file||{n} files]]">`:    `<p title="3 pliki">`,
		`[[{n: 1}||{n} file||{n} files]]`:                    `1 plik`,
		`[[{n: 5}||{n} file||{n} files]]`:                    `5 plików`,
		`[[<a href="/{{.}}">{x: .}</a> or <a id="y">y</a>]]`: `<a id="y">y</a> <a href="/%3cb%3e">&lt;b&gt;</a> &lt;script&gt;&#34;&#123;&#123;.&#125;&#125;`,
	} {
		var b strings.Builder
		page := template.Must(template.New("").Funcs(l.Funcs()).Parse(l.Template(source)))
		if err := page.Execute(&b, "<b>"); err != nil || b.String() != want {
			t.Errorf("%s: got %s, %v; want %s", source, &b, err, want)
		}
	}
}

func FuzzMatch(f *testing.F) {
	for header, want := range map[string]string{
		"": "en", "*": "en", "nl": "en", "en-US,de;q=0.9": "en", "de;q=0": "en", "DE-ch": "de", "pt_BR": "pt",
		"nl, fr;q=0.5, ja;q=0.8": "ja", "zz-nonsense!,ko": "ko", "es-419,pl": "es", "en-XA,en;q=0.9": "en-XA",
	} {
		if got := Match(header).Tag(); got != want {
			f.Errorf("%q: got %s, want %s", header, got, want)
		}
		f.Add(header)
	}
	f.Fuzz(func(t *testing.T, header string) {
		if l := Match("pl," + header); l.Tag() != "pl" && !strings.Contains(header, "=") {
			t.Errorf("a later item without a weight chose %s", l.Tag())
		}
	})
}
