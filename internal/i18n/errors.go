package i18n

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/vorlif/spreak/catalog/po"

	"github.com/covey-mail/covey"
)

// A covey.Bound is finished English text, and may come from another node, of another version. It is
// therefore recognized by its wording: each format has an entry in errorContext, with {0}, {1} and so on for
// its verbs. A Text with that context adds an entry for a message that is assembled from parts.
const errorContext = "error"

type errorPattern struct {
	text    Text
	pattern *regexp.Regexp
}

// errorPatterns returns the longest patterns first, because they are the most specific.
func errorPatterns(entries map[string]*po.Message) (list []errorPattern) {
	for id := range entries {
		literals := placeholder.Split(id, -1)
		for i := range literals {
			literals[i] = regexp.QuoteMeta(literals[i])
		}
		pattern := regexp.MustCompile("(?s)^" + strings.Join(literals, "(.*)") + "$")
		list = append(list, errorPattern{Text(errorContext + "::" + id), pattern})
	}
	slices.SortFunc(list, func(a, b errorPattern) int {
		return cmp.Or(len(b.text)-len(a.text), cmp.Compare(a.text, b.text))
	})
	return list
}

// Error returns the covey.Bound in err as a sentence with its full stop, or the fallback if err has none.
// A message that the catalog does not know stays in English.
func (l *Language) Error(err error, fallback Text) string {
	english := sentenceOf(err)
	if english == "" {
		return l.T(fallback)
	}
	return cmp.Or(l.recognize(english), english)
}

// Reason translates a reason that was stored in English, if it has an entry as an error. Any other text,
// such as one that an administrator wrote, is returned unchanged.
func (l *Language) Reason(stored string) string {
	return cmp.Or(l.recognize(sentenceOf(covey.Bound(stored))), stored)
}

// recognize returns the translation of a finished sentence, or "".
func (l *Language) recognize(english string) string {
	if l == nil {
		return ""
	}
	for _, e := range l.catalog().errors {
		if match := e.pattern.FindStringSubmatch(english); match != nil {
			return l.T(e.text, match[1:]...)
		}
	}
	return ""
}

func sentenceOf(err error) string {
	text := covey.BoundOf(err, "")
	if text == "" {
		return ""
	}
	return strings.TrimSuffix(text, ".") + "."
}
