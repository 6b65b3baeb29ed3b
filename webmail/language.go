package webmail

import (
	"io"
	"io/fs"
	"net/http"
	"strings"
	"sync"

	"github.com/covey-mail/covey/internal/i18n"
)

// browserLanguage returns the language for pages that have no user, and for users who have not chosen one.
func browserLanguage(r *http.Request) *i18n.Language {
	return i18n.Match(strings.Join(r.Header.Values("Accept-Language"), ","))
}

// chosenLanguage returns the language with the tag from a user's settings, or else the browser's.
func chosenLanguage(r *http.Request, tag string) *i18n.Language {
	if lang, ok := i18n.Find(tag); ok {
		return lang
	}
	return browserLanguage(r)
}

// A languageWriter tells package display the language for the labels that it adds to a message.
type languageWriter struct {
	io.Writer
	lang *i18n.Language
}

func (w languageWriter) Language() *i18n.Language { return w.lang }

// scriptSource returns all scripts, in which the texts to translate are found.
var scriptSource = sync.OnceValue(func() string {
	var all strings.Builder
	names, _ := fs.Glob(assets, "assets/*.js") // the pattern is valid
	for _, name := range names {
		source, _ := assets.ReadFile(name)
		all.Write(source)
	}
	return all.String()
})
