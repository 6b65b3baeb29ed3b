package display

import (
	"strings"
	"testing"

	tdparse "github.com/tdewolff/parse/v2"
	"github.com/tdewolff/parse/v2/css"
)

// referenceKinds maps the token types of tdewolff/parse to ours. The others are delimiters.
var referenceKinds = map[css.TokenType]rune{
	css.BadStringToken: cssBad, css.URLToken: cssURL, css.BadURLToken: cssURL, css.CommentToken: cssComment,
	css.WhitespaceToken: cssSpace, css.IdentToken: cssName, css.CustomPropertyNameToken: cssName, css.FunctionToken: cssFunction,
	css.AtKeywordToken: cssAt, css.HashToken: cssHash, css.StringToken: cssString, css.NumberToken: cssNumber,
	css.PercentageToken: cssNumber, css.DimensionToken: cssNumber, css.CDOToken: cssMarkup, css.CDCToken: cssMarkup,
}

// referenceToken returns the kind and length of the first token of s according to tdewolff/parse.
// ok is false where that library departs from the current CSS Syntax Module Level 3.
func referenceToken(s string) (kind rune, length int, ok bool) {
	typ, data := css.NewLexer(tdparse.NewInputString(s)).Next()
	text := string(data)
	name, args, isCall := strings.Cut(text, "(")
	switch kind, known := referenceKinds[typ]; {
	case typ == css.UnicodeRangeToken: // no longer a token
		return 0, 0, false
	case !known: // it also combines operators such as ~= into one token
		return rune(text[0]), 1, true
	case kind == cssBad: // it includes the newline
		return kind, len(text) - 1, true
	case typ == css.CustomPropertyNameToken && strings.HasPrefix(s[len(text):], "("):
		return cssFunction, len(text) + 1, true
	case (kind == cssURL || kind == cssFunction) && strings.Contains(name, `\`): // it does not decode escapes, as in \75rl(
		return 0, 0, false
	case kind == cssURL && isCall && strings.IndexAny(strings.TrimLeft(args, " \t\n"), `"'`) == 0: // url("x") is a function
		return cssFunction, len(name) + 1, true
	default:
		return kind, len(text), true
	}
}

// FuzzCSSLexer checks that cssLexer and tdewolff/parse agree on the kind and extent of every token.
func FuzzCSSLexer(f *testing.F) {
	for _, seed := range []string{
		"@media screen and (max-width:9px){a>b{color:rgb(1,2,3)!important}}", `a{b:'\'';c:\75rl(x)}/**/`, "a{width:1\\65+3;b:-.5e-3em;c:5%}",
		"a:nth-child(2n+1),b[c~='d']{--e:f}", "<!-- #a\\62 c{b:url( x y\\) );c:URL( 'x' )} -->", "a{b:\"c\\\nd\ne\"}/* open", "u+26 --x( é\\é",
	} {
		f.Add(seed)
	}
	// The preprocessing of section 3.3, which the library omits.
	preprocess := strings.NewReplacer("\r\n", "\n", "\r", "\n", "\f", "\n", "\x00", "\ufffd")
	f.Fuzz(func(t *testing.T, s string) {
		// The final newline avoids a backslash at the end, which the library does not treat as an escape.
		s = preprocess.Replace(strings.ToValidUTF8(s[:min(len(s), 2000)], "")) + "\n"
		for l := newCSSLexer(s); l.i < len(s); {
			start := l.i
			got := l.next()
			if kind, length, ok := referenceToken(s[start:]); ok && (got.kind != kind || l.i-start != length) {
				t.Fatalf("%q: got kind %d and length %d, want %d and %d", s[start:], got.kind, l.i-start, kind, length)
			}
		}
	})
}
