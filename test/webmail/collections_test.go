package webmail

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"
)

// A user imports a calendar, deletes it and recovers it.
func TestCalendarSettings(t *testing.T) {
	ctx := browser(t)
	base := served(t, 0)
	look := func(name, want string) {
		t.Helper()
		sees(t, ctx, `document.readyState==="complete"&&`+text(want))
		for _, width := range []int64{360, 1200} {
			do(t, ctx, chromedp.EmulateViewport(width, 1100))
			picture(t, ctx, fmt.Sprint("calendars-", name, "-", width))
			checkFit(t, ctx, name)
		}
		rules(t, ctx, name)
	}
	do(t, ctx, chromedp.Navigate(base))
	press(t, ctx, "form button.main", "user", "u0@example.org", "password", "secret")
	sees(t, ctx, text("Your inbox is empty."))

	const file = "BEGIN:VCALENDAR\nX-WR-CALNAME:Choir rehearsals and concerts\nCOLOR:#CC4400\n" +
		"BEGIN:VEVENT\nUID:1\nDTSTART:20270301T100000Z\nSUMMARY:Spring concert\nEND:VEVENT\nBEGIN:VEVENT\nSUMMARY:Summer concert\n"
	do(t, ctx, chromedp.Navigate(base+"/settings/calendars"), chromedp.Evaluate[chromedp.Void](fmt.Sprintf(
		`{const d=new DataTransfer;d.items.add(new File([%q],"choir.ics"));document.querySelector("[name=file]").files=d.files}`, file)))
	press(t, ctx, "[enctype] button")
	look("import", "Summer concert")
	press(t, ctx, ".collections .button")
	look("list", "1 item")
	press(t, ctx, ".entries li:nth-child(2) [href*=edit]")
	look("edit", "on all devices")
	press(t, ctx, ".set .check")
	press(t, ctx, "[value=delete]")
	sees(t, ctx, text("was deleted"))
	do(t, ctx, chromedp.Navigate(base+"/settings/calendars/deleted"))
	look("deleted", "Spring concert")
	press(t, ctx, "main button.main") // with the suggested time
	sees(t, ctx, text("Items recovered: 1."))
}
