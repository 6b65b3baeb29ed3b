package directory

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/net/idna"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textclean"
)

// Limits on the text of a search.
const (
	maxSearchText  = 400 // bytes
	maxSearchWords = 32
)

// A searchQuery is the parsed text of a Search. An account must match every part of it. Words are
// folded.
type searchQuery struct {
	words        []string // start a word of the name or local part, or are a whole word of the domain
	localWords   []string // start a word of the local part
	domain       string   // the whole domain, unless empty
	domainPrefix string
}

// parseSearch parses a search of the given sorted domains. Only those count as whole domains, so that
// the result does not reveal which others exist.
func (s *State) parseSearch(text string, domains []string) (q searchQuery, err error) {
	if len(text) > maxSearchText {
		return q, covey.Errorf(covey.Invalid, "the search text is longer than %d bytes", maxSearchText)
	}
	for field := range strings.FieldsSeq(text) {
		field = strings.ToLower(strings.Trim(field, "<>,;"))
		at := strings.LastIndexByte(field, '@')
		if at >= 0 {
			q.localWords = append(q.localWords, searchWords(field[:at])...)
		}
		rest := field[at+1:]
		name := s.canonicalDomain(rest)
		switch _, whole := slices.BinarySearch(domains, name); {
		case whole && (at >= 0 || strings.Contains(name, ".")):
			q.domain = name
		case at >= 0:
			q.domainPrefix = textclean.Fold(rest)
		default:
			q.words = append(q.words, searchWords(rest)...)
		}
	}
	count := len(q.words) + len(q.localWords)
	if count > maxSearchWords {
		return q, covey.Errorf(covey.Invalid, "the search text has more than %d words", maxSearchWords)
	}
	if text = strings.TrimSpace(text); count == 0 && q.domain+q.domainPrefix == "" && text != "" {
		q.words = []string{textclean.Fold(text)} // only punctuation, which must not match everyone
	}
	return q, nil
}

// inDomain returns what remains to be matched for the accounts of a domain. It returns false if none
// of them can match.
func (q searchQuery) inDomain(domain string) (searchQuery, bool) {
	readable, _ := idna.ToUnicode(domain) // after an error, it is converted as far as possible
	readable = textclean.Fold(readable)
	if q.domain != "" && q.domain != domain || !strings.HasPrefix(domain, q.domainPrefix) && !strings.HasPrefix(readable, q.domainPrefix) {
		return q, false
	}
	// Only whole words count here, or "Mar" would find everyone at martins.example.
	own := searchWords(readable)
	q.words = slices.DeleteFunc(slices.Clone(q.words), func(w string) bool { return slices.Contains(own, w) })
	return q, true
}

// matches reports whether an account matches the result of inDomain.
func (q searchQuery) matches(local, name string) bool {
	local, name = searchable(local), searchable(name)
	return !slices.ContainsFunc(q.localWords, func(w string) bool { return !startsWord(local, w) }) &&
		!slices.ContainsFunc(q.words, func(w string) bool { return !startsWord(local, w) && !startsWord(name, w) })
}

var dropApostrophes = strings.NewReplacer("'", "", "’", "")

// searchable folds a name or local part. One with an apostrophe is repeated without it, so that both
// "brien" and "obrien" find O'Brien.
func searchable(text string) string {
	if text = textclean.Fold(text); strings.ContainsAny(text, "'’") {
		return text + " " + dropApostrophes.Replace(text)
	}
	return text
}

func searchWords(text string) []string {
	return strings.FieldsFunc(textclean.Fold(text), func(c rune) bool { return !inWord(c) })
}

func inWord(c rune) bool { return unicode.IsLetter(c) || unicode.IsNumber(c) || unicode.IsMark(c) }

// startsWord reports whether text has prefix at the start of a word. A number starts a word too, and so
// does every character of the scripts that write names without spaces.
func startsWord(text, prefix string) bool {
	first, _ := utf8.DecodeRuneInString(prefix)
	for at := 0; at < len(text); at++ {
		i := strings.Index(text[at:], prefix)
		if i < 0 {
			break
		}
		at += i
		before, _ := utf8.DecodeLastRuneInString(text[:at])
		if !inWord(before) || !inWord(first) || unicode.IsDigit(before) != unicode.IsDigit(first) ||
			unicode.In(first, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul, unicode.Thai) {
			return true
		}
	}
	return false
}
