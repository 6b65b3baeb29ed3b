package webmail

import (
	"flag"
	"fmt"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var browsers = flag.String("browsers", "chromium", "browsers for TestEditor: chromium, and with an X server firefox and webkit")

// A pasteSample names a file in testdata/paste, and says what the recipient gets. The LibreOffice samples
// were copied from version 7.4. The others are model-written, in the form that each program uses.
type pasteSample struct {
	name, text string
	marked     map[string]string // for a selector, the texts of its matches in the HTML part
	dropsImage bool
	officeOnly bool // hides text in ways that WebKit removes before a page gets the HTML
}

var pasteSamples = []pasteSample{
	{name: "excel-table", text: "Item | Quantity | Price\nOak desk | 4 | 1,280.00\nDesk lamp | 8 | 312.00\nTotal | 12 | 1,592.00",
		marked: map[string]string{"s, u": "", "[bgcolor='#2f5d8a'] b": "Item,Quantity,Price"}},
	{name: "excel-hidden", text: "Item | Price\nOak desk | 320.00\nDesk lamp | 39.00", marked: map[string]string{"tr:last-child td": "Desk lamp,39.00"}},
	{name: "excel-classes", text: "Item | Price\nOak desk | ~~350.00~~\nOak desk | 320.00", marked: map[string]string{"b": "Item,Price", "[align=right] s": "350.00"}},
	{name: "excel-merged", text: "Offer | | Note\nDesk | 320 |\n| | net", marked: map[string]string{"[colspan='2']": "Offer", "[rowspan='2']": "Desk"}, officeOnly: true},
	{name: "word-mso-hide", text: "We agree.", officeOnly: true},
	{name: "word-hidden", text: "We can deliver in March.\nThe price is final."},
	{name: "word-styles", text: "This is bold.\nThis is not bold.\nThis is not italic.\nThis is red.\nOrder 12\n500 are in stock\nThe plan:",
		marked: map[string]string{"b, i": "This is bold.", "[color='#ff0000']": "This is red."}, dropsImage: true},
	{name: "word-lists", text: "Office move\n\n- Furniture\n  - Desks\n    - 4 in oak\n- Network\nSteps:\n1. Pack\n  a. Label the boxes\n2. Move",
		marked: map[string]string{"h1": "Office move", "ul ul ul": "4 in oak"}},
	{name: "outlook", text: "We offer 5%.\n\nh. Pack\n  i. Label\ni. Move\n  2.1 Terms", marked: map[string]string{"u, font": "", "ol ol": "Label"}},
	{name: "google-docs", text: "Area in m^2 today\n\n3. Hall\n  a. Stage", marked: map[string]string{"b": "today", "[style*=background]": "today"}},
	{name: "google-sheets", text: "Total | 640", marked: map[string]string{"[rules] i": "Total"}},
	{name: "apple-notes", text: "Shopping\n- Tea\n  - ~~Green~~", marked: map[string]string{"b": "Shopping", "[color]": ""}},
	{name: "libreoffice-calc", text: "Item | Price\nDesk | ~~350~~\nLamp | 39\nNet prices", marked: map[string]string{"[align=right]": "350,39"}},
	{name: "libreoffice-writer", text: "Offer\n\nDelivery in March. Final.\n1. Desks\n  - Oak\n2. Lamps\nRegards", marked: map[string]string{"[color='#ff0000'] b": "March"}},
	{name: "word-symbols", text: "Dose ≤ 5 μg → ☑"},
	{name: "word-mixed-lists", text: "1. Pack\n  a. Label\n    i. Red\n    ii. Blue\n✗ Piano\n1. Move", marked: map[string]string{"ol[dir=rtl]": "Move"}, officeOnly: true},
	{name: "word-online", text: "Plan\n\nPack", marked: map[string]string{"h2, [style*=background]": "Plan"}},
	{name: "excel-fragment", text: "12 | 500\nDesk | 39", officeOnly: true},
	{name: "google-checklist", text: "- ☑ Pack\n- ☐ Move"},
	{name: "web-dark", text: "Run make test now", marked: map[string]string{"[color]": "test", "[color='#000000']": "test"}},
	{name: "web-numbers", text: "12 500\nOrder 12 500\n12 500\n1/2+10^3 Oak(wood)\n1. one\n\n3. three"},
	{name: "web-page", text: "Sale\n\nWas ~~350~~, now 320\nIn stock\nTerms\nOrder here", marked: map[string]string{"a": ""}, dropsImage: true},
}

const (
	richField   = `document.querySelector(".rich")`
	pasteNotice = `document.querySelector(".tools .bad").textContent`
)

// An editorSession is a browser in which alice writes to herself.
type editorSession struct {
	engine
	url  string
	sent int
}

func TestEditor(t *testing.T) {
	engines := map[string]func(*testing.T) engine{"chromium": chromiumEngine, "firefox": firefoxEngine, "webkit": webKitEngine}
	for name := range strings.SplitSeq(*browsers, ",") {
		t.Run(name, func(t *testing.T) {
			s := &editorSession{engine: engines[name](t)}
			_, s.url = serve(t)
			s.navigate(t, s.url+"/login")
			s.value(t, `((f)=>{f.user.value="alice@example.org";f.password.value="secret";f.requestSubmit()})(document.querySelector("[name=user]").form)`)
			s.await(t, `document.querySelector(".side")`)
			for _, sample := range pasteSamples {
				if sample.officeOnly && name == "webkit" {
					continue
				}
				t.Run(sample.name, func(t *testing.T) { s.testSample(t, sample) })
			}
			t.Run("undo", s.testUndo)
			t.Run("redo", s.testRedo)
			t.Run("cut and paste", s.testCutAndPaste)
			t.Run("within a line", s.testWithinLine)
			t.Run("formatting", s.testFormatting)
			t.Run("links", s.testLinks)
			t.Run("image", s.testImage)
			t.Run("limits", s.testLimits)
			t.Run("plain", s.testPlainField)
			t.Run("signature", s.testSignature)
		})
	}
}

func (s *editorSession) value(t *testing.T, expression string) string {
	t.Helper()
	value, err := s.evaluate("Promise.resolve(" + expression + ").then(String)")
	if err != nil {
		t.Fatal(err)
	}
	return value
}

func (s *editorSession) want(t *testing.T, expression, want string) {
	t.Helper()
	if got := s.value(t, expression); got != want {
		t.Errorf("%s:\n got %q\nwant %q", expression, got, want)
	}
}

func (s *editorSession) await(t *testing.T, condition string) {
	t.Helper()
	retry(t, func() error {
		got, err := s.evaluate(`document.readyState==="complete"&&(` + condition + `)?"met":String(` + richField + `?.innerHTML)`)
		if err == nil && got != "met" {
			return fmt.Errorf("want %s; the editor has %s", condition, got)
		}
		return err
	})
}

func (s *editorSession) click(t *testing.T, selector string) {
	t.Helper()
	s.value(t, fmt.Sprintf(`document.querySelector(%q).click()`, selector))
}

func (s *editorSession) compose(t *testing.T) {
	t.Helper()
	s.navigate(t, s.url+"/write?to=alice@example.org&subject=Offer")
	s.await(t, `document.activeElement.matches(".letter.live .rich")`)
	s.value(t, `window.addEventListener("beforeunload",(e)=>e.stopImmediatePropagation(),true)`)
}

func (s *editorSession) pasteFile(t *testing.T, name string) {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("testdata", "paste", name+".html"))
	if err != nil {
		t.Fatal(err)
	}
	s.paste(t, "text/html", string(content))
}

// send sends the message, checks what arrives as described for pasteSample, and returns its parts.
func (s *editorSession) send(t *testing.T, wantText string, marked map[string]string) map[string]string {
	t.Helper()
	s.click(t, "[formaction='/send']")
	s.await(t, text("Sent to "))
	s.sent++
	parts := decodeParts(t, s.value(t, fmt.Sprintf(`window.fetch("/source?folder=INBOX&uid=%d").then((r)=>r.text())`, s.sent)))
	if got := parts["text/plain"]; got != wantText {
		t.Errorf("the text part:\n got %q\nwant %q", got, wantText)
	}
	html := parts["text/html"]
	if strings.Contains(html, "HIDDEN") || strings.Contains(html, s.url) {
		t.Errorf("hidden text or a local URL in %s", html)
	}
	for selector, want := range marked {
		s.want(t, fmt.Sprintf(`[...new DOMParser().parseFromString(%q,"text/html").querySelectorAll(%q)].map((e)=>e.alt??e.textContent.trim())`, html, selector), want)
	}
	return parts
}

func (s *editorSession) testSample(t *testing.T, sample pasteSample) {
	s.compose(t)
	s.pasteFile(t, sample.name)
	s.await(t, richField+`.textContent`)
	s.want(t, pasteNotice+`.includes("could not be pasted")`, fmt.Sprint(sample.dropsImage))
	s.want(t, `window.ran??performance.getEntriesByType("resource").map((r)=>r.name).filter((url)=>url.includes("fetched"))`, "")
	s.send(t, sample.text, sample.marked)
}

func (s *editorSession) testUndo(t *testing.T) {
	s.compose(t)
	s.write(t, "Hello")
	undo := func() {
		t.Helper()
		s.await(t, richField+`.textContent.length>5`)
		s.control(t, "z")
		s.await(t, richField+`.textContent==="Hello"&&!document.querySelector(".rich :is(table, li, img)")`)
	}
	s.paste(t, "text/plain", "one\ntwo")
	undo()
	for _, name := range []string{"word-lists", "excel-table", "signature"} {
		s.pasteFile(t, name)
		undo()
	}
	s.send(t, "Hello", nil)
}

func (s *editorSession) testRedo(t *testing.T) {
	s.compose(t)
	s.paste(t, "text/html", `<span style="color:white;background:navy">Desks</span>`)
	s.await(t, richField+`.textContent`)
	s.control(t, "z")
	s.await(t, "!"+richField+`.textContent`)
	s.value(t, `document.execCommand("redo")`) // browsers differ in the key
	s.send(t, "Desks", map[string]string{"[style*=background]": "Desks"})
}

func (s *editorSession) testCutAndPaste(t *testing.T) {
	s.compose(t)
	s.paste(t, "text/html", `<h2>Plan</h2><p>Pack</p><p>Move</p>`)
	s.await(t, richField+`.textContent`)
	s.control(t, "a")
	s.control(t, "x")
	s.await(t, "!"+richField+`.textContent`)
	s.control(t, "v")
	s.await(t, richField+`.textContent`)
	s.send(t, "Plan\n\nPack\nMove", map[string]string{"h2": "Plan"})
}

func (s *editorSession) testWithinLine(t *testing.T) {
	s.compose(t)
	s.write(t, "Order ")
	s.paste(t, "text/plain", "12 ")
	s.await(t, richField+`.textContent.includes("12")`)
	s.write(t, "of ")
	s.paste(t, "text/html", `<h2><span style="color:white;background:navy">Desks</span></h2><p>Oak</p>`)
	s.await(t, richField+`.textContent.includes("Oak")`)
	s.want(t, posted("text")+`.replace(/\s+/g," ")`, "Order 12 of Desks Oak") // browsers differ in where the heading starts
	html := `new DOMParser().parseFromString(` + posted("html") + `,"text/html")`
	s.want(t, html+`.querySelector("[color='#ffffff'][data-style*=background]")?.closest("h2, b, [data-style*=weight]")?.textContent.endsWith("Desks")`, "true")
}

func (s *editorSession) testFormatting(t *testing.T) {
	s.compose(t)
	s.paste(t, "text/html", `<s style="color:red;background:yellow;font-size:30px">word</s>`)
	s.await(t, `document.querySelector(".rich s")`)
	s.control(t, "a")
	s.await(t, `!getSelection().isCollapsed`)
	s.click(t, "[data-do=clear]")
	for _, letter := range []string{"b", "i", "u"} {
		s.control(t, letter)
		s.await(t, `document.querySelector(".rich `+letter+`")`)
	}
	s.send(t, "word", map[string]string{"b, i, u": "word,word,word", "s, font, [style]": ""})
}

func (s *editorSession) testLinks(t *testing.T) {
	s.compose(t)
	s.write(t, "See https://example.org/offer, ")
	s.paste(t, "text/plain", "www.example.org or\n\nbob@example.org.")
	s.await(t, richField+`.textContent.includes("bob")`)
	s.click(t, "[formaction='/save']")
	s.await(t, text("Draft saved."))
	s.want(t, `document.querySelector(".rich a")`, "null") // a corrected URL must not keep its old target
	s.send(t, "See https://example.org/offer, www.example.org or\n\nbob@example.org.",
		map[string]string{"a[href]": "https://example.org/offer,www.example.org,bob@example.org"})
}

func (s *editorSession) testImage(t *testing.T) {
	var file strings.Builder
	if err := png.Encode(&file, image.NewGray(image.Rect(0, 0, 40, 30))); err != nil {
		t.Fatal(err)
	}
	s.compose(t)
	s.paste(t, "image/png", file.String())
	s.await(t, `document.querySelector(".rich img")?.naturalWidth===40`)
	if parts := s.send(t, "Image", map[string]string{"[src^='cid:']": "Image"}); parts["image/png"] == "" {
		t.Errorf("no image in %q", parts)
	}
}

func (s *editorSession) testLimits(t *testing.T) {
	s.compose(t)
	s.paste(t, "text/html", strings.Repeat("<blockquote>x", 200))
	s.await(t, pasteNotice+`.includes("too large")`)
	s.paste(t, "text/html", `<p style="opacity:0">HIDDEN</p>`)
	s.await(t, pasteNotice+`.includes("is hidden")`)
	s.want(t, richField+`.textContent`, "")
}

func (s *editorSession) testPlainField(t *testing.T) {
	s.compose(t)
	s.click(t, "[data-do=plain]")
	s.pasteFile(t, "word-hidden")
	s.await(t, `document.querySelector("[name=text]").value`)
	s.send(t, "We can deliver in March.\nThe price is final.", nil)
}

func (s *editorSession) testSignature(t *testing.T) {
	s.navigate(t, s.url+"/settings/mail")
	s.value(t, richField+`.focus()`)
	s.pasteFile(t, "signature")
	s.await(t, pasteNotice+`.includes("could not be pasted")`)
	s.click(t, "main button.main")
	s.await(t, text("Settings saved."))
	s.compose(t)
	s.write(t, "Hello")
	s.await(t, richField+`.textContent.includes("Hello")`)
	s.send(t, "Hello\n\n-- \nLogo\nAlice Example\nPurchasing, Example Furniture\n+1 202 555 0142 | www.example.org", map[string]string{
		"[rules], [border]":            "",
		"img[width='64'][height='64']": "Logo",
		"a":                            "+1 202 555 0142,www.example.org",
		"[style*=border-left] [color='#666666'][style*='12px']": "Purchasing, Example Furniture",
	})

	// The editor must post an untouched signature as it was shown, or it would replace another tab's.
	for _, name := range []string{"Second", "Third"} {
		s.navigate(t, s.url+"/settings/mail")
		s.value(t, `void fetch("", {method: "POST", body: new URLSearchParams({undo: 0, signature: "`+name+`\n\n  Sales  team"})}).then(() => window.posted = true)`)
		s.await(t, `window.posted`)
		s.click(t, "main button.main")
		s.await(t, `!window.posted&&`+richField+`?.textContent.includes("`+name+`")`)
	}
}
