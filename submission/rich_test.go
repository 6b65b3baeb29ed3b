package submission

import (
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/covey-mail/covey/internal/rawheader"
)

func TestCleanRich(t *testing.T) {
	for _, tt := range []struct{ typed, want, plain string }{
		{"", "", ""},
		{"<div><br></div> ", "", ""},
		{"Hello <strong>Bob</strong>,<p>how <em>are</em> you?</p>", "Hello <b>Bob</b>,<p>how <i>are</i> you?</p>", "Hello Bob,\n\nhow are you?"},
		{"<ul><li>one</li><li>two</li></ul>", "<ul><li>one</li><li>two</li></ul>", "- one\n- two"},
		{
			`see <a href="https://a.example/?a=1&amp;b" onclick="x()" style="x">this</a>`, `see <a href="https://a.example/?a=1&amp;b">this</a>`,
			"see this <https://a.example/?a=1&b>",
		},
		{`<a href="java&#9;script:alert(1)">x</a><a href="data:text/html,x">y</a>`, "xy", "xy"},
		{"<blockquote>said</blockquote>answer", "<blockquote>said</blockquote>answer", "> said\n\nanswer"},
		{`<script>x</script><img src=x onerror=alert(1)><svg><script>y</script></svg>a<style>b{}</style>&lt;b>`, "a&lt;b&gt;", "a<b>"},
		{"<div>text</div><div>-- </div><div>Ann</div>", "<div>text</div><div>-- </div><div>Ann</div>", "text\n-- \nAnn"},
		{strings.Repeat("<div>", 2000) + "x", "", ""},
		{
			`a<img src="cid:1%20@x"><img src="/picture?letter=1&amp;id=logo%25%40x" alt="Our &quot;logo&quot;" width=20 height=x><img src="cid:2@x" width="20%" onload=x>`,
			`a<img src="cid:logo%25@x" alt="Our &#34;logo&#34;" width="20"><img src="cid:2@x" alt="">`, `aOur "logo"`,
		},
		{`<img src="https://a.example/picture.gif"><img src="cid:%zz"><img src="data:image/gif;base64,x">`, "", ""},
	} {
		got := cleanHTML(tt.typed)
		if got != tt.want {
			t.Errorf("%.100q becomes %q, want %q", tt.typed, got, tt.want)
		}
		if plain := plainText(got); plain != tt.plain {
			t.Errorf("%.100q as text is %q, want %q", tt.typed, plain, tt.plain)
		}
	}
}

func TestTextPartHasTheEditorsLines(t *testing.T) {
	for rich, want := range map[string]string{
		"<div>Ann wrote:</div><blockquote>a<blockquote>b</blockquote></blockquote>yes<blockquote>c</blockquote>": "Ann wrote:\n> a\n>> b\nyes\n> c",
		"a<div><br></div><div><br></div><div><br></div><div>b</div>":                                             "a\n\n\n\nb",
		"<div>List:</div><ul><li>a</li></ul><div><br></div><div>\u00a0 b</div>":                                  "List:\n- a\n\n  b",
		"<div>How many?</div><div>&gt;5</div><blockquote>&gt; old</blockquote>":                                  "How many?\n >5\n> > old",
	} {
		f := Fields{HTML: rich}
		if f.Sanitize(); f.Text != want {
			t.Errorf("%s:\n got %q\nwant %q", rich, f.Text, want)
		}
	}
}

// A draft from the formatting editor can be continued without JavaScript.
func TestFormattingSurvivesPlainEditor(t *testing.T) {
	const quote = "<blockquote><b>a</b><blockquote>b</blockquote>c</blockquote>"
	draft := Fields{HTML: "<div>Hi</div>" + quote}
	draft.Sanitize()
	f := Fields{Text: "More\n" + draft.Text}
	if err := f.SanitizeInput(draft.HTML); err != nil || f.HTML != "<div>More</div><div>Hi</div>"+quote {
		t.Errorf("got %q, error %v", f.HTML, err)
	}
}

// Whatever is sent, a browser finds only elements and attributes that are inert, and cleaning again changes no text.
func FuzzCleanRich(f *testing.F) {
	f.Add(`<b><a href="http://x"onclick=1>a</a><table><a href='https://y'><td>b<svg><p><style><img title="</style><img src=x>">`)
	f.Add("<math><mi><table><mglyph><style><!--</style><img title=\"--&gt;&lt;img src=1 onerror=x&gt;\">a")
	f.Add(`<form id=a name=b class=c style="background:url(https://x);color:red"><input name=to><s>a<td colspan=2>b</form>`)
	elements := strings.Fields(`a b big blockquote br caption center code col colgroup dd del div dl dt font h1 h2 h3 h4 h5 h6 hr i img ins li mark ol p
		pre q rp rt ruby s small span strike sub sup table tbody td tfoot th thead tr tt u ul bdi bdo`)
	attributes := strings.Fields(`align alt bgcolor border cellpadding cellspacing color colspan dir face height lang nowrap reversed rowspan rules size
		span start type valign value width`)
	f.Fuzz(func(t *testing.T, source string) {
		got := cleanHTML(source)
		if again := cleanHTML(got); rawheader.CollapseSpace(plainText(again)) != rawheader.CollapseSpace(plainText(got)) {
			t.Fatalf("%q becomes %q and then %q", source, got, again)
		}
		z := html.NewTokenizer(strings.NewReader(got))
		for {
			switch z.Next() {
			case html.ErrorToken:
				return
			case html.StartTagToken, html.EndTagToken, html.SelfClosingTagToken:
				token := z.Token()
				ok := slices.Contains(elements, token.Data)
				for _, a := range token.Attr {
					switch value := strings.ToLower(a.Val); a.Key {
					case "src":
						ok = ok && token.Data == "img" && (imageID(a.Val) != "" || strings.HasPrefix(value, "data:image/"))
					case "href":
						scheme, _, _ := strings.Cut(value, ":")
						ok = ok && token.Data == "a" && slices.Contains([]string{"http", "https", "mailto", "tel"}, scheme)
					case "style":
						ok = ok && (!strings.Contains(value, "url(") || strings.Contains(value, "'"))
					default:
						ok = ok && slices.Contains(attributes, a.Key)
					}
				}
				if !ok {
					t.Fatalf("%q becomes %q", source, got)
				}
			case html.CommentToken, html.DoctypeToken:
				t.Fatalf("%q becomes %q", source, got)
			}
		}
	})
}

// A text that is edited without the formatting editor keeps the formatting of the blocks that are unchanged, and never brings back deleted text.
func TestReformat(t *testing.T) {
	const (
		image = `<img src="cid:a@x" alt="">`
		quote = "<blockquote><s>old</s> new<br>secret" + image + "</blockquote>"
		text  = "> ~~old~~ new\n> secret"
	)
	for _, tt := range []struct{ what, rich, inReplyTo, text, want string }{
		{"text around the quote", quote, "<1@x>", "a < b\n  c\n" + text + "\nd\n", "<div>a &lt; b</div><div>\u00a0 c</div>" + quote + "<div>d</div>"},
		{"other spacing", quote, "<1@x>", ">~~old~~ new  \n>secret", quote},
		{"a trimmed quote", quote, "<1@x>", "> ~~old~~ new", ""},
		{"a longer line", quote, "<1@x>", text + " no more", ""},
		{"an edited forward", quote, "", "edited", "<div>edited</div><div>" + image + "</div>"},
		{"only an image", "<div>" + image + "</div>", "<1@x>", "look", "<div>look</div><div>" + image + "</div>"},
		{"a draft", "my <b>words</b><div>line</div>" + quote, "<1@x>", "my words\nother\n" + text, "<div>my <b>words</b></div><div>other</div>" + quote},
		{"a block that another contains", "<div><i>b</i></div><div>a<br><b>b</b></div>", "", "a\nb", "<div>a<br><b>b</b></div>"},
	} {
		l := Fields{Text: tt.text, InReplyTo: tt.inReplyTo}
		err := l.reformat(tt.rich)
		if l.Sanitize(); err != nil || l.HTML != tt.want || l.Text != tt.text {
			t.Errorf("%s: error %v, text %q\n got %s\nwant %s", tt.what, err, l.Text, l.HTML, tt.want)
		}
	}
}
