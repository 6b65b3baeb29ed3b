package webmail

import (
	"bytes"
	"context"
	"fmt"
	"image/png"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/covey-mail/covey/node/nodetest"
)

// rowWith returns a script for the list row that contains a text.
func rowWith(text string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(".rows li")].find(r=>r.textContent.includes(%q))`, text)
}

// buttonNamed returns a script for the button whose accessible name starts with a text.
func buttonNamed(name string) string {
	return fmt.Sprintf(`document.querySelector('button[aria-label^=%q]')`, name)
}

// clickOn clicks the middle of the element that a script returns, with the mouse.
func clickOn(t *testing.T, ctx context.Context, element string) {
	t.Helper()
	until(t, ctx, `document.readyState==="complete"&&`+element)
	at := ask(t, ctx, chromedp.Evaluate[[]float64](`(e=>{e.scrollIntoView({block:"nearest"});const r=e.getBoundingClientRect();return [r.x+r.width/2,r.y+r.height/2]})(`+element+`)`))
	do(t, ctx, chromedp.MouseClickXY(at[0], at[1]))
}

// dragTo drags the row that contains a text to a folder.
func dragTo(t *testing.T, ctx context.Context, text, folder string) {
	t.Helper()
	script(t, ctx, fmt.Sprintf(`{const dataTransfer=new DataTransfer(),from=%s.querySelector("a"),to=document.querySelector('#folders a[href$="=%s"]');
		for(const [e,type] of [[from,"dragstart"],[to,"dragover"],[to,"drop"],[from,"dragend"]])e.dispatchEvent(new DragEvent(type,{bubbles:true,cancelable:true,dataTransfer}))}`, rowWith(text), folder))
}

// TestRowActions uses a row's buttons by mouse, by keyboard and without JavaScript, and drags rows.
func TestRowActions(t *testing.T) {
	ctx := browser(t)
	at := filled(t)
	logIn(t, ctx, at, "ann@example.org")
	script(t, ctx, `window.samePage=true`)
	clickOn(t, ctx, buttonNamed("Star: Lunch?"))
	until(t, ctx, buttonNamed("Remove star: Lunch?"))
	clickOn(t, ctx, buttonNamed("Mark as read: Lunch?"))
	until(t, ctx, buttonNamed("Mark as unread: Lunch?")+`&&`+text("Marked as read."))
	shot(t, ctx, "row-buttons")
	script(t, ctx, rowWith("Lunch?")+`.querySelector("a").focus()`)
	do(t, ctx, chromedp.KeyEvent("s"))
	until(t, ctx, buttonNamed("Star: Lunch?"))

	script(t, ctx, buttonNamed("Archive: Lunch?")+`.focus()`)
	do(t, ctx, chromedp.KeyEvent(kb.Enter))
	until(t, ctx, `!`+rowWith("Lunch?")+`&&document.activeElement.textContent.includes("Keys for the cellar")&&`+text("archived"))
	do(t, ctx, chromedp.KeyEvent("z"))
	until(t, ctx, rowWith("Lunch?")+`&&`+text("moved to Inbox"))

	dragTo(t, ctx, "Keys for the cellar", "Trash")
	until(t, ctx, `!`+rowWith("Keys for the cellar")+`&&`+text("1 message moved to Trash"))
	script(t, ctx, rowWith("New harvest")+`.querySelector("input").click();`+rowWith("Build #4")+`.querySelector("input").click()`)
	dragTo(t, ctx, "Build #4", "Archive")
	until(t, ctx, `window.samePage&&!`+rowWith("New harvest")+`&&`+text("2 messages moved to Archive"))

	// The second click of a double click lands on the next row, and must not delete it.
	open(t, ctx, at+"/?folder=Trash")
	script(t, ctx, rowWith("Keys for the cellar")+`.querySelector("[value^='delete ']").dispatchEvent(new MouseEvent("click",{bubbles:true,cancelable:true,detail:2}))`)
	wantValue(t, ctx, rowWith("Keys for the cellar")+`?.hidden`, "false")

	do(t, ctx, chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		_, err := cdp.Call(ctx, tab, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
		return err
	}), chromedp.Navigate(at))
	clickOn(t, ctx, buttonNamed("Delete: Lunch?"))
	until(t, ctx, text("moved to Trash")+`&&document.querySelector(".rows :target")&&!`+rowWith("Lunch?"))
}

// TestReadingPane reads mail next to the list, with keys, Back, reload and live updates.
func TestReadingPane(t *testing.T) {
	ctx := browser(t)
	n, at := serve(t)
	c := connect(t, n, "ann@example.org")
	keep := func(subject string) {
		t.Helper()
		if _, err := c.Append("INBOX", "From: bob@example.org\r\nSubject: "+subject+"\r\n\r\nHello\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 30 {
		keep(fmt.Sprintf("Topic %02d", i))
	}
	reading := func(subject string) {
		t.Helper()
		until(t, ctx, fmt.Sprintf(`document.readyState==="complete"&&document.querySelector(".head h1").textContent===%q&&
			document.querySelector(".rows [aria-current] .subject").textContent===%[1]q&&document.querySelector(".rows").checkVisibility()`, subject))
	}
	logIn(t, ctx, at, "ann@example.org")
	choose(t, ctx, ".view", "Turn on reading pane")
	until(t, ctx, `document.readyState==="complete"&&document.querySelector(".vacant")`)
	script(t, ctx, `document.querySelector(".mail").scrollTop=900`)
	clickOn(t, ctx, rowWith("Topic 14")+`.querySelector(".subject")`)
	reading("Topic 14")
	until(t, ctx, `document.querySelector(".mail").scrollTop===900&&document.activeElement.matches(".head h1")`)
	do(t, ctx, chromedp.KeyEvent("j"))
	reading("Topic 13")
	script(t, ctx, `history.back()`)
	reading("Topic 14")
	do(t, ctx, chromedp.Reload())
	reading("Topic 14")

	script(t, ctx, `window.samePage=true`)
	keep("News")
	until(t, ctx, rowWith("News"))
	clickOn(t, ctx, buttonNamed("Archive: Topic 15"))
	until(t, ctx, `window.samePage&&!`+rowWith("Topic 15")+`&&`+text("archived"))
	reading("Topic 14")
	rules(t, ctx, "reading pane")
	until(t, ctx, `!document.querySelector(".rows").checkVisibility()`) // rules leaves a phone's window

	do(t, ctx, chromedp.EmulateViewport(1200, 800))
	script(t, ctx, `document.querySelector(".head h1").focus()`)
	do(t, ctx, chromedp.KeyEvent("e"))
	until(t, ctx, `document.readyState==="complete"&&document.querySelector(".vacant")&&!`+rowWith("Topic 14")+`&&document.activeElement.textContent.includes("Topic 13")`)
	do(t, ctx, chromedp.KeyEvent("o"))
	reading("Topic 13")
	do(t, ctx, chromedp.KeyEvent("r"))
	until(t, ctx, `document.querySelector(".panes .open .letter")`)
	shot(t, ctx, "pane-reply")
}

// onePagePDF is a minimal document with a red page.
const onePagePDF = "%PDF-1.4\n1 0 obj<</Type/Catalog/Pages 2 0 R>>endobj\n2 0 obj<</Type/Pages/Kids[3 0 R]/Count 1>>endobj\n" +
	"3 0 obj<</Type/Page/Parent 2 0 R/MediaBox[0 0 600 600]/Contents 4 0 R>>endobj\n4 0 obj<</Length 25>>stream\n1 0 0 rg 0 0 600 600 re f\nendstream endobj\ntrailer<</Root 1 0 R>>\n%%EOF\n"

// TestViewers checks the sizes of blocked images, the print page and Chromium's PDF viewer.
func TestViewers(t *testing.T) {
	ctx := browser(t)
	n, at := serve(t)
	var images strings.Builder
	for _, more := range []string{`alt="Logo"`, `alt=""`, `alt="Logo" style="height:auto"`, `style="height:auto;display:block"`} {
		images.WriteString(`<p><img src="https://images.example/a.png" width="300" height="120" ` + more + `></p>`)
	}
	if _, err := connect(t, n, "ann@example.org").Append("INBOX", "From: bob@example.org\r\nSubject: Plan\r\nContent-Type: multipart/mixed; boundary=part\r\n\r\n--part\r\n"+
		"Content-Type: text/html\r\n\r\n"+images.String()+file("application/pdf", "Plan.pdf", onePagePDF)+"\r\n--part--\r\n"); err != nil {
		t.Fatal(err)
	}
	logIn(t, ctx, at, "ann@example.org")
	open(t, ctx, link(t, ctx, "Plan"))
	shot(t, ctx, "blocked-images")
	urls := ask(t, ctx, chromedp.Evaluate[[]string](`[document.querySelector("iframe.body").src,document.querySelector(".copies a").href,document.querySelector(".pdf a").href]`))

	do(t, ctx, chromedp.Navigate(urls[0]))
	until(t, ctx, `[...document.images].map(i=>i.offsetWidth+"x"+i.offsetHeight).join()==="300x120,300x120,300x120,300x120"`)

	do(t, ctx, chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error { // a headless browser has no print dialog
		_, err := cdp.Call(ctx, tab, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: `window.print=()=>{window.printed=true}`})
		return err
	}))
	open(t, ctx, urls[1])
	until(t, ctx, `window.printed&&document.querySelector("iframe.body").offsetHeight>480&&!document.querySelector(".side")`)

	script(t, ctx, fmt.Sprintf(`location=%q`, urls[2]))
	until(t, ctx, `document.contentType==="application/pdf"`)
	nodetest.WaitFor(t, "the viewer to show the red page", func() bool {
		img, err := png.Decode(bytes.NewReader(ask(t, ctx, chromedp.CaptureScreenshot())))
		if err != nil {
			t.Fatal(err)
		}
		r, g, _, _ := img.At(750, 400).RGBA()
		return r > 0xf000 && g < 0x1000
	})
}
