package webmail

import (
	"fmt"
	"testing"
)

// A page from before an upgrade has no language.js, but loads the current scripts for an inline reply.
func TestInlineReplyOnOldPage(t *testing.T) {
	ctx := browser(t)
	n, url := serve(t)
	if _, err := connect(t, n, "alice@example.org").Append("INBOX", "From: bob@example.org\r\nSubject: Lunch\r\n\r\nAt noon?\r\n"); err != nil {
		t.Fatal(err)
	}
	logIn(t, ctx, url, "alice@example.org")
	open(t, ctx, link(t, ctx, "Lunch"))
	script(t, ctx, `for(const name of ["tr","trn","composing","dateLocale"])delete window[name]`)
	press(t, ctx, "[data-key=r]")
	insert(t, ctx, "資料を添付します。")
	until(t, ctx, `document.querySelector(".inline .state").textContent.startsWith("Saved")`)
	script(t, ctx, `window.confirm=(question)=>{window.asked=question}`)
	press(t, ctx, "[formaction='/send']")
	until(t, ctx, `window.asked?.startsWith("You mentioned an attachment")`)
}

func TestSignatureAboveTranslatedQuote(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")
	for _, tt := range []struct{ own, quote string }{
		{"Siehe:\n> Zitat\n\n", "Am 3. Mai 2027 um 10:00 schrieb Ann:\n> Essen?"},
		{"Oui.\n\n", "Ann a écrit\u00a0:\n> Déjeuner ?"},
		{"はい。\n\n", "---------- 転送メッセージ ----------\n差出人: Ann"},
	} {
		open(t, ctx, url+"/write")
		press(t, ctx, "[data-do=plain]")
		script(t, ctx, fmt.Sprintf(`{
			const {from, text, answers} = document.querySelector(".letter").elements;
			answers.value = "reply";
			text.value = %q;
			from.add(new Option("Sales", "sales@example.org", false, true));
			from.selectedOptions[0].dataset.signature = "Alice";
			from.dispatchEvent(new Event("change"));
		}`, tt.own+tt.quote))
		wantValue(t, ctx, posted("text"), tt.own+"Alice\n\n"+tt.quote)
	}
}
