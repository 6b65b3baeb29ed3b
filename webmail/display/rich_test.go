package display

import (
	"strings"
	"testing"

	"golang.org/x/net/html"
)

const logo = "image/png; name=logo.png\nContent-ID: <logo@x>\n\nx\n"

func TestRich(t *testing.T) {
	for _, tt := range []struct{ what, message, want string }{
		{"no HTML", "text/plain\n\ntext", ""},
		{"paragraphs", "text/html\n\n<p>a<p><strong>b</strong></p>c", "<p>a</p><p><b>b</b></p>c"},
		{"a list", "text/html\n\n<ul><li><p>a</p><li>b</ul>", "<ul><li><p>a</p></li><li>b</li></ul>"},
		{
			"a table", "text/html\n\n<p>x<table width=1 id=y><td>a<td><tr><td colspan=2><del>c</table>",
			`<p>x</p><table width="1"><tr><td>a</td><td></td></tr><tr><td colspan="2"><del>c</del></td></tr></table>`,
		},
		{"cells outside a table", "text/html\n\n<td>a</td></div></table>b", "ab"},
		{"lines as they are", "text/html\n\n<pre>a\nb</pre>", "<pre>a\nb</pre>"},
		{"tags in another order", "text/html\n\n<b><i>a</b>b</i>", "<b><i>a</i></b>b"},
		{
			"hidden", "text/html\n\n<style>.h{display:none}</style><div style='DISPLAY: none'>a<div>b</div></div><p hidden>d<p class=h>e</p><font color=red>&lt;c&gt;</font>",
			`<font color="red">&lt;c&gt;</font>`,
		},
		{
			"style sheets", "text/html\n\n<style>div .old{text-decoration:line-through}p>b,#x{color:red}b{color:blue}@media print{b{color:gray}}</style>" +
				"<div><p><b class='a old' style='top:0;position:fixed'>a</b></div><b class=old>b</b>",
			`<div><p><b style="color:blue;color:red;text-decoration:line-through;top:0">a</b></p></div><b style="color:blue">b</b>`,
		},
		{
			"colors of the page", "text/html\n\n<html lang=en><body bgcolor=000080 text=White link=#ff0 style='margin:0'>a<a href=https://x.example/>b</a></body></html>c",
			`<div style="background-color:#000080;color:white;margin:0">a<a href="https://x.example/" style="color:#ff0">b</a>c</div>`,
		},
		{"colors that are none", "text/html\n\n<body text=transparent bgcolor='0;top:0'>a", `<div style="background-color:#000000">a</div>`},
		{"direction of the page", "text/html\n\n<html dir=rtl><body><p>a", `<div dir="rtl"><p>a</p></div>`},
		{
			"styles of an implied page", "text/html\n\n<style>:root{background:#000}body{color:#fff}a:link{color:red}</style>a<a href=https://x.example/>b",
			`<div style="background:#000"><div style="color:#fff">a<a href="https://x.example/" style="color:red">b</a></div></div>`,
		},
		{"a link", "text/html\n\n<a href='https://x.example/?a&amp;b' onclick=x>a</a><a href=javascript:x>b</a>", `<a href="https://x.example/?a&amp;b">a</a>b`},
		{
			"pictures", multi("related", "text/html\n\n<img src=cid:logo%40x width=9 onload=x>a<img src=https://x.example/y alt=Sale><img src=cid:none>\n", logo),
			`<img src="cid:logo@x" alt="" width="9">aSale`,
		},
		{"an image that the HTML does not use", multi("related", "text/html\n\na\n", logo), "a\n" + `<div><img src="cid:logo@x" alt=""></div>`},
		{
			"an image by its location", multi("related", "text/html\n\n<img src=a.png>\n", "image/png\nContent-Location: a.png\n\nx\n"),
			`<img src="cid:` + imageID("a.png") + `" alt="">`,
		},
		{"text beside HTML", multi("mixed", "text/plain\n\na<\n", "text/html\n\n<b>b\n"), "<div>a&lt;</div><b>b\n</b>"},
	} {
		m := parse(t, "Content-Type: "+tt.message)
		got, err := Rich(Choose(m.sum, Want{}), m.src)
		if got = strings.TrimSpace(got); err != nil || got != tt.want {
			t.Errorf("%s: %v\n got %s\nwant %s", tt.what, err, got, tt.want)
		}
	}
	m := parse(t, "Content-Type: "+multi("related", "text/html\n\n<img src=cid:logo@x>\n", logo, "application/pdf\nContent-ID: <pdf@x>\n\nx\n"))
	shown := Choose(m.sum, Want{})
	if f, ok := shown.Related("logo@x"); !ok || f.Name != "logo.png" {
		t.Errorf("the picture is %q, %v", f.Name, ok)
	}
	if _, ok := shown.Related("pdf@x"); ok {
		t.Error("a document is a picture")
	}
}

// One budget covers all parts, and what does not fit is reported.
func TestRichBodyIsBounded(t *testing.T) {
	part := "text/html\n\n" + strings.Repeat("<b>word</b>\n", maxQuote/20)
	for what, tt := range map[string]struct{ message, want string }{
		"many parts":   {multi("mixed", part, part, part, part), "<b>word</b>"},
		"deep nesting": {"text/html\n\n" + strings.Repeat("<b>", 500) + "deep", "deep"},
		"a large image": {
			"text/html\n\n<img alt=logo src=\"data:image/png;base64,iVBORw0KGgow" + strings.Repeat("A", 2*maxRichToken) + "\">after", "logoafter",
		},
	} {
		m := parse(t, "Content-Type: "+tt.message)
		got, cut, err := RichBody(Choose(m.sum, Want{}), m.src)
		if err != nil || !cut || len(got) > maxQuote+100 || !strings.Contains(got, tt.want) {
			t.Errorf("%s: %d bytes (%.50q), cut %v, error %v", what, len(got), got, cut, err)
		}
	}
}

func TestRichText(t *testing.T) {
	for source, want := range map[string]string{
		"<s>$120</s> $95, <del>Mon<br>day</del> <span style='text-decoration:line-through'>a <s>b</s></span>": "~~$120~~ $95, ~~Mon~~\n~~day~~ ~~a b~~",
		"<table><tr><th>Item<th>Shipped<th>Cancelled<tr><td>Pipe<td><td>40<tr><td>Valve<td>12<td></table>":    "Item | Shipped | Cancelled\nPipe | | 40\nValve | 12 |",
		"<table><tr><td><p>a</p><p>b</p><td><p>c</p></table>":                                                 "a b | c",
		"<table><tr><td rowspan=2>a<td colspan=2>b<td>c<tr><td>d<td>e<td>f</table>":                           "a | b | | c\n| d | e | f",
		"<table><tr><td><table><tr><td>a<td>b</table><td>c<tr><td>d<br>e<tr><td><td></table>":                 "a | b\n\nc\nd\ne",

		"10<sup>3 </sup>m<sup>-2</sup> H<sub>2</sub>O 1<sup>st</sup> X<sup>®</sup><sup> </sup>": "10^3 m^-2 H_2O 1st X®",
		"2<sup>n<b>+1</b></sup> 2<sup>3</sup><b>5</b> e<sup>x<sub>1</sub></sup>":                "2^(n+1) 2^(3)5 e^(x_1)",
		"10<span style='vertical-align: super'>6</span>":                                        "10^6",

		"<ol start=5><li>a<li><p>b</p><li value=10>c<li><s>d</s></ol>":  "5. a\n\n6. b\n\n10. c\n11. ~~d~~",
		"<ol reversed><li>a<ul><li>x</ul><li>b</ol>":                    "2. a\n\n- x\n\n1. b",
		"<ol type=A start=26><li>a<li>b<li type=i>c<li value=-1>d</ol>": "Z. a\nAA. b\nxxviii. c\n-1. d",
		"<ol style='list-style-type:upper-roman' start=4><li>a</ol>":    "IV. a",
		"<table><tr><td>x<td><ol start=3><li>a<li>b</ol></table>":       "x | 3. a 4. b",
	} {
		rich, _ := CleanRich(source, RichOptions{Max: maxQuote})
		if got := RichText(rich); got != want+"\n" {
			t.Errorf("%s:\n got %q\nwant %q", source, got, want)
		}
	}
}

// Whatever a message has, each element that is written ends within the one that it began in.
func FuzzRich(f *testing.F) {
	f.Add("<b><table><tr><td><i>a</b></td></table><li><p>x<li></p><img src=cid:logo@x><pre>\na</pre><a href=//x>")
	f.Add("<html dir=rtl><body bgcolor=#12345 link=x><ol reversed type=i><li>1<sup><s>2<sub> 3</sub><br></s></sup>4")
	f.Add("<div style=display:none><blockquote></div><p></blockquote><svg><b>")
	f.Add("<style>a>.b #c,*{color:red}@media{p{}}</style><a><p class=b><td id=c rowspan=3>x")
	f.Fuzz(func(t *testing.T, source string) {
		w := richWriter{RichOptions: RichOptions{Max: maxQuote, Image: strings.ToLower}, maxDepth: maxRichDepth, sheet: parseSheets(source)}
		w.write(source)
		RichText(w.result())
		var open []string
		for z := html.NewTokenizer(strings.NewReader(w.out.String())); ; {
			kind := z.Next()
			token := z.Token()
			switch kind {
			case html.ErrorToken:
				if len(open) > 0 {
					t.Fatalf("%q becomes %q, where %q stay open", source, w.out.String(), open)
				}
				return
			case html.StartTagToken:
				if !isVoid(token.Data) {
					open = append(open, token.Data)
				}
			case html.EndTagToken:
				if len(open) == 0 || open[len(open)-1] != token.Data {
					t.Fatalf("%q becomes %q, where %s ends among %q", source, w.out.String(), token.Data, open)
				}
				open = open[:len(open)-1]
			case html.TextToken:
			default:
				t.Fatalf("%q becomes %q with %s", source, w.out.String(), token)
			}
		}
	})
}
