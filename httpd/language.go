package httpd

import (
	"net/http"

	"github.com/covey-mail/covey/internal/i18n"
)

// browserLanguage returns the language for an error that is reported before the user is known.
func browserLanguage(r *http.Request) *i18n.Language {
	return i18n.Match(r.Header.Get("Accept-Language"))
}

// notFound is http.NotFound in the browser's language.
func notFound(w http.ResponseWriter, r *http.Request) {
	http.Error(w, browserLanguage(r).T("404 page not found"), http.StatusNotFound)
}
