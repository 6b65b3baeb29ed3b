package webmail

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"image"
	"image/png"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// serve runs a node with webmail, and users alice, ann and bob at example.org. It returns the address of
// the pages.
func serve(t *testing.T, configure ...func(*node.Config)) (n *node.Node, url string) {
	t.Helper()
	dir := t.TempDir()
	cfg := node.DefaultConfig(dir, 0)
	cfg.Node.Hostname = "mail.example.org"
	cfg.Cluster.Shards = 1
	cfg.Limits.DiskReserve = 1 << 20
	cfg.Limits.UndoSend = 0 // what is sent has left
	cfg.Outbound.Disabled = true
	any := []string{"127.0.0.1:0"}
	cfg.Listen = node.ListenConfig{HTTP: any, IMAP: any, Peer: any, Gossip: any}
	for _, change := range configure {
		change(&cfg)
	}
	n, err := node.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Stop() }) // a test may have killed it
	c := admin.NewClient(dir)
	defer c.Close()
	if _, err := ops.DomainAdd.Call(t.Context(), c, admin.Name{Name: "example.org"}); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"alice", "ann", "bob"} {
		password := "secret"
		if _, err := ops.UserAdd.Call(t.Context(), c, admin.UserRequest{Address: name + "@example.org", Password: &password}); err != nil {
			t.Fatal(err)
		}
	}
	for _, l := range n.Listening() {
		if l.Service == "http" {
			return n, "http://" + l.Address
		}
	}
	t.Fatalf("no webmail among %v", n.Listening())
	return nil, ""
}

// until waits for a condition in the page, which may be loading.
func until(t *testing.T, ctx context.Context, condition string) {
	t.Helper()
	again, late := time.NewTicker(50*time.Millisecond), time.After(servertest.Timeout)
	defer again.Stop()
	for {
		ok, err := chromedp.Run(ctx, chromedp.Evaluate[bool]("Boolean("+condition+")"))
		if ok && err == nil {
			return
		}
		select {
		case <-again.C:
		case <-late:
			t.Fatalf("%s: error %v\n%s", condition, err, ask(t, ctx, chromedp.Evaluate[string](`location+"\n"+document.body?.innerText`)))
		}
	}
}

// script runs something in the page.
func script(t *testing.T, ctx context.Context, js string) {
	t.Helper()
	do(t, ctx, chromedp.Evaluate[chromedp.Void](js+";undefined"))
}

// visibleField returns an expression for a form field, or for the formatting editor that has replaced it.
func visibleField(selector string) string {
	return fmt.Sprintf(`((e)=>e.matches("textarea[hidden]")?e.parentElement.querySelector(".rich"):e)(document.querySelector(%q))`, selector)
}

// usePlainText switches the open compose form to the plain text editor.
func usePlainText(t *testing.T, ctx context.Context) {
	t.Helper()
	until(t, ctx, `document.querySelector(".letter.live")`)
	press(t, ctx, "[data-do=plain]")
}

// preferPlainText makes the plain text editor the user's default.
func preferPlainText(t *testing.T, ctx context.Context, url string) {
	t.Helper()
	open(t, ctx, url+"/settings/mail")
	press(t, ctx, "[name=plain]")
	press(t, ctx, "main button.main")
	until(t, ctx, text("Settings saved."))
}

// typeIn types into a field as somebody does.
func typeIn(t *testing.T, ctx context.Context, field, text string) {
	t.Helper()
	until(t, ctx, fmt.Sprintf("document.querySelector(%q)", field))
	script(t, ctx, visibleField(field)+".focus()")
	do(t, ctx, chromedp.KeyEvent(text))
}

func logIn(t *testing.T, ctx context.Context, url, user string) {
	t.Helper()
	do(t, ctx, chromedp.EmulateViewport(1200, 800), chromedp.Navigate(url+"/login"))
	typeIn(t, ctx, "[name=user]", user)
	typeIn(t, ctx, "[name=password]", "secret\r")
	// Its end would be taken for that of whatever page is opened next.
	until(t, ctx, `document.readyState==="complete"&&document.querySelector(".side")`)
}

// TestWriting: what is typed is saved without a button, addresses are completed by keys, files come by drag and
// drop, and the letter arrives with all that.
func TestWriting(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")

	// A first letter, so that there is somebody to suggest.
	do(t, ctx, chromedp.Navigate(url+"/write"))
	typeIn(t, ctx, "[name=to]", "Bob Jones <bob@example.org>")
	typeIn(t, ctx, "[name=subject]", "First")
	script(t, ctx, `document.querySelector("[formaction='/send']").click()`)
	until(t, ctx, `document.querySelector(".note")?.textContent.includes("Sent to ")`)

	do(t, ctx, chromedp.Navigate(url+"/write"))
	typeIn(t, ctx, "[name=to]", "jon")
	until(t, ctx, `document.querySelector("[name=to]").getAttribute("aria-expanded")==="true"`)
	picture(t, ctx, "write-suggestions")
	if got := ask(t, ctx, chromedp.Evaluate[string](`document.getElementById(document.querySelector("[name=to]").getAttribute("aria-activedescendant")).textContent`)); got != "Bob Jones <bob@example.org>" {
		t.Errorf("suggested: %q", got)
	}
	do(t, ctx, chromedp.KeyEvent("\r"))
	if got := ask(t, ctx, chromedp.Evaluate[string](posted("to"))); got != "Bob Jones <bob@example.org>" {
		t.Errorf("To is %q", got)
	}
	typeIn(t, ctx, "[name=subject]", "Plan")
	typeIn(t, ctx, "[name=text]", "Hello Bob")
	until(t, ctx, `document.querySelector(".state").textContent.startsWith("Saved")`)

	// A file is dropped onto the page.
	script(t, ctx, `{const d=new DataTransfer();d.items.add(new File(["the plan"],"plan.txt",{type:"text/plain"}));`+
		`document.querySelector("textarea").dispatchEvent(new DragEvent("drop",{dataTransfer:d,bubbles:true,cancelable:true}))}`)
	until(t, ctx, `document.querySelector("[name=keep]")?.value==="plan.txt"`)
	picture(t, ctx, "write")
	script(t, ctx, `{const d=new DataTransfer(),f=new File(["x"],"film.mkv");Object.defineProperty(f,"size",{value:1e9});d.items.add(f);`+
		`const e=new DragEvent("drop",{dataTransfer:d,bubbles:true,cancelable:true});Object.defineProperty(e,"dataTransfer",{value:{types:["Files"],items:[],files:[f]}});document.body.dispatchEvent(e)}`)
	until(t, ctx, `document.querySelector(".total").textContent.startsWith("Attachments too large: adding film.mkv would make 1000.0 MB")`)

	// The page is loaded again, as after a crash, and has everything.
	script(t, ctx, `document.querySelector(".state").textContent=""`)
	typeIn(t, ctx, "[name=text]", "!")
	until(t, ctx, `document.querySelector(".state").textContent.startsWith("Saved")`)
	address := ask(t, ctx, chromedp.Evaluate[string](`location.href`))
	if !strings.Contains(address, "/write?letter=") {
		t.Errorf("the page is %s", address)
	}
	do(t, ctx, chromedp.Navigate("about:blank"), chromedp.Navigate(address))
	if got := ask(t, ctx, chromedp.Evaluate[string](`[...new FormData(document.querySelector(".letter"))].filter(([k])=>["subject","text","keep"].includes(k)).map(([,v])=>v).join("|")`)); got != "Plan|Hello Bob!|plan.txt" && got != "Plan|!Hello Bob|plan.txt" {
		t.Errorf("loaded again: %q", got)
	}
	script(t, ctx, `document.querySelector("[formaction='/send']").click()`)
	until(t, ctx, `document.querySelector(".note")?.textContent.includes("Sent to ")`)

	script(t, ctx, `document.querySelector("[action='/logout'] button").click()`)
	until(t, ctx, `location.pathname==="/login"`)
	logIn(t, ctx, url, "bob@example.org")
	script(t, ctx, `[...document.querySelectorAll(".rows a")].find((a)=>a.textContent.includes("Plan")).click()`)
	until(t, ctx, `document.querySelector(".files")?.textContent.includes("plan.txt")`)
}

// TestLeft: who logs out while something is being sent leaves no trace of it to who comes next.
func TestLeft(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")
	do(t, ctx, chromedp.Navigate(url+"/settings"))
	script(t, ctx, `HTMLFormElement.prototype.submit=()=>{}`) // it never gets there
	press(t, ctx, "main button.main", "name", "Alice Virtanen")
	until(t, ctx, `sessionStorage.getItem("sent")?.includes("Virtanen")`)
	script(t, ctx, `document.querySelector("[action='/logout'] button").click()`)
	until(t, ctx, `location.pathname==="/login"`)
	logIn(t, ctx, url, "bob@example.org")
	until(t, ctx, `document.querySelector("p.server")`)
	if got := ask(t, ctx, chromedp.Evaluate[string](`document.querySelector("p.server").textContent+(sessionStorage.getItem("sent")??"")`)); got != "" {
		t.Errorf("the next one sees %q", got)
	}
}

// TestHidden: a long text in any script is saved when its page is left, though browsers take 64 KiB at most of what is to outlive one.
func TestHidden(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")
	do(t, ctx, chromedp.Navigate(url+"/write"))
	until(t, ctx, `document.querySelector(".letter.live")`)
	script(t, ctx, `document.querySelector(".rich").textContent="\u8a9e".repeat(30000);`+
		`Object.defineProperty(document,"hidden",{value:true});document.dispatchEvent(new Event("visibilitychange"))`)
	until(t, ctx, `document.querySelector(".state").textContent`)
	if got := ask(t, ctx, chromedp.Evaluate[string](`document.querySelector(".state").textContent`)); !strings.HasPrefix(got, "Saved") {
		t.Errorf("the page says %q", got)
	}
}

// TestUnsaved: a page whose server is gone says so, keeps what was typed, and asks before it is left.
func TestUnsaved(t *testing.T) {
	ctx := browser(t)
	n, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")
	do(t, ctx, chromedp.Navigate(url+"/write"))
	n.Kill()
	typeIn(t, ctx, "[name=text]", "Much work")
	until(t, ctx, `document.querySelector(".state.bad")?.textContent==="Not saved: The server cannot be reached."`)
	script(t, ctx, `document.querySelector("[formaction='/send']").click()`)
	until(t, ctx, `document.querySelector(".state.bad")!==null`)
	until(t, ctx, `document.body.innerText.includes("reach the server.")`)
	// That notice can come from the event stream, before the page has found that it cannot send.
	until(t, ctx, `!dispatchEvent(new Event("beforeunload",{cancelable:true}))`)
	wantValue(t, ctx, posted("text"), "Much work")
}

// TestFormatting: a letter with bold letters and a list arrives as HTML and as text, and is still that after it was
// a draft.
func TestFormatting(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")
	do(t, ctx, chromedp.Navigate(url+"/write"))
	typeIn(t, ctx, "[name=to]", "alice@example.org")
	typeIn(t, ctx, "[name=subject]", "Formatted")
	do(t, ctx, chromedp.KeyEvent("\tsome "))
	script(t, ctx, `document.querySelector("[data-do=bold]").click()`)
	do(t, ctx, chromedp.KeyEvent("strong"))
	script(t, ctx, `document.querySelector("[data-do=bold]").click()`)
	do(t, ctx, chromedp.KeyEvent(" words\r"))
	script(t, ctx, `document.querySelector("[data-do=insertUnorderedList]").click()`)
	do(t, ctx, chromedp.KeyEvent("one\rtwo"))
	until(t, ctx, `document.querySelector(".state").textContent.startsWith("Saved")`)
	picture(t, ctx, "write-formatted")
	address := ask(t, ctx, chromedp.Evaluate[string](`location.href`))
	do(t, ctx, chromedp.Navigate("about:blank"), chromedp.Navigate(address))
	until(t, ctx, `document.querySelector(".rich b")?.textContent==="strong"&&document.querySelectorAll(".rich li").length===2`)
	script(t, ctx, `document.querySelector("[formaction='/send']").click()`)
	until(t, ctx, `document.querySelector(".note")?.textContent.includes("Sent to ")`)
	script(t, ctx, `[...document.querySelectorAll(".rows a")].find((a)=>a.textContent.includes("Formatted")).click()`)
	until(t, ctx, `document.querySelector("iframe.body")&&document.querySelector(".rest a")`)
	script(t, ctx, `[...document.querySelectorAll(".rest a")].find((a)=>a.textContent==="View plain text").click()`)
	until(t, ctx, `document.querySelector(".body.text")?.innerText.includes("some strong words")&&document.querySelector(".body.text").innerText.includes("- one\n- two")`)
}

// TestForgottenFile: who writes of a file and has attached none is asked, in several languages, and not for a word that only looks
// like it.
func TestForgottenFile(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")
	do(t, ctx, chromedp.Navigate(url+"/write"))
	usePlainText(t, ctx)
	script(t, ctx, `confirm=()=>{said="asked";return false};HTMLFormElement.prototype.submit=()=>{said="sent"}`)
	for text, want := range map[string]string{
		"The attachments are new.": "asked", "Anbei der Plan.": "asked", "Der Plan ist angehängt": "asked", "Voir la pièce jointe.": "asked", "См. во вложении": "asked",
		"Nothing here": "sent", "Unattached": "sent", "> attached": "sent",
	} {
		script(t, ctx, fmt.Sprintf(`said="";document.querySelector("[name=text]").value=%q;document.querySelector("[formaction='/send']").click()`, text))
		until(t, ctx, `said`)
		if got := ask(t, ctx, chromedp.Evaluate[string](`said`)); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

// TestFormattedAnswer: for a user who has chosen plain text, an answer is plain until they want it formatted. Then it quotes the message as that looks, its
// picture too, behind what was typed before; and so it arrives.
func TestFormattedAnswer(t *testing.T) {
	ctx := browser(t)
	n, url := serve(t)
	var logo bytes.Buffer
	if err := png.Encode(&logo, image.NewGray(image.Rect(0, 0, 40, 20))); err != nil {
		t.Fatal(err)
	}
	message := "From: bob@example.org\nTo: alice@example.org\nSubject: Logo\nMessage-ID: <1@x>\nMIME-Version: 1.0\nContent-Type: multipart/related; boundary=b\n\n" +
		"--b\nContent-Type: text/html\n\n<p>Is this <b>ours</b>? See the attached logo.</p><img src=\"cid:logo@x\" alt=\"\">\n" +
		"--b\nContent-Type: image/png\nContent-ID: <logo@x>\nContent-Transfer-Encoding: base64\n\n" + base64.StdEncoding.EncodeToString(logo.Bytes()) + "\n--b--\n"
	if _, err := connect(t, n, "alice@example.org").Append("INBOX", strings.ReplaceAll(message, "\n", "\r\n")); err != nil {
		t.Fatal(err)
	}
	logIn(t, ctx, url, "alice@example.org")
	preferPlainText(t, ctx, url)
	do(t, ctx, chromedp.Navigate(url+"/write?answer=reply&folder=INBOX&uid=1"))
	typeIn(t, ctx, "[name=text]", "Yes, it is")
	if got := ask(t, ctx, chromedp.Evaluate[string](`document.querySelector("[name=text]").value`)); !strings.Contains(got, "wrote:\n> Is this ours?") {
		t.Errorf("the answer begins with %q", got)
	}
	script(t, ctx, `document.querySelector(".format").click()`)
	until(t, ctx, `document.querySelector(".rich blockquote b")?.textContent==="ours"&&document.querySelector(".rich img")?.naturalWidth===40`)
	if got := ask(t, ctx, chromedp.Evaluate[string](`document.querySelector(".rich").innerText`)); !strings.HasPrefix(strings.TrimSpace(got), "Yes, it is") || strings.Contains(got, ">") {
		t.Errorf("formatted: %q", got)
	}
	picture(t, ctx, "write-formatted-answer")
	until(t, ctx, `document.querySelector(".state").textContent.startsWith("Saved")`)
	script(t, ctx, `confirm=()=>false;document.querySelector("[formaction='/send']").click()`) // nobody asks for what the quote speaks of
	until(t, ctx, `document.querySelector(".note")?.textContent.includes("Sent to ")`)
	script(t, ctx, `document.querySelector("[action='/logout'] button").click()`)
	until(t, ctx, `location.pathname==="/login"`)
	logIn(t, ctx, url, "bob@example.org")
	open(t, ctx, link(t, ctx, "Re: Logo"))
	picture(t, ctx, "read-formatted-answer")
	if src := ask(t, ctx, chromedp.Evaluate[string](`fetch(document.querySelector("iframe.body").src).then(r=>r.text())`, chromedp.EvalAwaitPromise)); !strings.Contains(src, `<img src="data:image/png;base64,`) {
		t.Errorf("at the receiver: %s", src)
	}
}
