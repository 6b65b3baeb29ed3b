package display

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/covey-mail/covey/internal/message"
)

// png is a picture of one pixel, in base64.
const png = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg=="

// frame returns what comes behind the document's own style.
func frame(t *testing.T, m mail, o Options) (string, Report) {
	t.Helper()
	var out strings.Builder
	r, err := Frame(&out, Choose(m.sum, Want{}), m.src, o)
	if err != nil {
		t.Fatal(err)
	}
	if looked, err := Frame(io.Discard, Choose(m.sum, Want{}), m.src, o); looked != r || err != nil {
		t.Errorf("a look says %+v, %v; the document %+v", looked, err, r)
	}
	_, body, ok := strings.Cut(out.String(), frameStyle+"</style>")
	if !ok {
		t.Fatal(out.String())
	}
	return body, r
}

func TestFrame(t *testing.T) {
	picture := "image/x-whatever; name=a.png\nContent-ID: <a@x>\nContent-Transfer-Encoding: base64\n\n" + png + "\n"
	named := strings.Replace(picture, "x-whatever", "png", 1)
	url := "data:image/png;base64," + png
	for _, tt := range []struct{ what, message, want string }{
		{"one part", "text/html; charset=iso-8859-1\n\n<html lang=fr><body bgcolor=red>\xe9</body></html>", `<html lang="fr"><body bgcolor="red">é`},
		{"picture by its id", multi("related", "text/html\n\n<img src=cid:a@x>", picture), `<img src="` + url + `">`},
		{"picture that nothing refers to", multi("related", "text/html\n\n<p>x</p>", named),
			`<p>x</p><p class="covey-picture"><img src="` + url + `" alt="a.png"></p>`},
		{"picture that is none", multi("related", "text/html\n\n<img src=cid:a@x>", "image/png\nContent-ID: <a@x>\n\n<svg onload=x>\n"),
			`<img src="` + transparentImage + `"><p class="covey-picture"><img src="data:," alt=""></p>`},
		{"by its place", multi("related", "text/html\n\n<img src='https://x.example/a.png'>", strings.Replace(picture, "Content-ID: <a@x>", "Content-Location: https://x.example/a.png", 1)),
			`<img src="` + url + `">`},
		{"parts that are not closed", multi("mixed", "text/html\n\n<table><td><b>x", "text/plain\n\ny", "text/html\n\n<body class=z>z"),
			`<table><td><b>x</table></b><div class="covey-text">y` + "\n" + `</div><div class="z">z</div>`},
		{"folded quote", "text/html\n\nYes.<blockquote type=cite>Really?</blockquote>",
			`Yes.<details class="covey-quote"><summary>Quoted text</summary><blockquote type="cite">Really?</blockquote></details>`},
	} {
		got, _ := frame(t, parse(t, "Subject: x\nContent-Type: "+tt.message), Options{})
		if got = strings.TrimSpace(got); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.what, got, tt.want)
		}
	}
	forwarded := parse(t, "Subject: Fwd: x\nContent-Type: text/html\n\nLook:<blockquote type=cite>It is new.</blockquote>")
	if got, _ := frame(t, forwarded, Options{}); strings.Contains(got, "<details") {
		t.Errorf("folded what was forwarded: %s", got)
	}
}

func TestFrameOptions(t *testing.T) {
	m := parse(t, "Content-Type: text/html\n\n<img src=https://x.example/a><img src=https://x.example/b width=1 height=1>x")
	body, r := frame(t, m, Options{Dark: Always, Measure: true})
	if r != (Report{Remote: 1, Pixels: 1}) || !strings.Contains(body, themeStyle) || !strings.Contains(body, measureScript) {
		t.Errorf("%+v: %s", r, body)
	}
	if body, _ = frame(t, parse(t, "Content-Type: text/html\n\n<font color=red>x"), Options{Dark: Always}); !strings.Contains(body, darkStyle) {
		t.Errorf("colors are not inverted: %s", body)
	}
	m = parse(t, "Content-Type: text/html\n\n<style>@media(prefers-color-scheme:dark){p{color:#fff}}</style>x")
	if body, r = frame(t, m, Options{Dark: Always}); !r.Dark || strings.Contains(body, darkStyle) || !strings.Contains(body, ownDarkStyle) {
		t.Errorf("%+v: %s", r, body)
	}
}

// TestInline: texts and pictures of a message without HTML.
func TestInline(t *testing.T) {
	m := parse(t, "Content-Type: "+multi("mixed", "text/plain; format=flowed; delsp=yes\n\na \nb", "image/png; name=\"<b>\"\nContent-Transfer-Encoding: base64\n\n"+png, "text/plain; charset=koi8-r\n\n\xf0"))
	var out strings.Builder
	if _, err := Inline(&out, Choose(m.sum, Want{}), m.src, Options{}); err != nil {
		t.Fatal(err)
	}
	want := `<div class="covey-text">ab` + "\n" + `</div><p class="covey-picture"><img src="data:image/png;base64,` + png + `" alt="&lt;b&gt;"></p><div class="covey-text">П` + "\n</div>"
	if out.String() != want {
		t.Errorf(" got %s\nwant %s", out.String(), want)
	}
}

// TestFailingSource: what cannot be read is an error, never a message that looks whole.
func TestFailingSource(t *testing.T) {
	lost := errors.New("lost")
	m := parse(t, "Content-Type: "+multi("related", "text/html\n\n<img src=cid:a>x", "image/png\nContent-ID: <a>\n\n"+strings.Repeat("x", 100)))
	for what, src := range map[string]message.Source{
		"open": {Open: func() (io.ReaderAt, error) { return nil, lost }},
		"read": {Open: func() (io.ReaderAt, error) { return failing{lost}, nil }},
	} {
		s := Choose(m.sum, Want{})
		_, ferr := Frame(io.Discard, s, src, Options{})
		_, _, qerr := Quote(s, src, Reply, nil)
		_, perr := Preview(s, src)
		if !errors.Is(ferr, lost) || !errors.Is(qerr, lost) || !errors.Is(perr, lost) {
			t.Errorf("%s: %v, %v, %v", what, ferr, qerr, perr)
		}
	}
}

type failing struct{ err error }

func (f failing) ReadAt([]byte, int64) (int, error) { return 0, f.err }

// TestPolicy holds the headers against what they are for.
func TestPolicy(t *testing.T) {
	for _, tt := range []struct {
		o         Options
		want, not string
	}{
		{Options{}, "img-src data:;", "allow-scripts"},
		{Options{Remote: true}, "img-src data: https:;", "script-src"},
		{Options{Measure: true}, "allow-scripts; default-src 'none'; script-src '" + measureHash + "'; img-src data:;", "allow-same-origin"},
	} {
		h := make(http.Header)
		Policy(h, tt.o)
		csp := h.Get("Content-Security-Policy")
		if !strings.HasPrefix(csp, "sandbox "+Sandbox(tt.o)+"; default-src 'none'; ") || !strings.Contains(csp, tt.want) || strings.Contains(csp, tt.not) {
			t.Errorf("%+v: %s", tt.o, csp)
		}
		if h.Get("Referrer-Policy") != "no-referrer" || h.Get("X-Content-Type-Options") != "nosniff" || h.Get("Cache-Control") != "no-store" {
			t.Errorf("%+v: %v", tt.o, h)
		}
	}
	h := make(http.Header)
	if Page(h); h.Get("Referrer-Policy") != "same-origin" || strings.Contains(h.Get("Content-Security-Policy"), "unsafe") {
		t.Errorf("page: %v", h)
	}
}

func TestAttachment(t *testing.T) {
	for media, want := range map[string]string{
		"application/pdf": "application/pdf", "video/mp4": "video/mp4", "audio/x-new": "audio/x-new",
		"application/vnd.openxmlformats-officedocument.wordprocessingml.document": "application/vnd.openxmlformats-officedocument.wordprocessingml.document",
		"text/html": "application/octet-stream", "image/svg+xml": "application/octet-stream", "application/xhtml+xml": "application/octet-stream",
		"application/x-new": "application/octet-stream", "text/xml": "application/octet-stream",
	} {
		h := make(http.Header)
		Attachment(h, File{Leaf: Leaf{Part: &message.Part{Media: media}}, Name: `Grüße "1".pdf`})
		if got := h.Get("Content-Type"); got != want {
			t.Errorf("%s goes out as %s", media, got)
		}
		if got, want := h.Get("Content-Disposition"), `attachment; filename="Gr__e _1_.pdf"; filename*=UTF-8''Gr%C3%BC%C3%9Fe%20%221%22.pdf`; got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	for start, want := range map[string]string{
		"\x89PNG\r\n\x1a\n12345678": "image/png", "\xff\xd8\xff\xe0": "image/jpeg", "GIF89a": "image/gif", "RIFF1234WEBPVP8 ": "image/webp",
		"<svg>": "", "RIFF1234WAVE": "", "": "", "<html>GIF89a": "",
	} {
		h := make(http.Header)
		if ok := Picture(h, File{Name: "a"}, []byte(start)); ok != (want != "") || h.Get("Content-Type") != want {
			t.Errorf("%q: %v, %s", start, ok, h.Get("Content-Type"))
		}
	}
}

// TestFrameIsADocument: browsers find the mail's attributes on the document's own elements.
func TestFrameIsADocument(t *testing.T) {
	var out strings.Builder
	m := parse(t, "Content-Type: text/html\n\n<html dir=rtl><head><style>p{color:red}</style></head><body class=x>y")
	if _, err := Frame(&out, Choose(m.sum, Want{}), m.src, Options{}); err != nil {
		t.Fatal(err)
	}
	tree, err := html.Parse(strings.NewReader(out.String()))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for n := range tree.Descendants() {
		if n.Type == html.ElementNode {
			got = append(got, n.Data)
			for _, a := range n.Attr {
				got[len(got)-1] += " " + a.Key + "=" + a.Val
			}
		}
	}
	if want := "html dir=rtl|head|meta charset=utf-8|style|style|body class=x"; strings.Join(got, "|") != want {
		t.Errorf("%q, want %q", strings.Join(got, "|"), want)
	}
}
