package webmail

import (
	"testing"

	"github.com/covey-mail/covey/node"
)

// Alice shares her calendar with Ann, who leaves it.
func TestCalendarSharing(t *testing.T) {
	alice, ann := browser(t), browser(t)
	_, url := serve(t, func(*node.Config) {})
	logIn(t, alice, url, "alice@example.org")
	open(t, alice, url+"/settings/calendars")
	rules(t, alice, "calendars")
	press(t, alice, `.entries [href*="sharing"]`)
	shown(t, alice, "not shared with anyone")
	press(t, alice, "form.set button.main", "delegate", "ann@example.org", "access", "edit", "old", "secret")
	shown(t, alice, "Settings saved")
	rules(t, alice, "calendar sharing")

	logIn(t, ann, url, "ann@example.org")
	open(t, ann, url+"/settings/calendars/sharing")
	shown(t, ann, "alice@example.org")
	press(t, ann, "[name=end]")
	shown(t, ann, "Access removed")
}
