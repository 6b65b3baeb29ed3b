package i18n

import (
	"bytes"
	"cmp"
	"flag"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vorlif/spreak/catalog/po"
)

var rewrite = flag.Bool("rewrite", false, "add new texts to the catalogs, and remove unused ones")

func TestCatalogs(t *testing.T) {
	used := extract(t)
	for _, l := range All()[1:] {
		t.Run(l.tag, func(t *testing.T) {
			name := "catalogs/" + l.tag + ".po"
			content, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			c, err := parseCatalog(content)
			if err != nil {
				t.Fatal(err)
			}
			if !*rewrite {
				checkCatalog(t, c, used)
				return
			}
			merged := merge(t, po.MustParse(bytes.TrimPrefix(content, []byte("\ufeff"))), c.rule.NPlurals, used)
			if err := os.WriteFile(name, merged, 0o644); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func checkCatalog(t *testing.T, c *catalog, used *extraction) {
	for text := range c.texts {
		if used.files[text] == nil {
			t.Errorf("unused: %q", text)
		}
	}
	for text, many := range used.many {
		want := 1
		if many != "" {
			want = c.rule.NPlurals
		}
		if len(c.texts[text]) != want {
			t.Errorf("not translated: %q", text)
		}
		for i, form := range c.texts[text] {
			fitsSingular := many != "" && want > 1 && i == c.rule.FormFunc(1) && fits(text, form)
			if !fitsSingular && !fits(cmp.Or(many, text), form) {
				t.Errorf("%q does not have the placeholders, tags or list items of %q", form, text)
			}
		}
	}
}

var tagOrSeparator = regexp.MustCompile(`</?\w+>|\|`)

func fits(text Text, translation string) bool {
	tags := func(s string) []string { return slices.Sorted(slices.Values(tagOrSeparator.FindAllString(s, -1))) }
	return slices.Equal(distinct(placeholder, string(text)), distinct(placeholder, translation)) && slices.Equal(tags(string(text)), tags(translation))
}

// merge returns a catalog with the texts that are in use, grouped by their first source file.
func merge(t *testing.T, old *po.File, plurals int, used *extraction) []byte {
	file := po.NewFile()
	file.Header = old.Header
	for text, many := range used.many {
		m := po.NewMessage()
		m.Context, m.ID = text.split()
		m.IDPlural = string(many)
		for i := 0; i == 0 || many != "" && i < plurals; i++ {
			m.Str[i] = ""
		}
		if known := old.GetMessage(m.Context, m.ID); known != nil && known.IDPlural == m.IDPlural {
			m = known
		}
		m.Comment = cmp.Or(m.Comment, po.NewComment())
		m.Comment.References = []*po.Reference{{Path: used.files[text][0]}}
		file.AddMessage(m)
	}
	var b bytes.Buffer
	encoder := po.NewEncoder(&b)
	encoder.SetSortFunction(func(a, b *po.Message) int {
		key := func(m *po.Message) string { return m.Comment.References[0].Path + " " + m.Context + " " + m.ID }
		return strings.Compare(key(a), key(b))
	})
	if err := encoder.Encode(file); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}
