package mailrule

import (
	"regexp"
	"strings"
	"testing"
)

func indexMatches(values []string, text string) []bool {
	var x index
	for i, v := range values {
		x.add(v, i)
	}
	x.sort()
	matched := make([]bool, len(values))
	x.match(text, matched)
	return matched
}

func TestPatterns(t *testing.T) {
	for _, tc := range []struct {
		pattern, text string
		want          bool
	}{
		{"*", "", true},
		{"a", "ab", false},
		{"a", "ba", false},
		{"*.exe", "SETUP.EXE", true},
		{"*.exe", "setup.exe.txt", false},
		{"*.js", "a.json", false},
		{"ab*ba", "aba", false},
		{"a*b*c", "a-c-b-c", true},
		{"*you have won*", "YOU  have\twon!", true},
		{"* won *", "wonder woman", false},
		{"* won *", "I won it", true},
		{"*grüße*", "GRÜẞE", true},
		{"*ПРИЗ*", "ваш приз", true},
		{"*caf\u00e9", "cafe\u0301", true},
		{"*won*", "w\u200bo\u00adn", true},
		{"*won*", "ｗｏｎ", true},
		{"a?c", "abc", false},
		{"[a]", "[a]", true},
		{`\*\*SPAM*`, "**SPAM** hello", true},
		{`\*\*SPAM*`, "no SPAM", false},
		{"＊重要＊", "not 重要 at all", false},
		{`a\b`, `a\b`, true},
		{Literal(`a*\*b\`), `a*\*b\`, true},
		{Literal("a,b"), "a,b", true},
		{Literal("*@b"), "a@b", false},
	} {
		if got := indexMatches([]string{tc.pattern}, tc.text)[0]; got != tc.want {
			t.Errorf("%q on %q: got %v", tc.pattern, tc.text, got)
		}
	}
}

func FuzzLiteral(f *testing.F) {
	f.Add(`"x@y,ceo@partner.example,z"@evil.example`)
	f.Add(`a\,*\`)
	f.Fuzz(func(t *testing.T, text string) {
		text = strings.ToValidUTF8(text, "")
		values := Split(Literal(text) + ",*")
		if len(values) != 2 || values[0] != Literal(text) || len(parsePattern(values[0])) != 1 {
			t.Errorf("%q becomes %q", text, values)
		}
	})
}

// FuzzIndex compares the index with a regular expression for each pattern.
func FuzzIndex(f *testing.F) {
	f.Add("a*,*a,ab*,*ab*,a,*,b*a*b,*abc,*b", "abab")
	f.Add(`*\**,**,\\,é*`, "É*")
	f.Fuzz(func(t *testing.T, list, text string) {
		values := strings.Split(strings.ToValidUTF8(list, ""), ",")
		text = strings.ToValidUTF8(text, "")
		for i, got := range indexMatches(values, text) {
			parts := parsePattern(values[i])
			for k := range parts {
				parts[k] = regexp.QuoteMeta(parts[k])
			}
			re, err := regexp.Compile("^(?s)" + strings.Join(parts, ".*") + "$")
			if err == nil && got != re.MatchString(fold(text)) {
				t.Errorf("%q on %q: got %v", values[i], text, got)
			}
		}
	})
}
