package display

import (
	"bufio"
	"bytes"
	"strings"
	"testing"

	"golang.org/x/net/html"
)

func clean(t testing.TB, in string, o Options) (string, Report) {
	t.Helper()
	var out strings.Builder
	r, err := HTML(&out, strings.NewReader(in), o)
	if err != nil {
		t.Fatal(err)
	}
	return out.String(), r
}

// TestHTML: what mail has, and what is written of it.
func TestHTML(t *testing.T) {
	const link = ` target="_blank" rel="noopener noreferrer"`
	for _, tt := range []struct{ what, in, want string }{
		{"text", `a &lt; b &amp; c <b>d</b>`, `a &lt; b &amp; c <b>d</b>`},
		{"no html element", `Hello<p>you`, `Hello<p>you`},
		{"table", `<TABLE WIDTH=600 cellpadding="0" align=center><tr><td bgcolor="#fff" valign=top>x</table>`,
			`<table width="600" cellpadding="0" align="center"><tr><td bgcolor="#fff" valign="top">x</table>`},
		{"unclosed", `<div><b><table><td>x`, `<div><b><table><td>x</table></b></div>`},
		{"stray end tags", `x</div></p></td></body></html>y`, `xy`},
		{"form", `<form action="https://x.example/"><input name=a value=b><button formaction=//x>Go</button></form>`, `Go`},
		{"script", `a<script>alert("</b>")</script>b<SCRIPT SRC=//x.example></SCRIPT>c`, `abc`},
		{"script in a comment", `a<!--><script>x</script>-->b`, `a--&gt;b`},
		{"svg", `a<svg><style><img src=x onerror=alert(1)></style><a xlink:href="javascript:x"><animate attributeName=href values="javascript:x"/></a></svg>b`, `ab`},
		{"svg without end", `a<svg><p>b`, `a<p>b`},
		{"svg within svg", `a<svg><svg></svg>b`, `ab`},
		{"math", `a<math><mtext><table><mglyph><style><!--</style><img title="--&gt;&lt;img src=1 onerror=alert(1)&gt;"></math>b`, `ab`},
		{"template, object, title", `<template><b>1</b></template><object data=x>2</object><title>3</title>4`, `4`},
		{"film", `<video src=x><source src=y><a href="https://v.example">Film</a></video>`, `<a href="https://v.example"` + link + `>Film</a>`},
		{"textarea", `<textarea><b>x</textarea>`, `&lt;b&gt;x`},
		{"plaintext", `<plaintext><b>x`, `<pre>&lt;b&gt;x</pre>`},
		{"base, link, meta", `<base href=//x><link rel=preload href=//x><meta http-equiv=refresh content="0;url=//x">y`, `y`},
		{"handlers", `<p onclick=x onload="y" style="color:red" srcset=x ping=x background="//x">z`, `<p style="color:red">z`},
		{"twice the same", `<p class=a class=b>`, `<p class="a">`},
		{"a quote in a value", `<p title='"><img src=x>'>`, `<p title="&#34;&gt;&lt;img src=x&gt;">`},
		{"link", `<a href="http://x.example/?a=1&amp;b=2" target=_top rel=opener>x</a>`, `<a href="http://x.example/?a=1&amp;b=2"` + link + `>x</a>`},
		{"link without scheme", `<a href="www.x.example/a">x</a><a href="//x.example">y</a>`,
			`<a href="http://www.x.example/a"` + link + `>x</a><a href="https://x.example"` + link + `>y</a>`},
		{"link within", `<a href="#top">x</a><a name=top>`, `<a href="#top">x</a><a name="top"></a>`},
		{"link that does something", "<a href=\"java\tscript:alert(1)\">x</a><a href=' &#1;javascript:x'>y</a><a href=data:text/html,x>z</a><a href=vbscript:x></a>",
			`<a>x</a><a>y</a><a>z</a><a></a>`},
		{"href elsewhere", `<p href="https://x.example" src="https://x.example">x`, `<p>x`},
		{"Outlook", `<!--[if mso]><table><tr><td><![endif]--><![if !mso]><p class=MsoNormal style='margin:0cm;mso-line-height-rule:exactly'>x<o:p>&nbsp;</o:p></p><![endif]><?xml:namespace prefix="o" />`,
			"<p class=\"MsoNormal\" style=\"margin:0cm\">x\u00a0</p>"},
		{"style sheet", "<style type=text/css><!--\n p { color : red } @import url(//x); a{background:url(x)} --></style>x", `<style>p{color:red}</style>x`},
		{"style sheet for print", `<style media="print">p{color:red}</style><style media="}p{">p{color:red}</style>`, `<style>@media print{p{color:red}}</style>`},
		{"style sheet that ends the element", `<style>p{content:'\3c/style>\3cscript>alert(1)\3c/script>'}</style>`,
			`<style>p{content:'\3c /style>\3c script>alert(1)\3c /script>'}</style>`},
		{"hidden preview", `<div style="display:none;max-height:0">Only today!</div>`, `<div style="display:none;max-height:0">Only today!</div>`},
		{"body", `<html lang=de><head><title>x</title></head><body bgcolor=#eee style="height:100%;margin:0">x</body></html>`,
			`<div bgcolor="#eee" style="height:100%;margin:0">x</div>`},
		{"control characters", "a\x00b\x01c\r\nd", "abc\nd"},
	} {
		if got, _ := clean(t, tt.in, Options{}); got != tt.want {
			t.Errorf("%s: %s\n got %s\nwant %s", tt.what, tt.in, got, tt.want)
		}
		checkClean(t, tt.in, Options{})
	}
}

// TestLetters: links to somebody lead where letters are written.
func TestLetters(t *testing.T) {
	o := Options{Letters: "/write?mailto="}
	const more = ` target="_blank" rel="noopener noreferrer"`
	got, _ := clean(t, `<a href="mailto:ann@x.example?subject=a&amp;b">Ann</a> <a href="https://x.example">x</a>`, o)
	if want := `<a href="/write?mailto=mailto%3Aann%40x.example%3Fsubject%3Da%26b"` + more + `>Ann</a> <a href="https://x.example"` + more + `>x</a>`; got != want {
		t.Errorf("HTML\n got %s\nwant %s", got, want)
	}
	var text strings.Builder
	if _, err := Text(&text, strings.NewReader("to ann@x.example"), o); err != nil {
		t.Fatal(err)
	}
	if want := `to <a href="/write?mailto=mailto%3Aann%40x.example"` + more + `>ann@x.example</a>`; !strings.Contains(text.String(), want) {
		t.Errorf("text\n got %s\nwant %s", text.String(), want)
	}
}

// TestPictures: which are shown, and what is told of the others.
func TestPictures(t *testing.T) {
	const gif = "data:image/gif;base64,R0lGODlhAQABAAAAACwAAAAAAQABAAACADs="
	images := func(name string) string {
		if name == "cid:logo@x" {
			return gif
		}
		return ""
	}
	for _, tt := range []struct {
		what, in, want string
		remote, pixels int
		o              Options
	}{
		{what: "remote", in: `<img src="http://x.example/a.png" width=300 alt="Sale">`, want: `<img src="data:," width="300" alt="Sale">`, remote: 1},
		{what: "remote, wanted", in: `<img src="http://x.example/a.png?b&amp;c"><img src="//x.example/b"><img src="https:\\x.example/c">`,
			want: `<img src="https://x.example/a.png?b&amp;c"><img src="https://x.example/b"><img src="https://x.example/c">`, remote: 3, o: Options{Remote: true}},
		{what: "invisible", in: `<img src="https://x.example/a" width=1 height="1"><img src="https://x.example/b" style="width:0px;height:1px">` +
			`<img src="https://x.example/c" style="display: none">`, want: ``, pixels: 3, o: Options{Remote: true}},
		{what: "for phones only", in: `<img class=phone src="https://x.example/a" style="display:none">`,
			want: `<img src="` + transparentImage + `" class="phone" style="display:none">`, remote: 1},
		{what: "of the message", in: `<img src="cid:logo%40x"><img src=CID:logo@x><img src="cid:other">`,
			want: `<img src="` + gif + `"><img src="` + gif + `"><img src="` + transparentImage + `">`, o: Options{Images: images}},
		{what: "in the text", in: `<img src="` + gif + `">`, want: `<img src="` + gif + `">`},
		{what: "nothing a picture may be", in: `<img src="data:image/svg+xml;base64,PHN2Zz4="><img src="data:text/html,x"><img src="javascript:x"><img src=x.png><img src='data:image/gif;base64,"x'><img>`,
			want: strings.Repeat(`<img src="`+transparentImage+`">`, 6)},
		{what: "other names", in: `<image src=x><img src="https://"><picture><source srcset="https://x.example/a"><img srcset="https://x.example/b"></picture>`,
			want: strings.Repeat(`<img src="`+transparentImage+`">`, 3)},
	} {
		got, r := clean(t, tt.in, tt.o)
		if got != tt.want || r.Remote != tt.remote || r.Pixels != tt.pixels {
			t.Errorf("%s: %s\n got %s (%+v)\nwant %s (%d, %d)", tt.what, tt.in, got, r, tt.want, tt.remote, tt.pixels)
		}
		checkClean(t, tt.in, tt.o)
	}
}

// checkClean fails unless what is written of in has nothing in it that is not allowed, is the same when it
// is written again, and reads so to a parser that knows nothing of this package.
func checkClean(t testing.TB, in string, o Options) {
	t.Helper()
	out, _ := clean(t, in, o)
	if again, _ := clean(t, out, o); again != out {
		t.Fatalf("%q\nbecame %q\n  then %q", in, out, again)
	}
	tree, err := html.Parse(strings.NewReader(out))
	if err != nil {
		return // more than 512 open elements
	}
	for n := range tree.Descendants() {
		switch n.Type {
		case html.TextNode:
		case html.ElementNode:
			checkElement(t, n, o, in)
		default:
			t.Fatalf("%q has %v %q in %q", in, n.Type, n.Data, out)
		}
	}
}

func checkElement(t testing.TB, n *html.Node, o Options, in string) {
	t.Helper()
	if _, ok := tags[n.Data]; !ok && !strings.Contains(" html head body style ", " "+n.Data+" ") || n.Namespace != "" {
		t.Fatalf("%q became element %s %s", in, n.Namespace, n.Data)
	}
	for _, a := range n.Attr {
		_, ok := attributes[a.Key]
		value := strings.ToLower(a.Val)
		switch a.Key {
		case "target", "rel":
			ok = n.Data == "a" || n.Data == "area"
		case "href":
			scheme, _, _ := strings.Cut(value, ":")
			ok = value[0] == '#' || strings.Contains(" http https mailto tel ", " "+scheme+" ")
		case "src":
			ok = n.Data == "img" && (strings.HasPrefix(value, "data:image/") || value == blockedImage || o.Remote && strings.HasPrefix(value, "https://"))
		case "style":
			checkStyle(t, a.Val)
		}
		if !ok {
			t.Fatalf("%q became %s with %s=%q", in, n.Data, a.Key, a.Val)
		}
	}
	if n.Data == "style" && n.FirstChild != nil {
		checkStyle(t, n.FirstChild.Data)
	}
}

// much is how large the texts are whose time would show if it were not linear.
const much = 256 << 10

// TestMuch: shapes in which something may be looked for again and again.
func TestMuch(t *testing.T) {
	for _, piece := range []string{
		"<div>", "<svg>", "<svg></svg>", "<font color=red><p>", "</b>", "<", "<a", "<p a=1", "&", "<!--", "<table><td>", `<img src="cid:`, "<b title=x ",
		"<style>a{", "<style>(", "<style>@media a{", "<style>/*", "<style>a{b:c(", "<style>}", "<blockquote type=cite>x", "<div class=gmail_quote>x</div>",
		"<a href=//x.example>x", "<div style=display:none>x", "x ", "<title>", "<object>", "<pre>\n",
	} {
		in := strings.Repeat(piece, much/len(piece))
		if out, _ := clean(t, in, Options{}); len(out) > 12*much {
			t.Errorf("%q: %d octets became %d", piece, len(in), len(out))
		}
		findQuote(in)
		if text, _, err := plainText(strings.NewReader(in), Options{}); err != nil || len(text) > 12*much {
			t.Errorf("%q: %d octets of text, %v", piece, len(text), err)
		}
	}
}

// TestTooMuch: what is beyond the limits is told of.
func TestTooMuch(t *testing.T) {
	for what, in := range map[string]string{
		"octets": strings.Repeat("x", maxBody+1),
		"tags":   strings.Repeat("<b>", maxTags+1),
	} {
		if out, r := clean(t, in, Options{}); !r.Cut || len(out) < len(in)/2 {
			t.Errorf("%s: %+v, %d octets", what, r, len(out))
		}
	}
	if _, r := clean(t, "<b>x", Options{}); r.Cut {
		t.Error("a short text is cut")
	}
}

// TestFindQuote: the part that is folded begins with the tag that is marked here by |.
func TestFindQuote(t *testing.T) {
	for _, tt := range []struct{ what, text string }{
		{"Gmail", `<div dir="ltr">Yes.</div><br>|<div class="gmail_quote gmail_quote_container"><div dir="ltr" class="gmail_attr">On Tue, Ann wrote:<br></div>` +
			`<blockquote class="gmail_quote" style="margin:0">Really?</blockquote></div>`},
		{"Gmail, forwarded", `<div dir="ltr">See below.<br><br><div class="gmail_quote"><div dir="ltr" class="gmail_attr">---------- Forwarded message ---------<br>From: x</div>y</div></div>`},
		{"Thunderbird", `<html><head><style>x{}</style></head><body><p>Yes.</p>|<div class="moz-cite-prefix">On Tue, Ann wrote:<br></div><blockquote type="cite" cite="mid:x">Really?</blockquote></body></html>`},
		{"Thunderbird, answer below", `<div class="moz-cite-prefix">Ann wrote:</div><blockquote type="cite">Really?</blockquote><p>Yes.</p>`},
		{"Thunderbird, answers between", `Hello.<blockquote type="cite">One?</blockquote>Yes.<blockquote type="cite">Two?</blockquote>No.`},
		{"Apple Mail", `<html><body>Yes.<div><br>|<blockquote type="cite"><div>On 1 Dec, Ann wrote:</div><div>Really?</div></blockquote></div><br></body></html>`},
		{"Apple's phones", `<html><body dir="auto">Yes.<br id="lineBreakAtBeginningOfSignature"><div dir="ltr">Sent from my iPhone</div>|<div dir="ltr"><br><blockquote type="cite">On 1 Dec, Ann wrote:<br><br></blockquote></div>` +
			`<blockquote type="cite"><div dir="ltr">Really?<blockquote type="cite">No.</blockquote></div></blockquote></body></html>`},
		{"Apple's phones, answer below", `Hello.<div dir="ltr"><br><blockquote type="cite">Ann wrote:<br></blockquote></div><blockquote type="cite">Really?</blockquote>Yes.`},
		{"GMX", `<div style="font-family: Verdana"><div>Yes.</div><div>&nbsp;|<div name="quote" style="margin:10px"><div><b>Von:</b> Ann</div><div name="quoted-content">Really?</div></div></div></div>`},
		{"Zoho", `<div>Yes.</div><div class="zmail_extra_hr" style="border-top:1px"><br></div>|<div class="zmail_extra"><div>---- Ann wrote ----</div><blockquote>Really?</blockquote></div>`},
		{"Outlook on the web", `<div class="elementToProof">Yes.</div>|<div id="appendonsend"></div><hr style="display:inline-block;width:98%" tabindex="-1"><div id="divRplyFwdMsg" dir="ltr"><b>From:</b> Ann</div><div>Really?</div>`},
		{"Outlook", `<div class=WordSection1><p class=MsoNormal>Yes.</p>|<div><div style='border:none;border-top:solid #E1E1E1 1.0pt;padding:3.0pt 0cm 0cm 0cm'><p><b>From:</b> Ann</p></div></div><p>Really?</p></div>`},
		{"Gmail, answers between", `<div>Hello.</div><div class="gmail_quote"><div class="gmail_attr">Ann wrote:</div><blockquote class="gmail_quote">One?<blockquote>Old</blockquote>more</blockquote>` +
			`<div>Yes.</div>|<blockquote class="gmail_quote">Two?</blockquote></div>`},
		{"Gmail, a quote in the quote", `Yes.|<div class="gmail_quote">Ann wrote:<blockquote class="gmail_quote">One?<blockquote>Old</blockquote>more</blockquote></div>`},
		{"an image as the answer", `Hello.<blockquote type="cite">One?</blockquote><img src="cid:1@x">|<blockquote type="cite">Two?</blockquote>`},
		{"a tracking pixel", `Yes.|<blockquote type="cite">Really?</blockquote><img src="https://a.example/p">`},
		{"an answer after a quote of Outlook", `Hello.<blockquote>One?<div style="border-top:solid #E1E1E1 1.0pt">From: Ann</div>Old</blockquote>Yes.`},
		{"nothing of one's own", `<div class="gmail_quote"><blockquote class="gmail_quote">Really?</blockquote></div>`},
		{"no quote", `<blockquote>To be or not to be</blockquote>`},
	} {
		want := strings.Index(tt.text, "|")
		if got := findQuote(strings.Replace(tt.text, "|", "", 1)); got != want {
			t.Errorf("%s: at %d, want %d", tt.what, got, want)
		}
	}
}

func FuzzHTML(f *testing.F) {
	for _, seed := range []string{
		`<p style="color:red">a<b>b</p>c</b><table><p>x<td>y</table>`, `<svg><style><a title="</style><img src=x onerror=y>">`, `<a href="java&#9;script:x"><img src=//x>`,
		`<style>@media screen{a{color:red}}</style><xmp><b></xmp><title><p>`, "<pre>\n\nx</pre><!--x--><![CDATA[y]]><?z>", `<p title='&quot;'>&amp;lt;&#0;`,
	} {
		f.Add(seed, false)
		f.Add(seed, true)
	}
	f.Fuzz(func(t *testing.T, in string, remote bool) {
		o := Options{Charset: "utf-8", Remote: remote}
		checkClean(t, in, o)
		findQuote(in)
		if _, _, err := plainText(strings.NewReader(in), o); err != nil {
			t.Fatal(err)
		}
	})
}

// TestEscape: nothing that is written can be a tag or end a value.
func TestEscape(t *testing.T) {
	var b bytes.Buffer
	w := bufio.NewWriter(&b)
	escape(w, "<a b=\"c\">&amp;'\x00\x7f\r\n\té")
	w.Flush()
	if got, want := b.String(), "&lt;a b=&#34;c&#34;&gt;&amp;amp;'\n\té"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
