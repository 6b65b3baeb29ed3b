package webmail

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"image"
	"image/png"
	"io"
	"math/rand/v2"
	"mime"
	"mime/multipart"
	"mime/quotedprintable"
	"net/mail"
	"net/textproto"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/compose"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// cursorAt puts the editor's cursor at the | in a piece of its text.
func cursorAt(t *testing.T, ctx context.Context, place string) {
	t.Helper()
	before, after, _ := strings.Cut(place, "|")
	script(t, ctx, fmt.Sprintf(`{const rich=document.querySelector(".rich"),nodes=document.createTreeWalker(rich,NodeFilter.SHOW_TEXT);rich.focus();
		while(nodes.nextNode()&&!nodes.currentNode.data.includes(%q));getSelection().collapse(nodes.currentNode,nodes.currentNode.data.indexOf(%[1]q)+%d)}`, before+after, len(before)))
}

// control presses a letter key with Ctrl, and possibly other modifiers.
func control(t *testing.T, ctx context.Context, letter string, more ...chromedp.Modifier) {
	t.Helper()
	do(t, ctx, chromedp.KeyEvent(letter, chromedp.KeyModifiers(append(more, chromedp.ModifierCtrl)...)))
}

// received returns the decoded parts of a message in the Inbox, by media type.
func received(t *testing.T, ctx context.Context, uid int) map[string]string {
	t.Helper()
	return decodeParts(t, fetchText(t, ctx, fmt.Sprintf("/source?folder=INBOX&uid=%d", uid)))
}

func decodeParts(t *testing.T, source string) map[string]string {
	t.Helper()
	m, err := mail.ReadMessage(strings.NewReader(source))
	if err != nil {
		t.Fatal(err)
	}
	parts := make(map[string]string)
	var read func(textproto.MIMEHeader, io.Reader)
	read = func(h textproto.MIMEHeader, r io.Reader) {
		media, params, _ := mime.ParseMediaType(h.Get("Content-Type"))
		if boundary := params["boundary"]; boundary != "" {
			children := multipart.NewReader(r, boundary)
			for p, err := children.NextRawPart(); err == nil; p, err = children.NextRawPart() {
				read(p.Header, p)
			}
			return
		}
		switch h.Get("Content-Transfer-Encoding") {
		case "base64":
			r = base64.NewDecoder(base64.StdEncoding, r)
		case "quoted-printable":
			r = quotedprintable.NewReader(r)
		}
		b, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		parts[media] += string(b)
	}
	read(textproto.MIMEHeader(m.Header), m.Body)
	parts["text/plain"] = compose.Unflow(parts["text/plain"])
	return parts
}

func fetchText(t *testing.T, ctx context.Context, url string) string {
	t.Helper()
	return ask(t, ctx, chromedp.Evaluate[string](fmt.Sprintf(`fetch(%q).then((r)=>r.text())`, url), chromedp.EvalAwaitPromise))
}

// TestEnterSplitsQuote presses Enter at each kind of place in a quote, types an answer, and undoes it.
func TestEnterSplitsQuote(t *testing.T) {
	ctx := browser(t)
	n, url := serve(t)
	const message = "From: bob@example.org\r\nContent-Type: text/html\r\n\r\n" +
		`<div>first line</div><div><b style="color:#c00">bold words</b></div><blockquote><div>old one</div><div>old two</div></blockquote><ol><li>tea</li><li>hot milk</li></ol>up<br>last`
	if _, err := connect(t, n, "alice@example.org").Append("INBOX", message); err != nil {
		t.Fatal(err)
	}
	logIn(t, ctx, url, "alice@example.org")
	open(t, ctx, url+"/write?answer=reply&folder=INBOX&uid=1")
	const (
		whole  = "> first line\n> bold words\n>> old one\n>> old two\n> 1. tea\n> 2. hot milk\n> up\n> last"
		editor = `document.querySelector(".rich")`
	)
	lines := posted("text") + `.split("wrote:\n")[1].trimEnd()`
	original := ask(t, ctx, chromedp.Evaluate[string](editor+`.innerHTML`))
	for _, native := range []bool{true, false} {
		script(t, ctx, fmt.Sprintf(`document.queryCommandSupported=()=>%t`, native)) // Firefox lacks the command
		for _, tt := range []struct{ place, old, now string }{
			{"|first", "> first", "A\nB\n> first"},
			{"fir|st", "first", "fir\nA\nB\n> st"},
			{"first line|", "line\n", "line\nA\nB\n"},
			{"|bold", "line\n", "line\nA\nB\n"},
			{"bold |words", "bold words", "bold\nA\nB\n> words"},
			{"|old one", "words\n", "words\nA\nB\n"},
			{"old one|", "one\n", "one\nA\nB\n"},
			{"old two|", "two\n", "two\nA\nB\n"},
			{"tea|", "tea\n", "tea\nA\nB\n"},
			{"|hot", "tea\n", "tea\nA\nB\n"},
			{"hot |milk", "hot milk", "hot\nA\nB\n> 2. milk"},
			{"milk|", "milk\n", "milk\nA\nB\n"},
			{"up|", "up\n", "up\nA\nB\n"},
			{"|last", "up\n", "up\nA\nB\n"},
			{"last|", "last", "last\nA\nB"},
		} {
			t.Run(fmt.Sprint(native, tt.place), func(t *testing.T) {
				script(t, ctx, fmt.Sprintf(`%s.innerHTML=%q;richEditor.applyStyles(%[1]s)`, editor, original))
				cursorAt(t, ctx, tt.place)
				do(t, ctx, chromedp.KeyEvent("\rA\rB"))
				want := strings.Replace(whole, tt.old, tt.now, 1)
				wantValue(t, ctx, lines, want)
				wantValue(t, ctx, `getSelection().focusNode.parentElement.closest("b, font, li, [style]")`, "null")
				wantValue(t, ctx, `document.querySelector(".rich > div blockquote")`, "null")
				if native {
					keys := func(more ...chromedp.Modifier) { // two steps for the typing, and one for the split
						for range 3 {
							control(t, ctx, "z", more...)
						}
					}
					keys()
					wantValue(t, ctx, editor+`.innerHTML`, original)
					keys(chromedp.ModifierShift)
					wantValue(t, ctx, lines, want)
				}
			})
		}
	}
}

// TestRecipientSeesWhatEditorShowed writes an inline reply by keyboard, and compares both parts of the message
// that arrives with the editor.
func TestRecipientSeesWhatEditorShowed(t *testing.T) {
	ctx := browser(t)
	n, url := serve(t)
	const message = "From: alice@example.org\r\nTo: alice@example.org\r\nSubject: Offsite\r\nMessage-ID: <1@x>\r\n\r\nWho is coming?\r\n> When?\r\n> Where?\r\n  a   b\r\nThanks\r\n"
	if _, err := connect(t, n, "alice@example.org").Append("INBOX", message); err != nil {
		t.Fatal(err)
	}
	logIn(t, ctx, url, "alice@example.org")
	open(t, ctx, link(t, ctx, "Offsite"))
	do(t, ctx, paper("dark"), chromedp.KeyEvent("r"))
	until(t, ctx, `document.activeElement.matches(".letter.live .rich")`)
	do(t, ctx, chromedp.KeyEvent("Hi, "))
	control(t, ctx, "u")
	do(t, ctx, chromedp.KeyEvent("see"))
	wantValue(t, ctx, `document.querySelector("[data-do=underline]").ariaPressed`, "true")
	press(t, ctx, "[data-do=underline]")
	typeIn(t, ctx, ".color", "\r\t\t\t\r below") // red
	typeIn(t, ctx, ".color", "\r\t\r.\r>5  came")
	do(t, ctx, chromedp.KeyEvent(strings.Repeat(kb.ArrowDown, 3)+kb.End+"\rI am."+kb.ArrowDown+kb.End+"\rMonday"))
	press(t, ctx, "[data-do=insertUnorderedList]")
	do(t, ctx, chromedp.KeyEvent("."))
	const want = "Hi, see below.\n >5  came\n\nalice@example.org wrote:\n> Who is coming?\nI am.\n>> When?\n- Monday.\n>> Where?\n>   a   b\n> Thanks"
	rules(t, ctx, "answers between quotes")

	// runs lists the text of an element with the look and the quote depth of each piece.
	const runs = `((root)=>{const out=[],nodes=document.createTreeWalker(root,NodeFilter.SHOW_TEXT);while(nodes.nextNode()){
		let marks="";for(let e=nodes.currentNode.parentElement;e!==root;e=e.parentElement)marks+=e.matches("div")?"":e.tagName+(e.color??"");
		if(nodes.currentNode.data.trim())out.push(marks+":"+nodes.currentNode.data)}return out.join("|")})`
	showed := ask(t, ctx, chromedp.Evaluate[string](runs+`(document.querySelector(".rich"))`))
	for _, piece := range []string{"|U:see|", "|FONT#c5221f:", "|:.|", "|:I am.|BLOCKQUOTEBLOCKQUOTE:When?|LIUL:Monday.|"} {
		if !strings.Contains(showed, piece) {
			t.Errorf("want %q in the editor: %s", piece, showed)
		}
	}
	typeIn(t, ctx, ".rich", "")
	control(t, ctx, "\r")
	until(t, ctx, text("Sent to "))

	parts := received(t, ctx, 2)
	if got := parts["text/plain"]; got != want {
		t.Errorf("the text part:\n got %q\nwant %q", got, want)
	}
	wantValue(t, ctx, fmt.Sprintf(`%s(new DOMParser().parseFromString(%q,"text/html").body)`, runs, parts["text/html"]), showed)
	if visible, _, _ := strings.Cut(fetchText(t, ctx, "/frame?folder=INBOX&uid=2"), "<details"); !strings.Contains(visible, "I am.") || !strings.Contains(visible, "Monday.") {
		t.Errorf("an answer is collapsed; the reader sees %s", visible)
	}
}

// TestSignatureWithLogo formats a signature, adds a photo that is too large as its logo, and sends it from a
// shared mailbox too.
func TestSignatureWithLogo(t *testing.T) {
	ctx := browser(t)
	var dir string
	_, url := serve(t, func(cfg *node.Config) { dir = cfg.Node.Data })
	c := admin.NewClient(dir)
	defer c.Close()
	if _, err := ops.AliasAdd.Call(t.Context(), c, admin.Alias{Address: "sales@example.org", Targets: []string{"alice@example.org"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := ops.UserShare.Call(t.Context(), c, admin.Share{Address: "bob@example.org", Delegate: "alice@example.org", SendAs: true}); err != nil {
		t.Fatal(err)
	}
	noise := image.NewGray(image.Rect(0, 0, 960, 240))
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise.Pix) // never fails
	var photo bytes.Buffer
	path := filepath.Join(t.TempDir(), "photo.png")
	if err := png.Encode(&photo, noise); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, photo.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	const logoShown = `document.querySelector(".rich img")?.naturalWidth===480&&document.querySelector(".rich img").width===240`
	sign := func(page, name string) {
		t.Helper()
		open(t, ctx, url+page)
		typeIn(t, ctx, ".rich", "")
		control(t, ctx, "b")
		do(t, ctx, chromedp.KeyEvent(name))
		control(t, ctx, "b")
		do(t, ctx, chromedp.KeyEvent("\rExample Ltd\r"), chromedp.SetUploadFiles(chromedp.CSS(".signature [type=file]"), []string{path}))
		until(t, ctx, logoShown)
		press(t, ctx, "main button.main")
		until(t, ctx, text(" saved.")+`&&document.readyState==="complete"&&`+logoShown)
		rules(t, ctx, "signature of "+name)
	}
	send := func(uid int, name string) {
		t.Helper()
		until(t, ctx, logoShown)
		press(t, ctx, "[formaction$='/send']")
		until(t, ctx, text("Sent to "))
		parts := received(t, ctx, uid)
		if parts["text/plain"] != "Hello\n\n-- \n"+name+"\nExample Ltd" || !strings.Contains(parts["text/html"], "<b>"+name+"</b>") ||
			!strings.Contains(fetchText(t, ctx, fmt.Sprintf("/frame?folder=INBOX&uid=%d", uid)), `<img src="data:image/`) {
			t.Errorf("the recipient gets %.600q", parts)
		}
	}
	from := func(name string) {
		t.Helper()
		typeIn(t, ctx, "[name=from]", map[string]string{"sales": kb.ArrowDown, "alice": kb.ArrowUp}[name])
	}

	logIn(t, ctx, url, "alice@example.org")
	sign("/settings/mail", "Alice")
	press(t, ctx, "main button.main", `"signature:sales@example.org"`, "Sales")
	until(t, ctx, `document.querySelector(".alias[open]")`)
	open(t, ctx, url+"/write?to=alice@example.org")
	do(t, ctx, chromedp.KeyEvent("Hello"))
	until(t, ctx, logoShown)
	rules(t, ctx, "message with a logo")
	press(t, ctx, "[formaction='/save']") // the signature is also recognized in a stored draft
	until(t, ctx, text("Draft saved.")+`&&document.querySelector(".letter.live")`)
	from("sales")
	wantValue(t, ctx, posted("text")+`+document.querySelector(".rich img")`, "Hello\n\n-- \nSalesnull")
	from("alice")
	send(1, "Alice")

	const shared = "/shared/bob@example.org"
	open(t, ctx, url+shared+"/open")
	sign(shared+"/settings/signature", "Alice for Bob")
	open(t, ctx, url+shared+"/write?to=alice@example.org")
	do(t, ctx, chromedp.KeyEvent("Hello"))
	send(2, "Alice for Bob")
}
