package aliasfile

import (
	"errors"
	"regexp"
	"strings"
	"unicode"

	"github.com/covey-mail/covey/internal/listfile"
)

// quoted matches a quoted string (RFC 5322 section 3.2.4).
const quoted = `"(?:[^"\\]|\\.)*"`

var (
	wholeQuoted   = regexp.MustCompile(`^` + quoted + `$`)
	beforeComment = regexp.MustCompile(`^((?:` + quoted + `|[^"])*?)[\s\p{Z}]#`)
	token         = regexp.MustCompile(`(?i::include:\s*)?(?:` + quoted + `|[^\s\p{Z},;"()<>])+|\([^()]*\)|<[^<>]*>|[,;"()<>]`)
)

// A line is a logical line.
type line struct {
	number int
	parts  []string // the first line and its continuations, trimmed
}

// logicalLines drops comments and joins continuation lines, which are indented or follow a backslash.
// Indentation is relative to the first entry, because a pasted table is often indented as a whole.
func logicalLines(text string) (lines []line) {
	margin := len(text)
	afterBackslash := false
	for i, raw := range strings.Split(text, "\n") {
		content := stripComment(raw)
		if content == "" {
			continue
		}
		indent := len(raw) - len(strings.TrimLeftFunc(raw, unicode.IsSpace))
		margin = min(margin, indent)
		if indent == margin && !afterBackslash {
			lines = append(lines, line{number: i + 1})
		}
		content, afterBackslash = strings.CutSuffix(content, `\`)
		last := &lines[len(lines)-1]
		last.parts = append(last.parts, content)
	}
	return lines
}

// stripComment trims a line and removes its comment. Neither sendmail nor Postfix documents comments
// after an entry, but people write them.
func stripComment(text string) string {
	text = listfile.Trim(text)
	if strings.HasPrefix(text, "#") {
		return ""
	}
	if m := beforeComment.FindStringSubmatch(text); m != nil {
		return listfile.Trim(m[1])
	}
	return text
}

// splitTargets splits a list at commas, semicolons and spaces. It drops display names and comments in
// parentheses. With a syntax error, it returns the targets before that.
func splitTargets(text string) (list []string, err error) {
	const maxTokens = 100_000
	tokens := token.FindAllString(text, maxTokens)
	if len(tokens) == maxTokens {
		return nil, errors.New("the entry has too many targets")
	}
	nameStart := 0 // the index in list of the first word that may belong to a display name
	for _, t := range tokens {
		switch t = listfile.Trim(t); {
		case t == "," || t == ";":
			nameStart = len(list)
		case len(t) == 1 && strings.Contains(`"()<>`, t):
			return list, errors.New("unbalanced " + t)
		case t == "" || t[0] == '(':
		case t[0] == '<':
			list = append(list[:nameStart], listfile.Trim(t[1:len(t)-1]))
			nameStart = len(list)
		default:
			list = append(list, t)
			if strings.ContainsAny(t, "@|/:") && !wholeQuoted.MatchString(t) {
				nameStart = len(list)
			}
		}
	}
	return list, nil
}

// unquote removes the quotes around a whole value, unless it is a local part that needs them.
func unquote(s string) string {
	if wholeQuoted.MatchString(s) && strings.ContainsAny(s, `@|/:\`) {
		return listfile.Trim(s[1 : len(s)-1])
	}
	return s
}
