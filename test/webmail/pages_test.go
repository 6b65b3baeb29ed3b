package webmail

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node"
)

// filled starts a node with the mailbox of ann@example.org, and returns the URL of its webmail.
func filled(t *testing.T) string {
	t.Helper()
	n, at := serve(t)
	fill(t, connect(t, n, "ann@example.org"), time.Now())
	return at
}

// connect logs a user in by IMAP, until the test ends.
func connect(t *testing.T, n *node.Node, user string) *mailclient.Conn {
	t.Helper()
	for _, l := range n.Listening() {
		if l.Service != "imap" {
			continue
		}
		conn, err := mailclient.Server{Addr: l.Address}.Connect()
		if err == nil {
			t.Cleanup(conn.Close)
			_, err = conn.IMAP("LOGIN " + user + " secret")
		}
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	t.Fatalf("no IMAP among %v", n.Listening())
	return nil
}

// open goes to a page, and waits until the frames of mail have their height.
func open(t *testing.T, ctx context.Context, at string) {
	t.Helper()
	do(t, ctx, chromedp.Navigate(at))
	until(t, ctx, `document.readyState==="complete"&&[...document.querySelectorAll("[open] > iframe.body, .alone iframe.body")].every(f=>f.classList.contains("whole"))`)
}

// paper has pages on light or dark paper.
func paper(scheme string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		_, err := cdp.Call(ctx, tab, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}})
		return err
	})
}

// shot takes a picture of what the window shows, and keeps it as picture does. The first one has frames draw
// that are processes of their own.
func shot(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	dir := os.Getenv("COVEY_PICTURES")
	if dir == "" {
		return
	}
	ask(t, ctx, chromedp.FullScreenshot(100))
	if err := os.WriteFile(filepath.Join(dir, name+".png"), lean(t, ask(t, ctx, chromedp.CaptureScreenshot())), 0o644); err != nil {
		t.Fatal(err)
	}
}

// link returns where the row with a text leads.
func link(t *testing.T, ctx context.Context, text string) string {
	t.Helper()
	row := `[...document.querySelectorAll(".rows a")].find(a=>a.textContent.includes(` + "`" + text + "`" + `))`
	until(t, ctx, row)
	return ask(t, ctx, chromedp.Evaluate[string](row+`.href`))
}

// TestPages looks at pages with mail on a phone and on a screen, light and dark: nothing is wider than the
// window. Its pictures are for people.
func TestPages(t *testing.T) {
	ctx := browser(t)
	at := filled(t)
	logIn(t, ctx, at, "ann@example.org")
	pages := map[string]string{"list": at + "/", "search": at + "/search?q=" + url.QueryEscape("the plan")}
	for name, text := range map[string]string{"conversation": "night train", "newsletter": "New harvest", "invitation": "Review of the plan", "pictures": "Фотографии", "japanese": "打ち合わせ", "arabic": "جدول", "long": "Planning for", "short": "Keys for the cellar"} {
		pages[name] = link(t, ctx, text)
	}
	for name, page := range pages {
		for _, width := range []int64{360, 1440} {
			for _, scheme := range []string{"light", "dark"} {
				do(t, ctx, chromedp.EmulateViewport(width, map[int64]int64{360: 740, 1440: 900}[width]), paper(scheme))
				open(t, ctx, page)
				if ask(t, ctx, chromedp.Evaluate[bool](`document.documentElement.scrollWidth>innerWidth`)) {
					t.Errorf("%s is wider than %d pixels", name, width)
				}
				if !ask(t, ctx, chromedp.Evaluate[bool](`[...document.querySelectorAll("iframe.whole")].every(f=>f.clientHeight>=parseFloat(f.style.height))`)) {
					t.Errorf("%s has a frame that is lower than the mail in it", name)
				}
				if name == "short" && !ask(t, ctx, chromedp.Evaluate[bool](`(e=>{const {x,y}=e.getBoundingClientRect();return e.contains(document.elementFromPoint(x+15,y+15))})(document.querySelector(".answer .main"))`)) {
					t.Errorf("who reads a short message on %d pixels does not see Reply", width)
				}
				shot(t, ctx, strings.Join([]string{"page", name, map[int64]string{360: "phone", 1440: "screen"}[width], scheme}, "-"))
			}
		}
	}
}

// TestMargins: the text of an HTML message begins below that of its header, at any width.
func TestMargins(t *testing.T) {
	ctx := browser(t)
	n, at := serve(t)
	if _, err := connect(t, n, "ann@example.org").Append("INBOX", "Subject: Hello\r\nMIME-Version: 1.0\r\nContent-Type: text/html\r\n\r\n<p>Hello Ann</p>\r\n"); err != nil {
		t.Fatal(err)
	}
	logIn(t, ctx, at, "ann@example.org")
	page := link(t, ctx, "Hello")
	for _, width := range []int64{360, 800, 1000, 1440} {
		do(t, ctx, chromedp.EmulateViewport(width, 800))
		open(t, ctx, page)
		place := ask(t, ctx, chromedp.Evaluate[[]float64](`(f=>[document.querySelector(".from h2").getBoundingClientRect().x-f.getBoundingClientRect().x,f.clientWidth])(document.querySelector("iframe.body"))`))
		do(t, ctx, chromedp.EmulateViewport(int64(place[1]), 800), chromedp.Navigate(ask(t, ctx, chromedp.Evaluate[string](`document.querySelector("iframe.body").src`))))
		if got := ask(t, ctx, chromedp.Evaluate[float64](`document.querySelector("p").getBoundingClientRect().x`)); got != place[0] {
			t.Errorf("at %d pixels the text begins %v from the edge, its header %v", width, got, place[0])
		}
	}
}

// TestFolded: an HTML message that is folded is fetched when somebody opens it, and then as high as it is. Keys
// lead through a conversation and back, and take back what was done.
func TestFolded(t *testing.T) {
	ctx := browser(t)
	at := filled(t)
	logIn(t, ctx, at, "ann@example.org")
	open(t, ctx, link(t, ctx, "Your ticket to Leeds"))
	const frame = `document.querySelector("iframe.body")`
	if ask(t, ctx, chromedp.Evaluate[bool](frame+`.classList.contains("whole")`)) {
		t.Error("a folded message is shown")
	}
	do(t, ctx, chromedp.KeyEvent("n"), chromedp.KeyEvent("o"))
	until(t, ctx, frame+`.classList.contains("whole")&&`+frame+`.offsetHeight>300`)
	do(t, ctx, chromedp.KeyEvent("e"))
	until(t, ctx, `document.readyState==="complete"&&document.querySelector(".note")&&!document.querySelector(".rows").textContent.includes("ticket to Leeds")`)
	do(t, ctx, chromedp.KeyEvent("z"))
	until(t, ctx, `document.querySelector(".rows").textContent.includes("ticket to Leeds")`)
	do(t, ctx, paper("dark"))
	open(t, ctx, link(t, ctx, "New harvest"))
	if !ask(t, ctx, chromedp.Evaluate[bool](`[...document.querySelectorAll("a[href*='answer=']")].every(a=>new URL(a.href).searchParams.get("zone")===Intl.DateTimeFormat().resolvedOptions().timeZone)`)) {
		t.Error("answers do not learn the time zone of the page")
	}
	choose(t, ctx, ".answer .dropdown", "Dark background")
	until(t, ctx, `document.querySelector(".at-night [value=white]")&&document.querySelector("iframe.whole")`)
	shot(t, ctx, "page-newsletter-on-dark-paper")
}

// TestWriteToLink: a link to somebody in an HTML message begins a letter, in a tab of its own that is logged in.
func TestWriteToLink(t *testing.T) {
	ctx := browser(t, oneProcess...)
	n, at := serve(t)
	const message = "Subject: Hello\r\nMIME-Version: 1.0\r\nContent-Type: text/html\r\n\r\n<a href=\"mailto:bob@example.org?subject=Plan\" style=\"display:block;height:200px\">Write to us</a>\r\n"
	if _, err := connect(t, n, "ann@example.org").Append("INBOX", message); err != nil {
		t.Fatal(err)
	}
	logIn(t, ctx, at, "ann@example.org")
	open(t, ctx, link(t, ctx, "Hello"))
	place := ask(t, ctx, chromedp.Evaluate[[]float64](`(({x,y})=>[x+60,y+60])(document.querySelector("iframe.body").getBoundingClientRect())`))
	do(t, ctx, drawn, chromedp.MouseClickXY(place[0], place[1]))
	again := time.NewTicker(100 * time.Millisecond)
	defer again.Stop()
	for {
		select {
		case <-again.C:
		case <-ctx.Done():
			t.Fatal("no letter is begun")
		}
		tabs, err := chromedp.Targets(ctx)
		if err != nil {
			t.Fatal(err)
		}
		for _, tab := range tabs {
			if strings.Contains(tab.URL, "/login") {
				t.Fatalf("the tab is not logged in: %s", tab.URL)
			}
			if strings.HasPrefix(tab.URL, at+"/write?mailto=") && strings.Contains(tab.Title, "New message") {
				return
			}
		}
	}
}

// TestAllAsChosen: who has chosen all messages of a folder does not act on one that comes after that.
func TestAllAsChosen(t *testing.T) {
	ctx := browser(t)
	n, at := serve(t)
	c := connect(t, n, "ann@example.org")
	keep := func(subject string) {
		t.Helper()
		if _, err := c.Append("INBOX", "Subject: "+subject+"\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	for range 51 { // two pages
		keep("Old")
	}
	logIn(t, ctx, at, "ann@example.org")
	script(t, ctx, `document.querySelector("[name=all]").click()`)
	keep("News")
	shown(t, ctx, "News")
	if got := ask(t, ctx, chromedp.Evaluate[string](`document.querySelector(".allof").innerText+" up to "+document.querySelector("[name=all]:checked")?.value`)); !strings.Contains(got, "51 up to 51") {
		t.Errorf("%q", got)
	}

	// Deselecting a row ends the selection of everything, which would include that row.
	script(t, ctx, `document.querySelector(".every input").click();document.querySelector(".rows [name=uid]").click()`)
	wantValue(t, ctx, `[document.querySelector("[name=all]").checked,document.querySelector(".every input").indeterminate]`, "false,true")
}

// TestKeysGoOn: one message after another is archived by keys, and a key too many takes no Undo away.
func TestKeysGoOn(t *testing.T) {
	ctx := browser(t)
	n, at := serve(t)
	c := connect(t, n, "ann@example.org")
	for _, subject := range []string{"One", "Two", "Three"} {
		if _, err := c.Append("INBOX", "Subject: "+subject+"\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	logIn(t, ctx, at, "ann@example.org")
	rows := func(n int) {
		t.Helper()
		until(t, ctx, fmt.Sprintf(`document.querySelectorAll(".rows a").length===%d&&!sessionStorage.getItem("row")`, n))
	}
	until(t, ctx, `document.querySelectorAll(".rows a").length===3`)
	do(t, ctx, chromedp.KeyEvent("j"), chromedp.KeyEvent("e"))
	rows(2)
	do(t, ctx, chromedp.KeyEvent("e"))
	rows(1)
	do(t, ctx, chromedp.KeyEvent("z"))
	rows(2)
}
