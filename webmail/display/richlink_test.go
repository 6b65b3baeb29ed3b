package display

import (
	"strings"
	"testing"
)

func TestLinkRich(t *testing.T) {
	short := strings.NewReplacer(`<a href="`, "[", `" target="_blank" rel="noopener noreferrer">`, "|", "</a>", "]")
	for rich, want := range map[string]string{
		"See https://example.org/?a=1&amp;b=2.":        "See [https://example.org/?a=1&amp;b=2|https://example.org/?a=1&amp;b=2].",
		"(<b>www.example.org</b>), &lt;a@b.org&gt;":    "(<b>[http://www.example.org|www.example.org]</b>), &lt;[mailto:a@b.org|a@b.org]&gt;",
		"a@b.org\u00a0or<br>x":                         "[mailto:a@b.org|a@b.org]\u00a0or<br>x",
		`<a href="https://x.org"><b>a@b.org</b></a>`:   `[https://x.org"><b>a@b.org</b>]`,
		"https://example.org/<b>offer</b>":             "https://example.org/<b>offer</b>",
		"<div>a@b.org wrote:</div><blockquote>yes":     "<div>a@b.org wrote:</div><blockquote>yes",
		"javascript://example.org and 5 @ 3.50 apiece": "javascript://example.org and 5 @ 3.50 apiece",
		strings.Repeat("a@b.org ", 20):                 strings.Repeat("a@b.org ", 20),

		"<b>ann.</b>lee@b.org <b>To:</b>a@b.org": "<b>ann.</b>lee@b.org <b>To:</b>[mailto:a@b.org|a@b.org]",
		"3@4.50 lib@18.2.10":                     "3@4.50 lib@18.2.10",
		"www.b.org/a—see":                        "[http://www.b.org/a|www.b.org/a]—see",
		"連絡はa@b.orgまで":                           "連絡は[mailto:a@b.org|a@b.org]まで",
		"www.b.org입니다":                           "[http://www.b.org|www.b.org]입니다",
		"https://b.org/aをご覧ください":                 "[https://b.org/a|https://b.org/a]をご覧ください",
		"https://b.org/JR東日本":                    "[https://b.org/JR東日本|https://b.org/JR東日本]",
		"用户1@例子.中国":                              "[mailto:用户1@例子.中国|用户1@例子.中国]",
	} {
		if got := short.Replace(LinkRich(rich, 1000)); got != want {
			t.Errorf("%s:\n got %s\nwant %s", rich, got, want)
		}
	}
}

func FuzzLinkRich(f *testing.F) {
	f.Add(`"www.example.org/it's", <a href=//x>a@b.org</a> https://x.org/&lt;b&gt;&amp;amp; c@d.org<i>x`)
	f.Fuzz(func(t *testing.T, source string) {
		clean := func(s string) string {
			rich, _ := CleanRich(s, RichOptions{Max: maxQuote, Image: strings.ToLower})
			return rich
		}
		rich := clean(withoutControls(clean(source)))
		if got, want := clean(UnlinkRich(LinkRich(rich, maxQuote))), clean(rich); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestEditorTextLayout(t *testing.T) {
	for source, want := range map[string]string{
		"<ol><li>a<ul><li>b<ol type=i><li>c</ol></ul><li>d</ol>e":                                                         "1. a\n  - b\n    i. c\n2. d\ne\n",
		"Hi<table role=presentation><tr><td>Ann<br>Sales<td>Oslo</table>PS":                                               "Hi\nAnn\nSales\nOslo\nPS\n",
		"<table role=presentation><tr><td><p>Desk</p><td><p>320</table>":                                                  "Desk | 320\n",
		"<table><tr><td>Oak<br>desk<td>320</table>":                                                                       "Oak desk | 320\n",
		"<a href=tel:+1202>+1 (202)</a>, <a href=tel:+1203>call</a>":                                                      "+1 (202), call <tel:+1203>\n",
		`<span style="text-line-through:none">320</span> <span style="text-decoration:underline line-through">350</span>`: "320 ~~350~~\n",
	} {
		rich, _ := CleanRich(source, RichOptions{Max: maxQuote})
		if got := EditorText(rich); got != want {
			t.Errorf("%s:\n got %q\nwant %q", source, got, want)
		}
	}
}
