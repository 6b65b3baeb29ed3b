package webmail

import (
	"context"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// A finger sends touch events through the browser's input pipeline, which decides about scrolling and taps.
type finger struct {
	t    *testing.T
	ctx  context.Context
	x, y float64
}

func (f *finger) send(kind input.DispatchTouchEventType, points ...*input.TouchPoint) {
	f.t.Helper()
	do(f.t, f.ctx, chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		_, err := cdp.Call(ctx, tab, input.DispatchTouchEvent, input.DispatchTouchEventParams{Type: kind, TouchPoints: append([]*input.TouchPoint{}, points...)})
		return err
	}))
}

// down touches the middle of the element that a script returns.
func (f *finger) down(element string) *finger {
	f.t.Helper()
	until(f.t, f.ctx, `document.readyState==="complete"&&`+element)
	do(f.t, f.ctx, drawn)
	at := ask(f.t, f.ctx, chromedp.Evaluate[[]float64](`(r=>[r.x+r.width/2,r.y+r.height/2])(`+element+`.getBoundingClientRect())`))
	f.x, f.y = at[0], at[1]
	f.send("touchStart", &input.TouchPoint{X: f.x, Y: f.y})
	return f
}

func (f *finger) move(dx, dy float64) *finger {
	f.t.Helper()
	const steps = 4
	for range steps {
		f.x, f.y = f.x+dx/steps, f.y+dy/steps
		f.send("touchMove", &input.TouchPoint{X: f.x, Y: f.y})
	}
	return f
}

func (f *finger) up() {
	f.t.Helper()
	f.send("touchEnd")
}

// TestTouch uses a list on a phone: by touch, by keyboard and without JavaScript.
func TestTouch(t *testing.T) {
	ctx := browser(t)
	at := filled(t)
	logIn(t, ctx, at, "ann@example.org")
	// On a busy machine any touch may last as long as a long press, so its timer runs only when the test wants one.
	do(t, ctx, chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		const source = `{const real=setTimeout;window.setTimeout=(f,ms,...a)=>ms===500&&!window.holding?0:real(f,ms,...a)}`
		_, err := cdp.Call(ctx, tab, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: source})
		return err
	}))
	do(t, ctx, chromedp.EmulateViewport(390, 700, chromedp.EmulateMobile, chromedp.EmulateTouch), chromedp.Navigate(at))
	f := &finger{t: t, ctx: ctx}
	lunch, keys := rowWith("Lunch?"), rowWith("Keys for the cellar")
	const selected, undo = `document.querySelectorAll(".rows :checked").length`, `document.querySelector(".toast button")`
	untouched := func(row string) {
		t.Helper()
		wantValue(t, ctx, `[`+row+`.hidden,"swipe" in `+row+`.dataset,`+selected+`]`, "false,false,0")
	}
	wantValue(t, ctx, `[...`+lunch+`.querySelectorAll("button")].some(b=>b.checkVisibility({opacityProperty:true}))`, "false")
	wantValue(t, ctx, lunch+`.querySelector(".preview").getBoundingClientRect().right>370`, "true")
	shot(t, ctx, "touch-list")

	// A tap where a hidden button is opens the message. It comes first, because browsers ignore a tap that stops a fling.
	f.down(keys + `.querySelector("[value^='trash ']")`).up()
	until(t, ctx, `document.readyState==="complete"&&location.pathname==="/message"`)
	open(t, ctx, at)

	f.down(lunch).move(80, 0).up() // too short
	untouched(lunch)
	f.down(lunch).move(160, 0).move(-140, 0).up() // canceled
	untouched(lunch)

	f.down(lunch).move(160, 10)
	shot(t, ctx, "touch-archive")
	f.up()
	until(t, ctx, `!`+lunch+`&&`+text("archived"))
	script(t, ctx, undo+`.click()`) // a tap might only stop the swipe's fling
	until(t, ctx, lunch+`&&`+text("moved to Inbox"))
	do(t, ctx, paper("dark"))
	f.down(keys).move(-160, 0)
	shot(t, ctx, "touch-delete")
	f.up()
	until(t, ctx, `!`+keys+`&&`+text("moved to Trash"))

	script(t, ctx, `window.holding=true`)
	f.down(lunch)
	until(t, ctx, selected+`===1`)
	script(t, ctx, `window.holding=false`)
	f.up()
	f.down(rowWith("New harvest")).up()
	until(t, ctx, selected+`===2`)
	shot(t, ctx, "touch-selection")
	f.down(`document.querySelector(".acts summary")`).up()
	until(t, ctx, `document.querySelector(".acts details").open`)
	f.down(`document.querySelector(".acts [value=flag]")`).up()
	f.down(buttonNamed("Remove star: Lunch?")).up()
	until(t, ctx, buttonNamed("Star: Lunch?")+`&&`+buttonNamed("Remove star: New harvest"))

	script(t, ctx, lunch+`.querySelector("a").focus()`)
	do(t, ctx, chromedp.KeyEvent(kb.Tab))
	until(t, ctx, `document.activeElement===`+buttonNamed("Archive: Lunch?")+`&&document.activeElement.checkVisibility({opacityProperty:true})`)
	shot(t, ctx, "touch-keyboard")

	f.down(rowWith("New harvest")).move(20, -120).up()
	until(t, ctx, `scrollY>0`)
	untouched(rowWith("New harvest"))

	// Deleting from Trash has no Undo, so there is no swipe for it.
	open(t, ctx, at+"/?folder=Trash")
	f.down(keys).move(-160, 0).up()
	untouched(keys)

	do(t, ctx, chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		_, err := cdp.Call(ctx, tab, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
		return err
	}), chromedp.Navigate(at))
	clickOn(t, ctx, lunch+`.querySelector(".pick")`)
	clickOn(t, ctx, `document.querySelector(".acts [value=archive]")`)
	until(t, ctx, `!`+lunch+`&&`+text("archived"))
}
