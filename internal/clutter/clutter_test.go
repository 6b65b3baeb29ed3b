package clutter

import (
	"strings"
	"testing"
	"unicode/utf8"
)

var stripped = []struct{ line, want string }{
	{"Garden Shop ---------- Tulips", "Garden Shop Tulips"},
	{"=====Sale===== * * * today -=-=-=-", "Sale today"},
	{"Contents ............ Tulips", "Contents Tulips"},
	{"━━━━━━■お知らせ", "お知らせ"},
	{"Track it <https://shop.example/t?id=1> or ( http://shop.example ) www.shop.example now", "Track it or now"},
	{"詳細はhttps://shop.example/aをご覧ください", "詳細は をご覧ください"},
	{"[cid:image001.png@01D9] Ann<mailto:ann@example.org>", "Ann"},
	{"Half price\u200c \u200c \u034f \u2800\u2800 \u3164 \ufeff today", "Half price today"},
}

func TestStrip(t *testing.T) {
	for _, tt := range stripped {
		if got := Strip(tt.line); got != tt.want || !In(tt.line) {
			t.Errorf("Strip(%q) = %q, want %q; In = %v", tt.line, got, tt.want, In(tt.line))
		}
	}
}

var notices = []string{
	"View in browser", "View this email in your browser.", "Web version", "View online",
	"Email not displaying correctly? View it in your browser.",
	"Having trouble viewing this email? Click here.",
	"Your email client does not support HTML.",
	"This is an HTML message, which your client cannot show.",
	"To make sure that you get our offers, add news@shop.example to your address book.",
	"Wird dieser Newsletter nicht richtig dargestellt? Klicken Sie hier.", "Im Browser ansehen", "Zur Webversion",
	"Si ce message ne s'affiche pas correctement, cliquez ici.", "Voir la version en ligne",
	"Si no puedes ver este correo, haz clic aquí.", "Ver en el navegador",
	"Não consegue visualizar este e-mail? Clique aqui.",
	"Se non visualizzi correttamente questa mail clicca qui.",
	"Bekijk deze e-mail in je browser.", "Visa i webbläsaren",
	"Jeśli wiadomość nie wyświetla się poprawnie, kliknij tutaj.",
	"Если письмо отображается некорректно, нажмите здесь.",
	"メールが正しく表示されない場合はこちら。", "如果邮件无法正常显示，请点击这里。", "메일이 제대로 보이지 않으면 여기를 클릭하세요.",
}

func TestNoticesAreRemoved(t *testing.T) {
	const offer = "Tulips are half price."
	for _, notice := range notices {
		if got := WithoutNotices(offer + " " + notice); got != offer || !In(notice) {
			t.Errorf("%q: got %q; In = %v", notice, got, In(notice))
		}
	}
	if got := WithoutNotices("View online | " + offer + " Click here."); got != offer+" Click here." {
		t.Errorf("after a notice: got %q", got)
	}
}

func TestOrdinaryTextIsKept(t *testing.T) {
	for _, text := range []string{
		"Hi Ann, did you see my email? Lunch is at noon... or later!!!",
		"I can't open this message on the phone.",
		"The shop does not show prices in the old browser.",
		"Your invoice for March is ready to view online.",
		"Please read this message before Friday.",
		"Use C++ -- or a/b, 3 - 2 = 1 --> done.",
		"Wir sehen uns morgen, die Nachricht kam nicht an.",
		"メールをありがとうございます。明日は大丈夫です。",
		"می\u200cخواهم",
	} {
		if In(text) {
			t.Errorf("%q becomes %q", text, WithoutNotices(Strip(text)))
		}
	}
}

func FuzzClutter(f *testing.F) {
	for _, tt := range stripped {
		f.Add(tt.line)
	}
	for _, notice := range notices {
		f.Add(notice)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got := WithoutNotices(Strip(text))
		if len(got) > len(text) || utf8.ValidString(text) && !utf8.ValidString(got) {
			t.Errorf("got %q", got)
		}
		for word := range strings.FieldsSeq(Strip(text)) {
			if !strings.Contains(text, word) {
				t.Errorf("%q is not in the text", word)
			}
		}
	})
}
