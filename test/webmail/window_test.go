package webmail

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	neturl "net/url"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
)

// insert puts words into the text of a letter all at once. Key by key, a slow machine would say "Saved" of a part.
func insert(t *testing.T, ctx context.Context, words string) {
	t.Helper()
	until(t, ctx, `document.querySelector(".letter.live")`)
	script(t, ctx, fmt.Sprintf(`%s.focus();document.execCommand("insertText",false,%q)`, visibleField("[name=text]"), words))
}

// TestTwoWindows: who writes on in a window that another one has overtaken loses neither text, and is told.
func TestTwoWindows(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")
	do(t, ctx, chromedp.Navigate(url+"/write"))
	insert(t, ctx, "Begun")
	until(t, ctx, `document.querySelector(".state").textContent.startsWith("Saved")`)
	address := ask(t, ctx, chromedp.Evaluate[string](`location.href`))

	other, closeTab := chromedp.NewContext(ctx)
	defer closeTab()
	do(t, other, chromedp.Navigate(address))
	insert(t, other, "Here, ")
	until(t, other, `document.querySelector(".state").textContent.startsWith("Saved")`)

	script(t, ctx, `document.querySelector(".state").textContent=""`)
	insert(t, ctx, "There, ")
	until(t, ctx, `document.querySelector(".state").textContent.includes("as a separate draft")`)
	until(t, ctx, `location.href!=="`+address+`"`)
	picture(t, ctx, "write-parted")
	typeIn(t, ctx, "[name=subject]", "Parted")
	script(t, ctx, `document.querySelector("[formaction='/save']").click()`)
	until(t, ctx, `document.querySelector(".note")?.textContent.includes("Draft saved.")`)
	do(t, ctx, chromedp.Navigate(url+"/?folder=Drafts"))
	until(t, ctx, `document.querySelectorAll(".rows li").length===2&&["Here,","There,"].every((s)=>document.querySelector(".rows").textContent.includes(s))`)
}

// TestNoReferrer: some proxies have browsers say nothing of the page that a form was on. Its answer is seen all the same.
func TestNoReferrer(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	to, err := neturl.Parse(url)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(to)
	proxy.ModifyResponse = func(r *http.Response) error {
		r.Header.Set("Referrer-Policy", "no-referrer")
		return nil
	}
	s := httptest.NewServer(proxy)
	defer func() {
		s.CloseClientConnections() // pages listen for news
		s.Close()
	}()
	logIn(t, ctx, s.URL, "alice@example.org")
	do(t, ctx, chromedp.Navigate(s.URL+"/write"))
	typeIn(t, ctx, "[name=to]", "bob@example.org")
	script(t, ctx, `document.querySelector("[formaction='/send']").click()`)
	until(t, ctx, `document.querySelector(".note")?.textContent.includes("Sent to ")&&!sessionStorage.getItem("sent")`)
	if got := ask(t, ctx, chromedp.Evaluate[string](`document.querySelector("p.server").textContent`)); got != "" {
		t.Errorf("the page says %q", got)
	}
}

// TestAnotherUser: a tab of somebody who has logged out does nothing with the mail of who came next.
func TestAnotherUser(t *testing.T) {
	ctx := browser(t)
	n, url := serve(t)
	for _, user := range []string{"alice", "bob"} {
		if _, err := connect(t, n, user+"@example.org").Append("INBOX", "Subject: For "+user+"\r\n\r\nhello\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	logIn(t, ctx, url, "alice@example.org")
	open(t, ctx, link(t, ctx, "For alice"))
	other, closeTab := chromedp.NewContext(ctx)
	defer closeTab()
	do(t, other, chromedp.Navigate(url+"/"))
	until(t, other, `document.querySelector("[action='/logout'] button")`)
	script(t, other, `document.querySelector("[action='/logout'] button").click()`)
	until(t, other, `location.pathname==="/login"`)
	until(t, ctx, `document.querySelector("p.server").textContent.includes("been logged out")`) // said late, it would take the place of what follows
	logIn(t, other, url, "bob@example.org")
	script(t, ctx, `document.querySelector("[value=trash]").click()`)
	until(t, ctx, `document.querySelector("p.server").textContent.includes("A different user has logged in")`)
	do(t, other, chromedp.Navigate(url+"/"))
	until(t, other, `document.querySelector(".rows")?.textContent.includes("For bob")`)
}

// TestKeysWhileWriting: what is typed after the recipient is the subject, and no key that does something.
func TestKeysWhileWriting(t *testing.T) {
	ctx := browser(t)
	n, url := serve(t)
	if _, err := connect(t, n, "alice@example.org").Append("INBOX", "From: bob@example.org\r\nSubject: Stays\r\n\r\nhello\r\n"); err != nil {
		t.Fatal(err)
	}
	logIn(t, ctx, url, "alice@example.org")
	do(t, ctx, chromedp.Navigate(url+"/write?answer=forward&folder=INBOX&uid=1"))
	until(t, ctx, `document.querySelector(".letter.live")`)
	script(t, ctx, `document.querySelector("[name=subject]").value=""`)
	typeIn(t, ctx, "[name=to]", "bob@example.org\t")
	do(t, ctx, chromedp.KeyEvent("You see? ceu"))
	if got := ask(t, ctx, chromedp.Evaluate[string](`document.querySelector("[name=subject]").value`)); got != "You see? ceu" {
		t.Errorf("the subject is %q", got)
	}

	// The key for Undo takes back what the button Plain text did, or nothing; it does not empty the letter.
	typeIn(t, ctx, ".rich", "Dear Bob")
	script(t, ctx, `document.querySelector("[data-do=plain]").click()`)
	script(t, ctx, `document.querySelector(".rich").dispatchEvent(new Event("input",{bubbles:true}))`)
	if got := ask(t, ctx, chromedp.Evaluate[string](`document.querySelector("[name=text]").value`)); !strings.Contains(got, "Dear Bob") || !strings.Contains(got, "hello") {
		t.Errorf("the text is %q", got)
	}
}

// TestPlainAgain: a formatted letter that becomes plain has marks for its quotes, lists and links; cells that are pasted stay apart.
func TestPlainAgain(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")
	do(t, ctx, chromedp.Navigate(url+"/write"))
	until(t, ctx, `document.querySelector(".letter.live")`)
	script(t, ctx, `document.querySelector(".rich").focus()`)
	script(t, ctx, `{const d=new DataTransfer();d.setData("text/html","<h2>Plan</h2><table><tr><td>Jan</td><td>120</td></tr><tr><td>Feb</td><td>45</td></tr></table>`+
		`<ol><li>one<li>two</ol><blockquote>yes<br>no</blockquote><p>see <a href='https://example.org/x'>that</a>, <span style='font-weight:700'>now</span></p>");`+
		`document.querySelector(".rich").dispatchEvent(new ClipboardEvent("paste",{clipboardData:d,bubbles:true,cancelable:true}))}`)
	if got := ask(t, ctx, chromedp.Evaluate[string](`document.querySelector(".rich b")?.textContent??""`)); got != "now" {
		t.Errorf("in bold: %q", got)
	}
	script(t, ctx, `document.querySelector("[data-do=plain]").click()`)
	got := strings.TrimSpace(ask(t, ctx, chromedp.Evaluate[string](`document.querySelector("[name=text]").value`)))
	if want := "Plan\nJan | 120\nFeb | 45\n1. one\n2. two\n> yes\n> no\nsee that <https://example.org/x>, now"; got != want {
		t.Errorf("got %q\nwant %q", got, want)
	}

	// Preformatted text and tabs keep their layout on their way through the browser's own clipboard.
	command := func(name string) {
		do(t, ctx, chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
			_, err := cdp.Call(ctx, tab, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: "keyDown", Commands: []string{name}})
			return err
		}))
	}
	script(t, ctx, `document.querySelector("[name=text]").value="";document.querySelector(".format").click()`)
	for _, source := range []string{`pre`, `div class="covey-text"`, `textarea`} {
		script(t, ctx, `document.querySelector(".letter").insertAdjacentHTML("beforebegin",'<`+source+` id="source">a  b\n\n\tc\td');document.activeElement.blur();`+
			`{const e=document.getElementById("source");e.select?(e.focus(),e.select()):getSelection().selectAllChildren(e)}`)
		command("copy")
		script(t, ctx, `document.getElementById("source").remove();document.querySelector(".rich").innerHTML="<div><br></div>";document.querySelector(".rich").focus()`)
		command("paste")
		until(t, ctx, `document.querySelector(".rich").textContent`)
		script(t, ctx, `document.querySelector(".rich").innerHTML=new FormData(document.querySelector(".letter")).get("html")`) // what is sent
		got := ask(t, ctx, chromedp.Evaluate[string](`richText.toText(document.querySelector(".rich"))`))
		if want := "a  b\n\n    c    d"; got != want {
			t.Errorf("pasted from <%s>: got %q, want %q", source, got, want)
		}
	}
}

// TestLinkWithoutWords: a link that is a picture, as in the quote of a newsletter, is its address in the text.
func TestLinkWithoutWords(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")
	do(t, ctx, chromedp.Navigate(url+"/write"))
	until(t, ctx, `document.querySelector(".letter.live")`)
	script(t, ctx, `document.querySelector(".rich").innerHTML="<div>see<a href='https://example.org/x'><img></a></div>"`)
	got := ask(t, ctx, chromedp.Evaluate[string](`new FormData(document.querySelector(".letter")).get("text")`))
	if want := "see <https://example.org/x>"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestLeftWhileSaving: while one text is on its way no other is sent, so the page asks before it is left.
func TestLeftWhileSaving(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")
	do(t, ctx, chromedp.Navigate(url+"/write"))
	script(t, ctx, `{const f=fetch;window.fetch=(to,how)=>to==="/keep"?new Promise(()=>{window.onItsWay=true}):f(to,how)}`)
	insert(t, ctx, "Begun")
	until(t, ctx, `window.onItsWay`)
	insert(t, ctx, ", and more")
	if !ask(t, ctx, chromedp.Evaluate[bool](`{const e=new Event("beforeunload",{cancelable:true});dispatchEvent(e);e.defaultPrevented}`)) {
		t.Error("the page can be left without a question")
	}
}

// TestFileStaysOff: a file that was taken off a letter is not sent with it from the page that comes after an error.
func TestFileStaysOff(t *testing.T) {
	ctx := browser(t)
	n, url := serve(t)
	const draft = "To: bob@example.org\r\nSubject: Offer\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n" +
		"--b\r\n\r\nhello\r\n--b\r\nContent-Disposition: attachment; filename=salaries.txt\r\n\r\nsecret\r\n--b--\r\n"
	if _, err := connect(t, n, "alice@example.org").Append("Drafts", draft); err != nil {
		t.Fatal(err)
	}
	logIn(t, ctx, url, "alice@example.org")
	do(t, ctx, chromedp.Navigate(url+"/write?draft=1"))
	press(t, ctx, "[formaction='/save']")
	until(t, ctx, text("Draft saved.")+`&&document.querySelector(".letter.live")`)
	script(t, ctx, `document.querySelector("[name=keep]").checked=false`)
	press(t, ctx, "[formaction='/send']", "cc", strings.Repeat("x", 30_000))
	until(t, ctx, `document.querySelector(".letter.live[data-unsaved]")`)
	press(t, ctx, "[formaction='/send']", "cc", "")
	until(t, ctx, text("Sent to "))
	do(t, ctx, chromedp.Navigate(url+"/message?folder=Sent&uid=1"))
	if got := ask(t, ctx, chromedp.Evaluate[string](`document.body.innerText`)); !strings.Contains(got, "Offer") || strings.Contains(got, "salaries.txt") {
		t.Errorf("the copy in Sent: %s", got)
	}
}
