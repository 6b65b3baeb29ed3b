package i18n

import (
	"fmt"
	"html/template"
	"regexp"
	"strconv"
	"strings"
)

var (
	markedText = regexp.MustCompile(`\[\[.+?\]\]`)
	// A tag's attributes may hold actions, which may hold ">".
	tagOrValue = regexp.MustCompile(`<(/?)(\w+)(?:\{\{.*?\}\}|[^>])*>|\{(\w+): ([^{}]+)\}`)
	markup     = regexp.MustCompile(`</?\w+>|\{\w+\}|[<>&"{}]`)
)

// Template translates the source of an html/template, which then needs Funcs. Texts are marked like this:
//
//	[[Log out]]
//	[[Opened as <a href="{{.URL}}">{user: .Name}</a>]]
//	[[{n: len .Rows}||{n} message in {folder: .Name}||{n} messages in {folder}]]
//
// A placeholder is followed by its pipeline where it first appears. A text is on one line, and has no
// entities, and no actions except in the attributes of its tags. The catalog has the tags without
// attributes, and a translation cannot add markup or actions. A text may be in an attribute in double quotes.
func (l *Language) Template(source string) string {
	return markedText.ReplaceAllStringFunc(source, func(marked string) string {
		text := parseMarked(marked)
		forms := l.forms(text.message)
		if len(forms) == 1 {
			return text.expand(forms[0])
		}
		count := strings.Trim(text.parts["{n}"], "{}")
		var b strings.Builder
		b.WriteString("{{")
		for i, form := range forms[:len(forms)-1] {
			fmt.Fprintf(&b, "if eq %d (pluralForm (print (%s)))}}%s{{else ", i, count, text.expand(form))
		}
		return b.String() + "}}" + text.expand(forms[len(forms)-1]) + "{{end}}"
	})
}

// Funcs returns the template functions: "t" translates a Text, "size" is Size, and "lang" returns l.
func (l *Language) Funcs() template.FuncMap {
	return template.FuncMap{
		"t":    l.T,
		"size": l.Size,
		"lang": func() *Language { return l },
		"pluralForm": func(number string) (int, error) { // as text, because counts have many types
			n, err := strconv.ParseInt(number, 10, 64)
			return l.form(n), err
		},
	}
}

type templateText struct {
	message
	parts map[string]string // the source of each tag and placeholder
}

func parseMarked(marked string) templateText {
	t := templateText{parts: make(map[string]string)}
	open := make(map[string]string)
	plain := tagOrValue.ReplaceAllStringFunc(marked[2:len(marked)-2], func(source string) string {
		m := tagOrValue.FindStringSubmatch(source)
		slash, element, name, pipeline := m[1], m[2], m[3], m[4]
		if name != "" {
			t.parts["{"+name+"}"] = "{{" + pipeline + "}}"
			return "{" + name + "}"
		}
		if slash == "" {
			open[element] = t.tagName(element, source)
		}
		tag := "<" + slash + open[element] + ">"
		t.parts[tag] = source
		return tag
	})
	t.one = Text(plain)
	if forms := strings.Split(plain, "||"); len(forms) == 3 {
		t.message = message{Text(forms[1]), Text(forms[2])}
	}
	return t
}

// tagName numbers the start tags of one element that differ in their attributes: a, a2, a3.
func (t templateText) tagName(element, source string) string {
	name := element
	for i := 2; ; i++ {
		if known, taken := t.parts["<"+name+">"]; !taken || known == source {
			return name
		}
		name = element + strconv.Itoa(i)
	}
}

var escaper = strings.NewReplacer("<", "&lt;", ">", "&gt;", "&", "&amp;", `"`, "&#34;", "{", "&#123;", "}", "&#125;")

func (t templateText) expand(translation string) string {
	return markup.ReplaceAllStringFunc(translation, func(part string) string {
		if source, ok := t.parts[part]; ok {
			return source
		}
		return escaper.Replace(part)
	})
}
