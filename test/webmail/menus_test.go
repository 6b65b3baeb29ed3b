package webmail

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

const listedSubjects = `[...document.querySelectorAll(".rows .subject")].map(e=>e.textContent).join()`

// choose opens a menu with the mouse and clicks the item that has a text.
func choose(t *testing.T, ctx context.Context, menu, item string) {
	t.Helper()
	clickOn(t, ctx, fmt.Sprintf(`document.querySelector(%q+" > summary")`, menu))
	clickOn(t, ctx, fmt.Sprintf(`[...document.querySelectorAll(%q+"[open] :is(a, button)")].find(e=>e.textContent===%q)`, menu, item))
}

// unreadMail logs in to an Inbox that has unread messages with the subjects. The function adds another.
func unreadMail(t *testing.T, ctx context.Context, subjects ...string) (at string, add func(subject string)) {
	t.Helper()
	n, at := serve(t)
	c := connect(t, n, "ann@example.org")
	add = func(subject string) {
		t.Helper()
		if _, err := c.Append("INBOX", "From: Ada <ada@farm.example>\r\nSubject: "+subject+"\r\n\r\nHello\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	for _, subject := range subjects {
		add(subject)
	}
	logIn(t, ctx, at, "ann@example.org")
	return at, add
}

func TestListMenu(t *testing.T) {
	ctx := browser(t)
	at, add := unreadMail(t, ctx, "Frost", "Hay", "Seeds")
	choose(t, ctx, ".view", "Oldest first")
	until(t, ctx, listedSubjects+`==="Frost,Hay,Seeds"`)
	choose(t, ctx, ".view", "Unread")
	until(t, ctx, text("Unread · Oldest first"))

	// A live update keeps the choices, and leaves the menu open.
	clickOn(t, ctx, `document.querySelector(".view summary")`)
	add("Fence")
	until(t, ctx, listedSubjects+`==="Frost,Hay,Seeds,Fence"&&document.querySelector(".view").open`)
	do(t, ctx, chromedp.KeyEvent(kb.Tab), chromedp.KeyEvent(kb.Escape))
	until(t, ctx, `!document.querySelector(".view").open&&document.activeElement.matches(".view summary")`)

	// Shortcuts reach the actions in a closed menu.
	script(t, ctx, rowWith("Hay")+`.querySelector("[name=uid]").click()`)
	do(t, ctx, chromedp.KeyEvent("s"))
	until(t, ctx, `document.readyState==="complete"&&`+buttonNamed("Remove star: Hay"))
	script(t, ctx, buttonNamed("Mark as read: Frost")+`.click()`)
	until(t, ctx, listedSubjects+`==="Hay,Seeds,Fence"`)

	do(t, ctx, chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		_, err := cdp.Call(ctx, tab, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
		return err
	}), chromedp.Navigate(at))
	choose(t, ctx, ".view", "Starred")
	until(t, ctx, listedSubjects+`==="Hay"`)
	choose(t, ctx, ".view", "Turn on reading pane")
	until(t, ctx, `document.querySelector(".panes")&&`+listedSubjects+`==="Hay"`)
	clickOn(t, ctx, `document.querySelector(".rows .pick")`)
	choose(t, ctx, ".acts .dropdown", "Snooze")
	until(t, ctx, text("Snooze until"))
}

// checkMenu opens the last menu that matches a selector, and checks that each item can be clicked.
func checkMenu(t *testing.T, ctx context.Context, selector, name string) {
	t.Helper()
	menu := fmt.Sprintf(`[...document.querySelectorAll(%q)].at(-1)`, selector)
	script(t, ctx, menu+`.scrollIntoView({block:"center"})`)
	clickOn(t, ctx, menu+`.firstElementChild`)
	until(t, ctx, menu+`.open`)
	do(t, ctx, drawn)
	wantValue(t, ctx, `[...`+menu+`.querySelectorAll("summary, a, button")].filter(e=>{
		const {left,right,top,height}=e.getBoundingClientRect();
		return e.checkVisibility()&&![left+8,right-8].every(x=>e.contains(document.elementFromPoint(x,top+height/2)))
	}).map(e=>"`+name+` hides "+e.textContent)`, "")
	shot(t, ctx, name)
}

func TestMenusFit(t *testing.T) {
	ctx := browser(t)
	at := filled(t)
	logIn(t, ctx, at, "ann@example.org")
	pages := map[string]string{"newsletter": link(t, ctx, "New harvest"), "conversation": link(t, ctx, "night train")}
	for _, screen := range []struct {
		name, scheme  string
		width, height int64
	}{{"phone", "dark", 360, 740}, {"laptop", "light", 1366, 768}, {"pane", "dark", 1366, 768}} {
		do(t, ctx, chromedp.EmulateViewport(screen.width, screen.height), paper(screen.scheme))
		open(t, ctx, at+"/?only=attachments&sort=size")
		if screen.name == "pane" {
			choose(t, ctx, ".view", "Turn on reading pane")
			until(t, ctx, `document.querySelector(".panes")`)
		}
		checkMenu(t, ctx, ".view", "menu-view-"+screen.name)
		open(t, ctx, at)
		shot(t, ctx, "menu-closed-"+screen.name)
		script(t, ctx, `document.querySelector(".every input").click()`)
		checkMenu(t, ctx, ".acts .dropdown", "menu-selection-"+screen.name)
		for name, page := range pages {
			open(t, ctx, page)
			wantValue(t, ctx, `new Set([...[...document.querySelectorAll(".answer")].at(-1).children].filter(e=>!e.matches(".leave")).map(e=>e.offsetTop)).size`, "1")
			checkMenu(t, ctx, ".answer .dropdown", "menu-"+name+"-"+screen.name)
		}
	}
}

func TestLongFolderAndBrandFit(t *testing.T) {
	ctx := browser(t)
	unreadMail(t, ctx, strings.Fields(strings.Repeat("Note ", 51))...)
	do(t, ctx, chromedp.EmulateViewport(1366, 768))
	// It is one script, because a live update would restore the counts.
	wantValue(t, ctx, `(()=>{
		document.querySelector(".every input").click();
		document.querySelector(".brand span").textContent="Harbor Hosting Mails";
		document.querySelector(".allof").lastChild.data="Select all 100000";
		document.querySelector(".pages span").textContent="1–50 of 100000";
		return [...document.querySelectorAll(".bar h1, .bar, .brand span")].filter(e=>e.scrollWidth>e.clientWidth).map(e=>e.textContent)
	})()`, "")
	shot(t, ctx, "menu-long-folder")
	checkFit(t, ctx, "a long folder")
}

func TestSettingsAndContactsOnPhone(t *testing.T) {
	ctx := browser(t)
	at, _ := unreadMail(t, ctx)
	do(t, ctx, chromedp.EmulateViewport(360, 740))
	clickOn(t, ctx, `document.querySelector(".search .tips")`)
	until(t, ctx, text("is:unread"))

	open(t, ctx, at+"/settings")
	wantValue(t, ctx, `document.querySelector(".tabs").offsetHeight<64`, "true")
	shot(t, ctx, "menu-settings-closed")
	clickOn(t, ctx, `document.querySelector(".tabs label")`)
	shot(t, ctx, "menu-settings-open")
	clickOn(t, ctx, `document.querySelector(".tabs [href$=notifications]")`)
	until(t, ctx, text("Settings › Notifications"))

	const formShown = `document.querySelector(".contact").checkVisibility()`
	open(t, ctx, at+"/contacts")
	wantValue(t, ctx, formShown, "false")
	clickOn(t, ctx, `document.querySelector(".jump")`)
	until(t, ctx, formShown)
	shot(t, ctx, "menu-contact-form")
	press(t, ctx, ".contact .main", "name", "Bob Stone")
	until(t, ctx, text("Bob Stone was saved")+`&&!`+formShown)
	typeIn(t, ctx, ".top [type=search]", "stone\r")
	until(t, ctx, `location.search==="?find=stone"&&`+text("Bob Stone"))
	do(t, ctx, chromedp.EmulateViewport(1366, 768))
	shot(t, ctx, "menu-contacts")
	clickOn(t, ctx, `document.querySelector(".jump")`)
	rules(t, ctx, "new contact")
}
