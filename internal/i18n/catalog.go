package i18n

import (
	"bytes"
	"embed"
	"fmt"
	"slices"

	"github.com/vorlif/spreak/catalog/po"
	"github.com/vorlif/spreak/catalog/poplural"
)

//go:embed catalogs/*.po
var catalogFiles embed.FS

type catalog struct {
	texts  map[Text][]string
	rule   *poplural.Rule
	errors []errorPattern
}

var englishRule = poplural.MustParse("nplurals=2; plural=n != 1;")

func (l *Language) rule() *poplural.Rule {
	if l == nil {
		return englishRule
	}
	return l.catalog().rule
}

// form returns the index of the plural form for a number.
func (l *Language) form(n int64) int { return l.rule().FormFunc(max(n, -n)) }

// loadCatalog returns an empty catalog for a damaged file, which TestCatalogs reports. A mistake in a
// translation must not stop a node.
func loadCatalog(tag string) *catalog {
	content, _ := catalogFiles.ReadFile("catalogs/" + tag + ".po")
	c, err := parseCatalog(content)
	if err != nil {
		return &catalog{rule: englishRule}
	}
	return c
}

// parseCatalog leaves out the entries that are unfinished or marked as fuzzy.
func parseCatalog(content []byte) (*catalog, error) {
	file, err := po.Parse(bytes.TrimPrefix(content, []byte("\ufeff")))
	if err != nil {
		return nil, err
	}
	c := &catalog{texts: make(map[Text][]string)}
	if c.rule, err = poplural.Parse(file.Header.PluralForms); err != nil {
		return nil, fmt.Errorf("plural forms: %w", err)
	}
	for context, entries := range file.Messages {
		if context != "" {
			context += "::"
		}
		for _, e := range entries {
			forms := []string{e.Str[0]}
			for e.IDPlural != "" && len(forms) < c.rule.NPlurals {
				forms = append(forms, e.Str[len(forms)])
			}
			fuzzy := e.Comment != nil && e.Comment.HasFlag("fuzzy")
			if e.ID != "" && !fuzzy && !slices.Contains(forms, "") {
				c.texts[Text(context+e.ID)] = forms
			}
		}
	}
	c.errors = errorPatterns(file.Messages[errorContext])
	return c, nil
}
