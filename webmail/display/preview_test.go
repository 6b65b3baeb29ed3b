package display

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/message"
)

var quotedPreviews = []struct{ name, media, body, want string }{
	{"attribution", "plain", "Yes.\n\nOn Mon, 3 May 2027 at 10:00, Ann <a@x.org> wrote:\n> Lunch?\n", "Yes."},
	{"wrapped attribution", "plain", "Yes.\n\nOn Mon, May 3, 2027 at 10:00 AM Ann Bell <\na@x.org> wrote:\n\n> Lunch?\n", "Yes."},
	{"date above the attribution", "plain", "On 4 May, yes.\nOn 3 May, Ann wrote:\n> Lunch?\n", "On 4 May, yes."},
	{"no attribution", "plain", "Yes.\n> Lunch?\nBob\n", "Yes."},
	{"no quote marks", "plain", "Yes.\n\nOn 3 May 2027, Ann wrote:\nLunch?\n", "Yes."},
	{"German", "plain", "Ja.\n\nAm 03.05.27 um 10:00 schrieb Ann Bell:\n> Essen?\n", "Ja."},
	{"French", "plain", "Oui.\n\nLe 3 mai 2027, Ann a écrit :\n> Déjeuner ?\n", "Oui."},
	{"Japanese", "plain", "はい。\n\n2027年5月3日(月) 10:00 Ann <a@x.org>:\n> 昼?\n", "はい。"},
	{"Polish", "plain", "Tak.\n\npon., 3 maj 2027 o 10:00 Ann <a@x.org>\nnapisał(a):\n> Obiad?\n", "Tak."},
	{"Korean", "plain", "네.\n\n27. 5. 3. 10:00에 Ann 이(가) 쓴 글:\n> 점심?\n", "네."},
	{"French Outlook", "plain", "Oui.\n\nDe\u00a0: Ann\nEnvoyé\u00a0: lundi\nÀ\u00a0: Bob\n", "Oui."},
	{"Japanese forward", "plain", "はい。\n\n-------- 転送メッセージ --------\n件名: 昼\n", "はい。"},
	{"German forward", "plain", "Ja.\n\nAnfang der weitergeleiteten Nachricht:\n\nVon: Ann\n", "Ja."},
	{"Outlook", "plain", "Yes.\n\n________________________________\nFrom: Ann\nSent: Monday\nTo: Bob\n\nLunch?\n", "Yes."},
	{"original message", "plain", "Yes.\n-----Original Message-----\nLunch?\n", "Yes."},
	{"forward", "plain", "See below.\n\n---------- Forwarded message ---------\nFrom: Ann\n", "See below."},
	{"reply below the quote", "plain", "Ann wrote:\n" + strings.Repeat("> Lunch?\n", 200) + "\nYes.\n\n> Where?\nHere.\n", "Yes."},
	{"only a quote", "plain", "> Lunch?\n", "Lunch?"},
	{"comparison", "plain", "If a > b, stop.\n", "If a > b, stop."},
	{"not an attribution", "plain", "This is what I wrote:\nchapter 3\n", "This is what I wrote: chapter 3"},
	{"not a header", "plain", "The trip\nFrom: Leeds\nby train\n", "The trip From: Leeds by train"},
	{"Gmail", "html", `<div>Yes.</div><div class="gmail_quote"><div class="gmail_attr">On Mon, Ann wrote:<br></div><blockquote>Lunch?</blockquote></div>`, "Yes."},
	{"Apple Mail", "html", `Yes.<br><blockquote type="cite">On 3 May 2027, Ann wrote:<br>Lunch?</blockquote>`, "Yes."},
	{"blockquote", "html", `<p>Yes.</p><p>On Monday, Ann wrote:</p><blockquote>Lunch?</blockquote><p>Bob</p>`, "Yes."},
	{"attribution outside the quote", "html", `<p>Yes.</p><div>On Monday, Ann wrote:</div><blockquote type="cite">Lunch?</blockquote>`, "Yes."},
	{"Outlook HTML", "html", `<p>Yes.</p><hr><div id="divRplyFwdMsg"><b>From:</b> Ann</div><div>Lunch?</div>`, "Yes."},
	{"cut in a character", "plain", "x" + strings.Repeat("日", previewText), "x" + strings.Repeat("日", 66)},
}

func TestPreviewStopsAtQuote(t *testing.T) {
	for _, tt := range quotedPreviews {
		m := parse(t, "Subject: Re: Lunch\nContent-Type: text/"+tt.media+"; charset=utf-8\n\n"+tt.body)
		if got, err := Preview(Choose(m.sum, Want{}), m.src); err != nil || got != tt.want || !MayQuote(m.sum) {
			t.Errorf("%s: got %q, %v; want %q", tt.name, got, err, tt.want)
		}
	}
	if MayQuote(parse(t, "Subject: Lunch\n\nAt noon?\n").sum) {
		t.Error("a new message without a quote would be read for its preview")
	}
}

var clutteredPreviews = []struct{ name, media, body, want string }{
	{"rules and URLs", "plain", "Garden Shop\n===========\nhttps://shop.example/a\n\nYour parcel is here.\n", "Garden Shop Your parcel is here."},
	{"wrapped notice", "plain", "If this email is not displayed\ncorrectly, go to\nhttps://shop.example/a\n\nTulips are in.\n", "Tulips are in."},
	{"notice above the text", "plain", "View this email in your browser (https://shop.example/a)\nTulips are in.\n", "Tulips are in."},
	{"signed", "plain", "-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA256\n\nTulips are in.\n", "Tulips are in."},
	{"only a URL", "plain", "https://shop.example/a\n", "https://shop.example/a"},
	{"only an emoji", "plain", "👍\n", "👍"},
	{"opening line", "html", `<div style="display:none">Half price&zwnj;&nbsp;&#847; &#10240; &shy;</div><p>Tulips are in.</p>`, "Half price Tulips are in."},
	{"repeated opening line", "html", `<div style="display:none">Half price</div><h1>Half price</h1><p>Tulips are in.</p>`, "Half price Tulips are in."},
	{"layout for phones", "html", `<p>Tulips are in.</p><div style="DISPLAY: none"><div>Menu</div>Close</div><p>Roses too.</p>`, "Tulips are in. Roses too."},
	{"notice in the next cell", "html", `<table><tr><td>Half price<td>Can't see this email? <a href="https://shop.example/">Click here</a></table>`, "Half price"},
	{"link in an unknown language", "html", `<p><a href="https://shop.example/">Avaa selaimessa</a></p><p>Tulppaanit ovat täällä.</p>`, "Tulppaanit ovat täällä."},
	{"menu", "html", `<a href="https://shop.example/1">Bulbs</a> | <a href="https://shop.example/2">Garden tools</a> | <a href="https://shop.example/3">Gift vouchers</a><p>Tulips are in.`, "Tulips are in."},
	{"headline", "html", `<h1><a href="https://shop.example/">The tulips have arrived from Holland</a></h1><p>Order <a href="https://shop.example/">now</a>`, "The tulips have arrived from Holland Order now"},
	{"long style sheet", "html", "<style>" + strings.Repeat("p { margin: 0 }\n", previewHTML/10) + "</style><p>Tulips are in.", "Tulips are in."},
}

func TestPreviewLeavesOutClutter(t *testing.T) {
	for _, tt := range clutteredPreviews {
		m := parse(t, "Content-Type: text/"+tt.media+"; charset=utf-8\n\n"+tt.body)
		if got, err := Preview(Choose(m.sum, Want{}), m.src); err != nil || got != tt.want {
			t.Errorf("%s: got %q, %v; want %q", tt.name, got, err, tt.want)
		}
	}
}

func TestPreviewOfAReplyKeepsLinksAndAdvice(t *testing.T) {
	m := parse(t, "In-Reply-To: <1@example.org>\nContent-Type: text/html\n\n"+`<p><a href="https://docs.example/1">Budget</a><p>Open it in your browser.<p>Ann`)
	if got, err := Preview(Choose(m.sum, Want{}), m.src); err != nil || got != "Budget Open it in your browser. Ann" {
		t.Errorf("got %q, %v", got, err)
	}
}

// If this fails after a catalog has changed, the patterns in introduction.go lack one of its words.
func TestPreviewStopsAtTranslatedQuote(t *testing.T) {
	for _, lang := range i18n.All() {
		for _, date := range []string{"", "Date: Mon, 3 May 2027 10:00:00 +0000\n"} {
			original := parse(t, date+"From: Ann <a@x.org>\n\nLunch?\n")
			shown := Choose(original.sum, Want{})
			shown.Language = lang.Tag()
			for _, how := range []How{Reply, Forward} {
				quote, _, err := Quote(shown, original.src, how, nil)
				if err != nil {
					t.Fatal(err)
				}
				m := parse(t, "Content-Type: text/plain; charset=utf-8\n\nYes.\n\n"+quote)
				if got, err := Preview(Choose(m.sum, Want{}), m.src); err != nil || got != "Yes." {
					t.Errorf("%s: got %q, %v", lang.Tag(), got, err)
				}
			}
		}
	}
}

func FuzzPreview(f *testing.F) {
	for _, tt := range slices.Concat(quotedPreviews, clutteredPreviews) {
		f.Add(tt.media, tt.body)
	}
	f.Fuzz(func(t *testing.T, media, body string) {
		m := parse(t, "Content-Type: text/"+media+"\n\n"+body)
		if got, err := Preview(Choose(m.sum, Want{}), m.src); err != nil || len(got) > message.MaxPreview || !utf8.ValidString(got) {
			t.Errorf("got %q, %v", got, err)
		}
	})
}
