// Package clutter removes from the start of a message what says nothing about it in a preview: ruled
// lines, bare URLs, invisible filler, and notices such as "View this email in your browser".
//
// It only removes text, and knows nothing of MIME, HTML or quotes. Notices are recognized by their words,
// in the languages of notice.go. The time is linear in the input, which the caller limits.
package clutter

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The number of characters in a row that make a ruled line.
const (
	minRule   = 3 // "C++" and "-->" have fewer
	minDotted = 7 // people write "well....." too
)

// bareURL matches a URL with the brackets around it. A URL ends at the first character that is not ASCII,
// because Chinese and Japanese put no space after it.
var bareURL = regexp.MustCompile(`(?:[<(\[] ?)?\b(?i:(?:https?|ftp)://|www\.|mailto:|cid:)[!-;=?-~]+(?: ?[>)\]])?`)

// In reports whether a stored preview has clutter.
func In(preview string) bool {
	return Strip(preview) != preview || WithoutNotices(preview) != preview
}

// Strip returns a line without URLs, rules and filler, and with single spaces between its words.
func Strip(line string) string {
	if strings.Contains(line, ":") || strings.Contains(line, "www.") { // the search is slow
		line = bareURL.ReplaceAllString(line, " ")
	}
	line = withoutRuns(line, isRule, minRule)
	line = withoutRuns(line, isDot, minDotted)
	var words []string
	for word := range strings.FieldsSeq(line) {
		if word = strings.TrimFunc(word, isFiller); word != "" {
			words = append(words, word)
		}
	}
	return strings.Join(words, " ")
}

// withoutRuns replaces each run of at least n symbols by a space. A run that does not start in a word may
// have gaps, as in "* * *".
func withoutRuns(line string, isSymbol func(rune) bool, n int) string {
	var out strings.Builder
	for {
		start := strings.IndexFunc(line, isSymbol)
		if start < 0 {
			return out.String() + line
		}
		mayHaveGaps := start == 0 || line[start-1] == ' '
		rest := strings.TrimLeftFunc(line[start:], func(r rune) bool { return isSymbol(r) || mayHaveGaps && r == ' ' })
		run := line[start : len(line)-len(rest)]
		if utf8.RuneCountInString(run)-strings.Count(run, " ") >= n {
			run = " "
		}
		out.WriteString(line[:start])
		out.WriteString(run)
		line = rest
	}
}

func isDot(r rune) bool { return strings.ContainsRune(".:…・<>$%'", r) }

func isRule(r rune) bool {
	const firstBoxDrawing, lastShape = '\u2500', '\u25ff'
	return strings.ContainsRune(`-=_*~#+|/\^·•–—―＝－＿＊～〜☆★`, r) || firstBoxDrawing <= r && r <= lastShape
}

// isFiller reports whether r is one of the invisible characters with which newsletters pad their opening
// line. Inside a word, they may be part of its spelling.
func isFiller(r rune) bool {
	const brailleBlank = '\u2800'
	return r == brailleBlank || unicode.In(r, unicode.Cf, unicode.Other_Default_Ignorable_Code_Point)
}

// HasWords reports whether text has a letter or a digit.
func HasWords(text string) bool { return strings.ContainsFunc(text, isWordPart) }

func isWordPart(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }
