package i18n

import (
	"regexp"
	"strings"
	"sync"
)

// Pseudo is a language for tests, which a browser gets if it asks for en-XA. Its texts are a third longer
// than the English ones, are in brackets, and have no ASCII letters, so that untranslated text stands out.
var Pseudo = &Language{"en-XA", "Pseudo", sync.OnceValue(func() *catalog {
	return &catalog{rule: englishRule, errors: languages[1].catalog().errors}
})}

var (
	accented       = []rune("àƀçđéƒĝĥîĵķļɱñöþʠŕšţûṽŵẋýž")
	letterOrMarkup = regexp.MustCompile(`\{\w+\}|</?\w+>|[A-Za-z]`)
)

func disguise(text string) string {
	letters := 0
	text = letterOrMarkup.ReplaceAllStringFunc(text, func(s string) string {
		if len(s) > 1 {
			return s
		}
		letters++
		letter := string(accented[strings.ToLower(s)[0]-'a'])
		if letters%3 == 0 {
			return letter + letter
		}
		return letter
	})
	return "⟦" + text + "⟧"
}
