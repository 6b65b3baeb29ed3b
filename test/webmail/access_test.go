package webmail

import (
	"context"
	"crypto/hmac"
	"crypto/sha1"
	_ "embed"
	"encoding/base32"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

//go:embed access.js
var access string

// rules has access.js look at the page that is open, on a phone and on a screen, light and dark.
func rules(t *testing.T, ctx context.Context, page string) {
	t.Helper()
	for _, width := range []int64{1440, 360} {
		for _, scheme := range []string{"light", "dark"} {
			do(t, ctx, chromedp.EmulateViewport(width, map[int64]int64{360: 740, 1440: 900}[width]), paper(scheme))
			until(t, ctx, fmt.Sprintf(`innerWidth===%d&&matchMedia("(prefers-color-scheme: %s)").matches`, width, scheme))
			for _, wrong := range ask(t, ctx, chromedp.Evaluate[[]string](access)) {
				t.Errorf("%s, %d px, %s: %s", page, width, scheme, wrong)
			}
			shot(t, ctx, strings.ReplaceAll(fmt.Sprintf("access %s %d %s", page, width, scheme), " ", "-"))
		}
	}
}

// TestAccess goes through all pages as people meet them who use a keyboard, a screen reader or a finger, or whose
// eyes are weak.
func TestAccess(t *testing.T) {
	ctx := browser(t)
	at := filled(t)
	do(t, ctx, chromedp.Navigate(at+"/login"))
	rules(t, ctx, "log-in")
	logIn(t, ctx, at, "ann@example.org")
	byKeyboard(t, ctx, at)

	// Some pages have something to show only then.
	id := strings.Repeat("ab", 16)
	for _, one := range []struct {
		path, button, done string
		fields             []string
	}{
		{"/contacts#contact", ".contact .main", "was saved to your contacts", []string{"id", id, "name", "Maya Lindqvist", "addresses", "maya@example.com"}},
		{"/folders", "[value=make]", "created", []string{"name", "Projects"}},
		{"/settings/filters?edit=0", "main .main", "Filter saved.", []string{"text", "invoice", "to", "Archive"}},
		{"/settings/filters?edit=0", "main .main", "Filter saved.", []string{"text", "digest", "to", "Projects"}},
	} {
		do(t, ctx, chromedp.Navigate(at+one.path))
		press(t, ctx, one.button, one.fields...)
		sees(t, ctx, text(one.done))
	}
	press(t, ctx, "[value=off]")
	sees(t, ctx, `document.querySelector(".idle")`)
	do(t, ctx, chromedp.Navigate(at+"/write"))
	press(t, ctx, "[formaction='/later']", "to", "bob@example.org", "subject", "Happy birthday", "text", "Dear Bob,")
	sees(t, ctx, `document.querySelector("[name=at]")`)
	rules(t, ctx, "send later")
	press(t, ctx, "[value=tomorrow]")
	sees(t, ctx, text("Your message will be sent on "))
	rules(t, ctx, "note")
	do(t, ctx, chromedp.Navigate(at))
	press(t, ctx, "[value=move]") // on a phone, the folders have a page of their own
	sees(t, ctx, text("No messages selected."))
	script(t, ctx, `document.querySelector(".rows .pick input").click();document.querySelector("[value=move]").click()`)
	sees(t, ctx, text("Move to a folder"))
	rules(t, ctx, "move")

	do(t, ctx, chromedp.Navigate(at))
	pages := []struct{ name, url, before string }{
		{"list", "/", ""}, {"selection", "/", `document.querySelector(".rows .pick input").click()`},
		{"menus", "/", `document.querySelector(".account").open=document.querySelector("#menu").checked=true`},
		{"list menu", "/?only=unread&sort=size", `document.querySelector(".view").open=true`},
		{"more actions", "/", `document.querySelector(".rows .pick input").click();document.querySelector(".acts details").open=true`},
		{"notifications", "/settings/notifications", `document.querySelector("#tabs").checked=true`}, {"new contact", "/contacts#contact", ""},
		{"keys", "/", `document.querySelector("#keys").showModal()`},
		{"drafts", "/?folder=Drafts", ""}, {"spam", "/?folder=Junk", ""}, {"empty folder", "/?folder=Archive", ""},
		{"search", "/search?q=the+plan", ""}, {"search in vain", "/search?q=xyzzy", ""}, {"search for nothing", "/search", ""},
		{"folders", "/folders?folder=Projects", ""}, {"scheduled", "/scheduled", ""}, {"problem", "/nothing", ""},
		{"address book", "/contacts", ""}, {"contact", "/contacts?id=" + id, ""},
		{"profile", "/settings", ""}, {"mail settings", "/settings/mail", ""}, {"log-ins", "/settings/logins", ""},
		{"second factor", "/settings/password/factor", ""}, {"filters", "/settings/filters", ""}, {"filter", "/settings/filters?edit=1", ""}, {"vacation", "/settings/vacation", ""},
	}
	for i, subject := range []string{"night train", "New harvest", "Review of the plan", "Фотографии"} {
		name := []string{"conversation", "newsletter", "invitation", "pictures"}[i]
		pages = append(pages, struct{ name, url, before string }{name, strings.TrimPrefix(link(t, ctx, subject), at), ""})
	}
	for _, page := range pages {
		open(t, ctx, at+page.url)
		script(t, ctx, page.before)
		rules(t, ctx, page.name)
	}
	do(t, ctx, chromedp.Navigate(ask(t, ctx, chromedp.Evaluate[string](`document.querySelector("[data-key=a]").href`))))
	rules(t, ctx, "reply")

	do(t, ctx, chromedp.Navigate(at+"/settings/password"))
	script(t, ctx, `{const f=document.querySelector("#apps > form").elements;f.name.value="Phone";f.old.value="secret";f.do.click()}`)
	sees(t, ctx, text("It will not be shown again."))
	rules(t, ctx, "passwords")

	do(t, ctx, chromedp.Navigate(at+"/write"))
	script(t, ctx, `document.querySelector(".more").open=true;document.querySelector(".color").click()`)
	typeIn(t, ctx, "[name=to]", "may")
	until(t, ctx, `document.querySelector("[name=to]").ariaExpanded==="true"`)
	rules(t, ctx, "write")
}

// TestAccessWithCode: who has a second factor meets two pages more.
func TestAccessWithCode(t *testing.T) {
	ctx := browser(t)
	_, at := serve(t)
	logIn(t, ctx, at, "bob@example.org")
	do(t, ctx, chromedp.Navigate(at+"/settings/password/factor"))
	secret := ask(t, ctx, chromedp.Evaluate[string](`document.querySelector("main [name=secret]").value`))
	press(t, ctx, "main .main", "code", oneTimeCode(t, secret), "old", "secret")
	sees(t, ctx, text("Two-factor authentication is on"))
	rules(t, ctx, "recovery codes")
	script(t, ctx, `document.querySelector("[action='/logout'] button").click()`)
	until(t, ctx, `location.pathname==="/login"&&document.querySelector("[name=password]")`)
	press(t, ctx, "form .main", "user", "bob@example.org", "password", "secret")
	until(t, ctx, `document.querySelector("[name=code]")`)
	rules(t, ctx, "one-time code")
	script(t, ctx, `document.querySelector("details").open=true`)
	rules(t, ctx, "recovery code")
}

// TestAccessToNews: the card of an event that was cancelled since, whose time is that of a zone that nobody knows.
func TestAccessToNews(t *testing.T) {
	ctx := browser(t)
	n, at := serve(t)
	c := connect(t, n, "bob@example.org")
	for i, method := range []string{"REQUEST", "CANCEL"} {
		text := strings.NewReplacer("REQUEST", method, "UID:", "SEQUENCE:"+strconv.Itoa(i)+"\r\nUID:", "DTSTART:20261229T090000Z", "DTSTART;TZID=Our office:20261229T090000").Replace(invite)
		if _, err := c.Append("INBOX", "Subject: Review of the plan\r\nMIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=part\r\n"+text+"\r\n--part--\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	logIn(t, ctx, at, "bob@example.org")
	do(t, ctx, chromedp.Navigate(at+"/message?folder=INBOX&uid=1"))
	sees(t, ctx, text("This event has since been canceled."))
	rules(t, ctx, "cancelled since")
	do(t, ctx, chromedp.Navigate(at+"/search"))
	rules(t, ctx, "words of a search")
}

// TestAccessToManyFolders: who has hundreds finds them beside the page, and on a page of their own.
func TestAccessToManyFolders(t *testing.T) {
	ctx := browser(t)
	n, at := serve(t)
	c := connect(t, n, "bob@example.org")
	for i := range 320 {
		if _, err := c.IMAP(fmt.Sprintf(`CREATE "Client %03d"`, i)); err != nil {
			t.Fatal(err)
		}
	}
	logIn(t, ctx, at, "bob@example.org")
	script(t, ctx, `document.querySelector("#menu").checked=true`)
	rules(t, ctx, "many folders beside the page")
	do(t, ctx, chromedp.EmulateViewport(1200, 800))
	typeIn(t, ctx, "#folders [name=find]", "client 31\r")
	until(t, ctx, `location.pathname==="/folders"&&document.querySelectorAll(".managed li").length===10`)
	rules(t, ctx, "folders that were found")
	do(t, ctx, chromedp.Navigate(at+"/folders"))
	rules(t, ctx, "many folders")
}

// oneTimeCode is what a device with a secret shows (RFC 6238).
func oneTimeCode(t *testing.T, secret string) string {
	t.Helper()
	key, err := base32.StdEncoding.DecodeString(strings.ReplaceAll(secret, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	mac := hmac.New(sha1.New, key)
	_ = binary.Write(mac, binary.BigEndian, time.Now().Unix()/30) // never fails
	sum := mac.Sum(nil)
	return fmt.Sprintf("%06d", binary.BigEndian.Uint32(sum[sum[19]&15:])&0x7fffffff%1_000_000)
}

// byKeyboard: Tab leads past the folders if somebody wants that, Escape closes a menu, and who comes back from a
// message goes on at its place in the list.
func byKeyboard(t *testing.T, ctx context.Context, at string) {
	t.Helper()
	do(t, ctx, chromedp.Navigate(at), chromedp.KeyEvent(kb.Tab))
	until(t, ctx, `document.activeElement.matches(".skip")&&document.activeElement.getBoundingClientRect().top>0`)
	do(t, ctx, chromedp.KeyEvent(kb.Enter))
	until(t, ctx, `location.hash==="#main"`)
	do(t, ctx, chromedp.KeyEvent(kb.Tab))
	until(t, ctx, `document.activeElement.closest("main")`)

	script(t, ctx, `document.querySelector(".account summary").focus()`)
	do(t, ctx, chromedp.KeyEvent(kb.Enter))
	until(t, ctx, `document.querySelector(".account").open`)
	do(t, ctx, chromedp.KeyEvent(kb.Tab), chromedp.KeyEvent(kb.Escape))
	until(t, ctx, `!document.querySelector(".account").open&&document.activeElement.matches(".account summary")`)

	const row = `[...document.querySelectorAll(".rows a")].indexOf(document.activeElement)`
	do(t, ctx, chromedp.Navigate(at), chromedp.KeyEvent("jjjo"))
	until(t, ctx, `document.activeElement.matches(".head h1")`)
	do(t, ctx, chromedp.KeyEvent("u"))
	until(t, ctx, `document.readyState==="complete"&&document.querySelector(".rows :target")`)
	do(t, ctx, chromedp.KeyEvent("j"))
	until(t, ctx, row+`===3`)
}
