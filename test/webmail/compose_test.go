package webmail

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// wantValue checks the value of a JavaScript expression.
func wantValue(t *testing.T, ctx context.Context, expression, want string) {
	t.Helper()
	if got := ask(t, ctx, chromedp.Evaluate[string]("String("+expression+")")); got != want {
		t.Errorf("%s:\n got %q\nwant %q", expression, got, want)
	}
}

// posted returns an expression for the value that the compose form would post for a field.
func posted(name string) string {
	return fmt.Sprintf(`new FormData(document.querySelector(".letter")).get(%q).replaceAll("\r","")`, name)
}

// paste pastes into the focused element. The statements in fill add data to the DataTransfer d.
func paste(t *testing.T, ctx context.Context, fill string) {
	t.Helper()
	script(t, ctx, `{const d=new DataTransfer();`+fill+`;document.activeElement.dispatchEvent(new ClipboardEvent("paste",{clipboardData:d,bubbles:true,cancelable:true}))}`)
}

// TestInlineReply answers a message with 41 recipients in the reading pane, and undoes sending.
func TestInlineReply(t *testing.T) {
	ctx := browser(t)
	n, url := serve(t, func(cfg *node.Config) { cfg.Limits.UndoSend = node.Duration(time.Minute) })
	to := "alice@example.org"
	for i := range 40 {
		to += fmt.Sprintf(",\r\n Colleague %d <c%[1]d@example.net>", i)
	}
	if _, err := connect(t, n, "alice@example.org").Append("INBOX", "From: Marcus Webb <bob@example.org>\r\nTo: "+to+"\r\nSubject: Offsite\r\nMessage-ID: <1@x>\r\n\r\nWho is coming?\r\n"); err != nil {
		t.Fatal(err)
	}
	logIn(t, ctx, url, "alice@example.org")
	press(t, ctx, "[value=pane]")
	until(t, ctx, `document.readyState==="complete"&&document.querySelector(".panes")`)
	open(t, ctx, link(t, ctx, "Offsite"))
	const writing = `location.pathname==="/message"&&document.activeElement.matches("article .letter.live .rich")`
	do(t, ctx, chromedp.EmulateViewport(360, 740), chromedp.KeyEvent("a")) // on a phone, the chips are taller than the window
	until(t, ctx, writing+`&&document.activeElement.getBoundingClientRect().top<innerHeight-100`)
	insert(t, ctx, "I am.")
	wantValue(t, ctx, `document.querySelectorAll(".chip").length+" "+document.querySelector("#count-to").textContent`, "41 41 recipients")
	rules(t, ctx, "inline reply")

	do(t, ctx, chromedp.EmulateViewport(1200, 800))
	const onlyMarcus = `==="Marcus Webb <bob@example.org>"`
	press(t, ctx, "[data-key=r]")
	until(t, ctx, posted("to")+onlyMarcus)
	typeIn(t, ctx, ".letter [name=to]", "added@example.net,")
	press(t, ctx, "[data-key=a]")
	until(t, ctx, `document.querySelector("#count-to").textContent==="42 recipients"`)
	press(t, ctx, "[data-key=r]")
	until(t, ctx, posted("to")+onlyMarcus)
	script(t, ctx, `{const d=new DataTransfer();d.items.add(new File(["x"],"plan.txt"));document.body.dispatchEvent(new DragEvent("drop",{dataTransfer:d,bubbles:true,cancelable:true}))}`)
	until(t, ctx, `document.querySelector("[name=keep]")`)
	restored := writing + `&&document.querySelector("[name=text]").value.startsWith("I am.")&&document.querySelector("[name=keep]").value==="plan.txt"`
	script(t, ctx, `window.stale=true;location.reload()`)
	until(t, ctx, `!window.stale&&`+restored)

	press(t, ctx, "[formaction='/send']")
	until(t, ctx, `location.pathname==="/message"&&document.readyState==="complete"&&document.querySelector(".toast p")?.textContent==="Sent to Marcus."`)
	wantValue(t, ctx, `getComputedStyle(document.querySelector(".toast")).position+" "+document.querySelectorAll(".sheet").length`, "fixed 2")
	rules(t, ctx, "toast")
	do(t, ctx, chromedp.EmulateViewport(1200, 800), chromedp.KeyEvent("z"))
	until(t, ctx, restored)
	wantValue(t, ctx, `document.querySelectorAll(".sheet").length`, "1") // the draft is not shown twice

	// A forward replaces the editor, and the reply stays in Drafts.
	press(t, ctx, "[href*='answer=forward']")
	until(t, ctx, `document.querySelectorAll(".letter").length===1&&document.activeElement.name==="to"&&`+posted("subject")+`==="Fwd: Offsite"`)
	do(t, ctx, chromedp.KeyEvent("marcus@acme"))
	press(t, ctx, "[formaction='/send']")
	until(t, ctx, `document.querySelector(".inline.live .prompt")?.textContent.includes("marcus@acme looks incomplete")`)
	rules(t, ctx, "incomplete address")
	press(t, ctx, "[name=confirmed]")
	until(t, ctx, text("Not sent: this server does not send mail to external addresses such as marcus@acme."))
	until(t, ctx, `document.querySelector(".inline.live")`)
	press(t, ctx, ".answer [href*='draft=']")
	until(t, ctx, restored)
}

func TestRecipientChips(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")
	open(t, ctx, url+"/write")
	typeIn(t, ctx, "[name=to]", "bo")
	until(t, ctx, `document.querySelector(".people:not([hidden])")?.textContent==="bob@example.org"`) // a colleague
	do(t, ctx, chromedp.KeyEvent("\rLee, Kim <kim@example.net>,"))
	paste(t, ctx, `d.setData("text/plain",'"Webb, Marcus" <mw@example.net>; oops\r\nJo Park\tjo@example.net\nBOB@example.org x@example.net')`)
	wantValue(t, ctx, `[...document.querySelectorAll(".chip > :first-child")].map((e)=>e.textContent).join("|")`, "bob@example.org|Lee, Kim|Webb, Marcus|oops|Jo Park|x@example.net")
	wantValue(t, ctx, `document.querySelector("#count-to").textContent+": "+document.querySelector(".chip.invalid button").ariaLabel`, "6 recipients, 1 invalid: oops (invalid address)")
	rules(t, ctx, "chips")
	wantValue(t, ctx, posted("to")+`.match(/oops.*Park/)`, `oops; "Jo Park`) // after a comma, the server would read it as part of a name

	// Remove the last chip, and correct the invalid one in place.
	do(t, ctx, chromedp.KeyEvent(kb.Backspace+kb.Backspace+kb.ArrowLeft+kb.ArrowLeft+"\r@example.net\r"))
	wantValue(t, ctx, posted("to"), `bob@example.org, Lee, Kim <kim@example.net>, "Webb, Marcus" <mw@example.net>, oops@example.net, "Jo Park" <jo@example.net>`)
}

// pasteScreenshot pastes a PNG image that is 240 pixels wide, and waits until it has been uploaded.
func pasteScreenshot(t *testing.T, ctx context.Context) {
	t.Helper()
	paste(t, ctx, `const c=Object.assign(document.createElement("canvas"),{width:240,height:80});c.getContext("2d").fillRect(10,10,220,60);`+
		`d.items.add(new File([Uint8Array.from(atob(c.toDataURL().split(",")[1]),(c)=>c.charCodeAt(0))],"image.png",{type:"image/png"}))`)
	until(t, ctx, `document.querySelector(".rich img")&&document.querySelector(".total").textContent.startsWith("up to")`)
}

// TestImageReturnsToDraft removes an image from a reopened draft, stores the draft, and brings the image back.
func TestImageReturnsToDraft(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")
	save := func() {
		t.Helper()
		script(t, ctx, `window.stale=true`)
		press(t, ctx, "[formaction='/save']")
		until(t, ctx, `!window.stale&&document.readyState==="complete"&&document.querySelector(".letter.live")`)
	}
	// cut waits until the image has been loaded from the stored draft, deletes it, and returns its HTML.
	cut := func() string {
		t.Helper()
		until(t, ctx, `document.querySelector(".rich img[src^='data:']")?.naturalWidth===240`)
		html := ask(t, ctx, chromedp.Evaluate[string](`document.querySelector(".rich img").outerHTML`))
		script(t, ctx, `document.querySelector(".rich").focus();getSelection().getRangeAt(0).selectNode(document.querySelector(".rich img"));document.execCommand("delete")`)
		return html
	}
	pasteHTML := func(html string) {
		t.Helper()
		script(t, ctx, `document.querySelector(".rich:not([hidden])")?.focus()??document.querySelector(".format:not([hidden])")?.click()`)
		paste(t, ctx, fmt.Sprintf(`d.setData("text/html",%q)`, html))
	}
	open(t, ctx, url+"/write?to=alice@example.org")
	insert(t, ctx, "Look")
	pasteScreenshot(t, ctx)
	save()

	cut()
	script(t, ctx, `{const d=new DataTransfer();d.items.add(new File(["x"],"plan.txt"));document.body.dispatchEvent(new DragEvent("drop",{dataTransfer:d,bubbles:true,cancelable:true}))}`)
	until(t, ctx, `document.querySelector("[name=keep]")`) // the upload has stored the draft
	script(t, ctx, `document.execCommand("undo")`)
	save()

	stored := ask(t, ctx, chromedp.Evaluate[string](`location.origin+document.querySelector(".rich img").dataset.src`))
	clipboard := cut()
	save()
	pasteHTML(`<img src="` + stored + `">`) // as if it had been cut before it was loaded
	until(t, ctx, text("An image could not be pasted"))
	pasteHTML(clipboard)
	until(t, ctx, `document.querySelector(".rich img")`)
	press(t, ctx, "[formaction='/send']")
	until(t, ctx, text("Sent to alice@example.org."))
	source := ask(t, ctx, chromedp.Evaluate[string](`fetch("/source?folder=Sent&uid=1").then((r)=>r.text())`, chromedp.EvalAwaitPromise))
	if strings.Count(source, "Content-Type: image/png") != 1 {
		t.Errorf("want one image in\n%s", source)
	}
}

// TestRestoreInlineReply restores an inline reply after its submission got no response.
func TestRestoreInlineReply(t *testing.T) {
	ctx := browser(t)
	n, url := serve(t)
	if _, err := connect(t, n, "alice@example.org").Append("INBOX", "From: bob@example.org\r\nSubject: Offsite\r\n\r\nWho is coming?\r\n"); err != nil {
		t.Fatal(err)
	}
	logIn(t, ctx, url, "alice@example.org")
	open(t, ctx, link(t, ctx, "Offsite"))
	press(t, ctx, "[data-key=r]")
	insert(t, ctx, "I am.")
	until(t, ctx, `document.querySelector(".state").textContent.startsWith("Saved")`)
	script(t, ctx, `HTMLFormElement.prototype.submit=()=>{window.submitted=true};{const f=fetch;window.fetch=(to,how)=>to==="/keep"?Promise.reject():f(to,how)}`)
	insert(t, ctx, " Really.")
	script(t, ctx, `addEventListener("beforeunload",(e)=>e.stopImmediatePropagation(),true)`)
	press(t, ctx, "[formaction='/send']")
	until(t, ctx, `window.submitted`)
	open(t, ctx, url+"/")
	script(t, ctx, `[...document.links].find((a)=>a.textContent==="Restore it").click()`)
	until(t, ctx, text("Your text was restored.")+`&&document.querySelector(".rich").innerText.startsWith("I am. Really.")`)
	wantValue(t, ctx, posted("to"), "bob@example.org")
}

func TestPasteImageAndTable(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")
	open(t, ctx, url+"/write?to=alice@example.org&subject=Figures")
	usePlainText(t, ctx)
	insert(t, ctx, "Before\n\nAfter")
	script(t, ctx, `document.querySelector("[name=text]").setSelectionRange(7,7)`)
	paste(t, ctx, `d.setData("text/plain","cells");d.setData("text/html","<table onclick='x()'><tr><th>Month<th>Sales<tr><td>Jan<td style='text-align:right'>120<script>x()</script></table>")`)
	pasteScreenshot(t, ctx)
	rules(t, ctx, "pasted")

	press(t, ctx, "[formaction='/save']")
	until(t, ctx, text("Draft saved.")+`&&document.querySelector(".letter.live")`)
	until(t, ctx, `document.querySelector(".rich img")?.naturalWidth===240&&document.querySelectorAll(".rich :is(td, th)").length===4&&!document.querySelector("[name=keep]")`)
	press(t, ctx, "[formaction='/send']")
	until(t, ctx, text("Sent to alice@example.org."))
	source := ask(t, ctx, chromedp.Evaluate[string](`fetch("/source?folder=Sent&uid=1").then((r)=>r.text())`, chromedp.EvalAwaitPromise))
	for _, want := range []string{"multipart/related", `<img src="cid:`, "Content-Disposition: inline", `<td align="right">120</td>`, "Month | Sales\r\nJan | 120"} {
		if !strings.Contains(source, want) {
			t.Errorf("want %q in\n%s", want, source)
		}
	}
	if before, table, after := strings.Index(source, "Before"), strings.Index(source, "Month"), strings.Index(source, "After"); before > table || table > after || strings.Contains(source, "x()") {
		t.Errorf("the table is not at the cursor, or is not sanitized:\n%s", source)
	}
}

func TestSignatureFollowsFrom(t *testing.T) {
	ctx := browser(t)
	var dir string
	n, url := serve(t, func(cfg *node.Config) { dir = cfg.Node.Data })
	c := admin.NewClient(dir)
	defer c.Close()
	for _, alias := range []string{"quiet@example.org", "sales@example.org"} {
		if _, err := ops.AliasAdd.Call(t.Context(), c, admin.Alias{Address: alias, Targets: []string{"alice@example.org"}}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := connect(t, n, "alice@example.org").Append("INBOX", "From: bob@example.org\r\n\r\nAlice\r\n"); err != nil {
		t.Fatal(err)
	}
	logIn(t, ctx, url, "alice@example.org")
	open(t, ctx, url+"/settings/mail")
	script(t, ctx, `document.querySelector("[name^='unsigned:quiet']").checked=true`)
	press(t, ctx, "main button.main", "signature", "Alice", `"signature:sales@example.org"`, "Sales\nExample Ltd")
	until(t, ctx, text("Settings saved."))
	rules(t, ctx, "signatures")

	const quote = "bob@example.org wrote:\n> Alice"
	for path, texts := range map[string][3]string{
		"/write":                                 {"Hi\n\n-- \nSales\nExample Ltd", "Hi", "Hi\n\n-- \nAlice"},
		"/write?answer=reply&folder=INBOX&uid=1": {"Hi\n\nSales\nExample Ltd\n\n" + quote, "Hi\n\n" + quote, "Hi\n\nAlice\n\n" + quote},
	} {
		open(t, ctx, url+path)
		usePlainText(t, ctx)
		insert(t, ctx, "Hi")
		for _, editor := range []string{"plain", "rich"} {
			if editor == "rich" {
				press(t, ctx, ".format")
			}
			for i, from := range []string{"sales", "quiet", "alice"} {
				script(t, ctx, fmt.Sprintf(`{const f=document.querySelector("[name=from]");f.value="%s@example.org";f.dispatchEvent(new Event("change",{bubbles:true}))}`, from))
				wantValue(t, ctx, posted("text")+`.trimEnd()`, texts[i])
			}
		}
		press(t, ctx, "[formaction='/save']") // otherwise the page may ask before it is left
		until(t, ctx, text("Draft saved."))
	}
}

// TestToastStaysWhileNeeded runs the page's timers by hand.
func TestToastStaysWhileNeeded(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")
	script(t, ctx, `window.timers=[];setTimeout=(fn,_,...args)=>timers.push(()=>fn(...args));
		window.expire=()=>{for(let i=0;i<3;i++)timers.splice(0).forEach((fn)=>fn())};
		window.show=(undo)=>{
			document.querySelector(".toast")?.remove();
			document.querySelector("main").insertAdjacentHTML("afterbegin",'<div class="note toast"><p>Done.</p>'+undo+'<label class="dismiss"><input type="checkbox"></label></div>');
			dispatchEvent(new CustomEvent("notice",{detail:document.querySelector(".toast")}));
		}`)
	const shown = `(expire(),Boolean(document.querySelector(".toast")))`
	script(t, ctx, `show("");document.querySelector(".toast input").focus()`)
	wantValue(t, ctx, shown, "true")
	script(t, ctx, `document.activeElement.blur()`)
	wantValue(t, ctx, shown, "false")
	script(t, ctx, `show("<form><button>Undo</button></form>")`)
	wantValue(t, ctx, shown, "true")
	typeIn(t, ctx, ".toast button", kb.Escape)
	wantValue(t, ctx, shown, "false")
}
