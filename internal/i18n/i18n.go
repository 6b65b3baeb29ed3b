// Package i18n translates what users read. The English text is the key into a gettext catalog.
//
// A text is a whole sentence or label with named placeholders, as in "Moved to {folder}.". Arguments are
// given in the order in which their names first appear in the English text. A prefix such as "folder::"
// separates two meanings of one word, and is not shown.
//
// Go code uses T, N, Date and Error, and converts a text to Text if it is translated elsewhere. Templates
// mark their texts (see Template), and scripts call tr and trn (see ForScripts). TestCatalogs finds all of
// these, so the texts must be literals.
package i18n

import (
	"regexp"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/text/language"

	"github.com/covey-mail/covey"
)

// A Text is a key of the catalogs. It is never made from a user's input.
type Text string

func (t Text) split() (context, english string) {
	if context, english, ok := strings.Cut(string(t), "::"); ok {
		return context, english
	}
	return "", string(t)
}

// A Language translates texts, and is safe for concurrent use. Nil means English.
type Language struct {
	tag, name string
	catalog   func() *catalog
}

func shipped(tag, name string) *Language {
	return &Language{tag, name, sync.OnceValue(func() *catalog { return loadCatalog(tag) })}
}

var languages = []*Language{
	nil,
	shipped("de", "Deutsch"),
	shipped("es", "Español"),
	shipped("fr", "Français"),
	shipped("pl", "Polski"),
	shipped("pt", "Português"),
	shipped("ja", "日本語"),
	shipped("ko", "한국어"),
}

// All returns the languages that users can choose. The caller must not change the list.
func All() []*Language { return languages }

// Find returns the language with a tag, or English and false.
func Find(tag string) (*Language, bool) {
	for _, l := range languages {
		if l.Tag() == tag {
			return l, true
		}
	}
	return nil, false
}

// Parse is like Find for an administrator's input. Its error lists the valid tags.
func Parse(tag string) (*Language, error) {
	if l, ok := Find(strings.ToLower(tag)); ok {
		return l, nil
	}
	var tags []string
	for _, l := range languages {
		tags = append(tags, l.Tag())
	}
	return nil, covey.Errorf(covey.Invalid, "unknown language %.40q: use one of %s", tag, strings.Join(tags, ", "))
}

// Match returns the most preferred language in an Accept-Language header, or else English.
func Match(header string) *Language {
	const maxHeader = 500 // bytes
	var best *Language
	var bestWeight float32
	// Each item is parsed alone, because one unknown tag makes the library reject the whole list.
	for item := range strings.SplitSeq(header[:min(len(header), maxHeader)], ",") {
		tags, weights, err := language.ParseAcceptLanguage(strings.ToLower(item))
		if err != nil || len(tags) == 0 || weights[0] <= bestWeight {
			continue
		}
		if tags[0].String() == Pseudo.tag {
			return Pseudo
		}
		base, _, _ := tags[0].Raw()
		if l, ok := Find(base.String()); ok {
			best, bestWeight = l, weights[0]
		}
	}
	return best
}

// Tag returns the BCP 47 tag.
func (l *Language) Tag() string {
	if l == nil {
		return "en"
	}
	return l.tag
}

// Name returns the language's own name for itself.
func (l *Language) Name() string {
	if l == nil {
		return "English"
	}
	return l.name
}

// T translates a text. The result is plain text, not HTML.
func (l *Language) T(text Text, args ...string) string {
	return fill(l.forms(message{one: text})[0], bind(text, args))
}

// N translates a text that depends on a number. The placeholder {n} stands for it, and takes no argument.
func (l *Language) N(n int, one, many Text, args ...string) string {
	values := bind("{n}"+many, append([]string{strconv.Itoa(n)}, args...))
	return fill(l.forms(message{one, many})[l.form(int64(n))], values)
}

// A message is a text with its English plural, if it depends on a number.
type message struct{ one, many Text }

// forms returns the translation, or one for each plural form. What a catalog lacks stays in English.
func (l *Language) forms(m message) []string {
	if l != nil {
		if forms, ok := l.catalog().texts[m.one]; ok {
			return forms
		}
	}
	_, one := m.one.split()
	many := string(m.many)
	if l == Pseudo {
		one, many = disguise(one), disguise(many)
	}
	if m.many == "" {
		return []string{one}
	}
	forms := make([]string, l.rule().NPlurals)
	forms[l.form(1)] = one
	for i := range forms {
		if forms[i] == "" || i == l.form(2) {
			forms[i] = many
		}
	}
	return forms
}

var placeholder = regexp.MustCompile(`\{\w+\}`)

// bind assigns arguments to the placeholders of a text.
func bind(text Text, args []string) map[string]string {
	if len(args) == 0 {
		return nil
	}
	values := make(map[string]string, len(args))
	for _, name := range placeholder.FindAllString(string(text), -1) {
		if _, seen := values[name]; !seen && len(values) < len(args) {
			values[name] = args[len(values)]
		}
	}
	return values
}

// fill replaces placeholders in one pass, so braces in a value stay text.
func fill(text string, values map[string]string) string {
	if len(values) == 0 {
		return text
	}
	return placeholder.ReplaceAllStringFunc(text, func(name string) string { return values[name] })
}
