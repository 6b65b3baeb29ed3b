package webmail

import (
	"context"
	"fmt"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
)

// An inputMethod types into the focused element through the browser's own composition.
type inputMethod struct {
	t   *testing.T
	ctx context.Context
}

func sendInput[P any](m inputMethod, command cdp.Command[P, cdp.Empty], params P) {
	m.t.Helper()
	if _, err := cdp.Call(m.ctx, chromedp.FromContext(m.ctx).Target, command, params); err != nil {
		m.t.Fatal(err)
	}
}

func (m inputMethod) compose(text string) {
	end := int64(len([]rune(text)))
	sendInput(m, input.ImeSetComposition, input.ImeSetCompositionParams{Text: text, SelectionStart: end, SelectionEnd: end})
}

func (m inputMethod) confirm(text string) {
	sendInput(m, input.InsertText, input.InsertTextParams{Text: text})
}

// keys presses keys that the input method consumes, without and with Ctrl.
func (m inputMethod) keys(names ...string) {
	for _, name := range names {
		for _, modifiers := range []int64{0, 2} {
			sendInput(m, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: "rawKeyDown", Key: name, WindowsVirtualKeyCode: 229, Modifiers: modifiers})
		}
	}
}

func TestInputMethod(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")
	ime := inputMethod{t, ctx}
	until(t, ctx, `document.readyState==="complete"`)
	script(t, ctx, `document.querySelector(".account").open=true`)
	ime.keys("Escape", "?")
	wantValue(t, ctx, `[document.querySelector(".account").open,document.querySelector("#keys").open]`, "true,false")

	open(t, ctx, url+"/write")
	until(t, ctx, `document.querySelector(".letter.live")&&document.activeElement.name==="to"`)
	script(t, ctx, `window.submits=0;addEventListener("submit",(e)=>{submits++;e.preventDefault();e.stopPropagation()},true)`)
	const chips = `[...document.querySelectorAll(".chip")].map((c)=>c.dataset.text).join("|")`
	const state = `[document.activeElement.value,document.activeElement.ariaExpanded,` + chips + `]`
	ime.compose("bo")
	until(t, ctx, `document.querySelector(".people:not([hidden])")`)
	ime.keys("Enter", "Escape")
	wantValue(t, ctx, state, "bo,true,")
	ime.confirm("bo")
	ime.keys("Enter", "Escape") // Safari reports the key after the composition has ended
	wantValue(t, ctx, state, "bo,true,")
	sendInput(ime, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: "keyDown", Key: "Enter", Text: "\r", WindowsVirtualKeyCode: 13})

	const recipient = "営業、田中 <t@example.net>"
	ime.compose(recipient + "、")
	wantValue(t, ctx, chips, "bob@example.org")
	ime.confirm(recipient + "、")
	wantValue(t, ctx, state, ",false,bob@example.org|"+recipient)

	for _, field := range []string{"[name=subject]", ".rich"} {
		script(t, ctx, fmt.Sprintf(`document.querySelector(%q).focus()`, field))
		ime.compose("かいぎ")
		ime.keys("Enter")
		ime.confirm("会議")
		ime.keys("Enter")
		wantValue(t, ctx, fmt.Sprintf(`document.activeElement.matches(%q)`, field), "true")
	}
	wantValue(t, ctx, `[submits,`+posted("subject")+`,`+posted("text")+`.trim()]`, "0,会議,会議")
}
