package mailquery

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// wordEnd returns the offset of the first Unicode space or character of stops in s, or len(s).
func wordEnd(s, stops string) int {
	i := strings.IndexFunc(s, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(stops, r) })
	if i < 0 {
		return len(s)
	}
	return i
}

// cutKeyword removes a keyword from the start of s, if a space follows it.
func cutKeyword(s, keyword string) (rest string, found bool) {
	rest, found = strings.CutPrefix(s, keyword)
	return rest, found && rest != "" && wordEnd(rest, "") == 0
}

// doubleQuotes maps each quotation mark that opens a phrase to those that close it. Languages pair
// them differently, as in “English”, „German“, »German« and «French».
var doubleQuotes = map[rune]string{
	'"': `"`, '＂': `＂"`, '“': `”“"`, '”': `”"`, '„': `“”"`, '‟': `”"`,
	'«': "»", '»': "«»", '‹': "›", '›': "‹›", '「': "」", '｢': "｣", '『': "』", '〝': "〟〞",
}

// cutPhrase returns the quoted phrase at the start of s, and the text after it. A phrase in double
// quotes that is not closed extends to the end of s.
func cutPhrase(s string) (phrase, rest string, found bool) {
	open, size := utf8.DecodeRuneInString(s)
	s = s[size:]
	end := -1
	switch closers := doubleQuotes[open]; {
	case closers != "":
		end = strings.IndexAny(s, closers)
		if end < 0 { // a keyboard may have replaced only one of the two
			end = strings.IndexAny(s, `"“”`)
		}
		if end < 0 {
			end = len(s)
		}
	case open == '‘', open == '‚':
		end = closingSingleQuote(s)
	}
	if end < 0 {
		return "", "", false
	}
	_, size = utf8.DecodeRuneInString(s[end:])
	return strings.TrimSpace(s[:end]), s[end+size:], true
}

// closingSingleQuote returns the offset of the first single quote that ends a word, or -1. The
// others are apostrophes, as in ‘O’Brien said’.
func closingSingleQuote(s string) int {
	for i, r := range s {
		if (r == '’' || r == '‘') && wordEnd(s[i+utf8.RuneLen(r):], ")}") == 0 {
			return i
		}
	}
	return -1
}

// WithoutQuotes replaces double quotes with spaces, for a search that has no phrases.
func WithoutQuotes(s string) string {
	return strings.Map(func(r rune) rune {
		if doubleQuotes[r] != "" || strings.ContainsRune("」｣』〟〞", r) {
			return ' '
		}
		return r
	}, s)
}
