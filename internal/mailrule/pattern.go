package mailrule

import (
	"cmp"
	"slices"
	"sort"
	"strings"
	"unicode"

	"github.com/covey-mail/covey/internal/message"
)

// fold returns the form in which text is compared. It leaves out invisible characters, which spam
// puts inside words.
func fold(text string) string { return strings.TrimSpace(foldPart(text)) }

func foldPart(text string) string {
	return message.Fold(strings.Map(func(c rune) rune {
		if unicode.Is(unicode.Cf, c) {
			return -1
		}
		return c
	}, text))
}

// Literal returns the pattern that matches only the given text.
func Literal(text string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `,`, `\,`).Replace(text)
}

// Split splits a list of patterns at commas. It keeps an escaped one, as in "a\,b", with its backslash.
func Split(list string) (values []string) {
	start := 0
	for i := 0; i < len(list); i++ {
		switch list[i] {
		case '\\':
			i++
		case ',':
			values = append(values, list[start:i])
			start = i + 1
		}
	}
	return append(values, list[start:])
}

// A pattern holds the folded text between the wildcards: "*.exe" is {"", ".exe"}.
type pattern []string

func parsePattern(value string) pattern {
	var p pattern
	var part []byte
	value = strings.TrimSpace(value)
	for i := 0; i < len(value); i++ {
		switch rest := value[i:]; {
		case strings.HasPrefix(rest, `\*`), strings.HasPrefix(rest, `\,`), strings.HasPrefix(rest, `\\`):
			i++
			part = append(part, value[i])
		case value[i] == '*':
			p = append(p, foldPart(string(part)))
			part = part[:0]
		default:
			part = append(part, value[i])
		}
	}
	return append(p, foldPart(string(part)))
}

// matches reports whether the pattern matches all of a folded text.
func (p pattern) matches(text string) bool {
	if len(p) == 1 {
		return text == p[0]
	}
	text, ok := strings.CutPrefix(text, p[0])
	for _, part := range p[1 : len(p)-1] {
		if ok {
			_, text, ok = strings.Cut(text, part)
		}
	}
	return ok && strings.HasSuffix(text, p[len(p)-1])
}

// An index finds the patterns that match a text without trying each one. It files a pattern under its
// longest part, and tries it only if the text contains that part. A nil index is empty.
type index struct {
	groups []group // in order of key, after sort
}

type group struct {
	key      string
	patterns []conditionPattern
}

type conditionPattern struct {
	pattern
	condition int
}

func (x *index) add(value string, condition int) {
	p := parsePattern(value)
	key := slices.MaxFunc(p, func(a, b string) int { return cmp.Compare(len(a), len(b)) })
	x.groups = append(x.groups, group{key, []conditionPattern{{p, condition}}})
}

// sort orders the groups, and merges those with the same key. It must follow the last add.
func (x *index) sort() {
	slices.SortFunc(x.groups, func(a, b group) int { return strings.Compare(a.key, b.key) })
	var merged []group
	for _, g := range x.groups {
		if last := len(merged) - 1; last >= 0 && merged[last].key == g.key {
			merged[last].patterns = append(merged[last].patterns, g.patterns...)
		} else {
			merged = append(merged, g)
		}
	}
	x.groups = merged
}

// match sets the element of matched for each condition that has a pattern that matches the text.
func (x *index) match(text string, matched []bool) {
	if x == nil {
		return
	}
	text = fold(text)
	tried := make(map[string]bool) // a key can occur thousands of times in a long field
	for start := 0; start <= len(text); start++ {
		candidates := x.groups // those whose key starts with text[start:start+depth]
		for depth := 0; len(candidates) > 0; depth++ {
			if g := &candidates[0]; len(g.key) == depth {
				if !tried[g.key] {
					tried[g.key] = true
					g.match(text, matched)
				}
				candidates = candidates[1:]
			}
			if start+depth == len(text) {
				break
			}
			candidates = withByte(candidates, depth, text[start+depth])
		}
	}
}

func (g *group) match(text string, matched []bool) {
	for _, p := range g.patterns {
		if !matched[p.condition] && p.matches(text) {
			matched[p.condition] = true
		}
	}
}

// withByte returns the groups whose key has c at the given offset. The keys must agree before it.
func withByte(groups []group, offset int, c byte) []group {
	groups = groups[sort.Search(len(groups), func(i int) bool { return groups[i].key[offset] >= c }):]
	if len(groups) == 0 || groups[0].key[offset] != c {
		return nil
	}
	return groups[:sort.Search(len(groups), func(i int) bool { return groups[i].key[offset] > c })]
}
