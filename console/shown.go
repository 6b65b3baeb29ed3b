package console

import (
	"net/url"
	"strings"
)

// A shownForm is a submitted form that repeats the initial value of each field in a hidden field named
// shown_NAME. Saving only the edited fields keeps what others have changed since the page was loaded.
type shownForm url.Values

// edited reports whether the user changed one of the fields. A field without an initial value, as on a
// page from an earlier version, counts as edited.
func (f shownForm) edited(names ...string) bool {
	form := url.Values(f)
	for _, name := range names {
		shown := "shown_" + name
		if !form.Has(shown) || strings.TrimSpace(form.Get(name)) != strings.TrimSpace(form.Get(shown)) {
			return true
		}
	}
	return false
}
