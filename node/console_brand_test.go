package node

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/service/brand"
	"github.com/covey-mail/covey/internal/service/brand/brandtest"
)

func TestConsoleSetsAndShowsTheBrand(t *testing.T) {
	t.Parallel()
	_, u := withConsole(t)
	u.logIn("alice")
	save := func(fields ...string) *consoleUser {
		return u.post("/settings", append(u.settingsForm(), fields...)...)
	}
	logo := brandtest.PNG(64, 32)
	save("logo", "logo.png").expect(422, "must be a PNG file")
	save("brand_name", "A&B", "logo", brand.DataURL(logo), "help_url", "mailto:help@example.net").expect(200, "Changes saved")
	u.get("/settings").expect(200, "· A&amp;B admin", `src="/logo.png?v=`, `href="mailto:help@example.net"`, "PNG 64x32")
	save().expect(200, "no changes")
	if u.get(brand.LogoPath).body != string(logo) {
		t.Errorf("the logo is %.40q", u.body)
	}
	save("logo", "").expect(200, "Changes saved")
	if strings.Contains(u.body, brand.LogoPath) {
		t.Error("the removed logo is still shown")
	}
}
