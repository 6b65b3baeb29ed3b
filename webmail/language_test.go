package webmail

import (
	"io/fs"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/testenv/pagetext"
)

// This reads the source, so it also covers the branches that no test renders.
func TestTemplatesHaveNoUnmarkedText(t *testing.T) {
	names, _ := fs.Glob(pages, "pages/*.html")
	// "at" defines a class name, and an else branch may continue a tag that the first branch has closed.
	action := regexp.MustCompile(`(?s)\{\{define "at"\}\}\w+|\{\{else\}\}\w+="[^"]*"|\{\{.*?\}\}`)
	for _, name := range names {
		source, _ := pages.ReadFile(name)
		doc, err := html.Parse(strings.NewReader(action.ReplaceAllString(i18n.Pseudo.Template(string(source)), " ")))
		if err != nil {
			t.Fatal(err)
		}
		if texts := pagetext.Untranslated(doc); texts != nil {
			t.Errorf("%s: %q", name, texts)
		}
	}
}

func TestLanguageSetting(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "Subject: Hello\n\nHello\n")
	save := func(tag ...string) int {
		return s.do("/settings/mail", url.Values{"undo": {"0"}, "translation": tag}).Code
	}
	for _, lang := range i18n.All() {
		for name, parse := range s.rendererFor(nil, lang).pages {
			if _, err := parse(); err != nil {
				t.Errorf("%s in %s: %v", name, lang.Tag(), err)
			}
		}
		save(lang.Tag())
		s.shows("/", `<html lang="`+lang.Tag()+`"`, lang.T("folder::Inbox"))
	}
	save("de")
	save() // the form of an earlier version
	if status := save("xx"); status != http.StatusBadRequest {
		t.Errorf("an unknown language got status %d", status)
	}
	s.shows("/", "Posteingang")
	s.shows("/no-such-page", `<html lang="de"`)
	save("")
	s.shows("/", `<html lang="en"`)
}

func TestTranslatedFolderPaths(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "Subject: Hello\n\nHello\n")
	create := func(tag, name string) {
		s.do("/settings/mail", url.Values{"undo": {"0"}, "translation": {tag}})
		s.do("/folders", url.Values{"do": {"make"}, "name": {name}})
	}
	create("de", "Posteingang/A")
	s.shows("/folders", `value="INBOX/A">Posteingang/A<`, `-value="Posteingang"`)
	create("en", "Posteingang")
	create("de", "Posteingang/B")
	s.shows("/folders", `value="Posteingang/B"`, "Posteingang (INBOX)")
}
