package webmail

import (
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/httpd"
)

// viewCookie carries a user's view options from their own mailbox to those that are shared with them.
// The node that serves a shared mailbox cannot read them, because they may be in another shard.
const viewCookie = "covey_view"

// viewOptions returns the preferences that belong to the reader rather than to the mailbox.
func viewOptions(p *account.Preferences) map[string]*bool {
	return map[string]*bool{"conversations": &p.Conversations, "pane": &p.Pane, "dark": &p.Dark, "plain": &p.Plain}
}

// saveViewOptions sets viewCookie from the user's own preferences, unless it is up to date.
func saveViewOptions(v *request, p account.Preferences) {
	values := url.Values{"user": {decimal(v.account.ID)}, "translation": {p.Translation}}
	for name, on := range viewOptions(&p) {
		values.Set(name, strconv.FormatBool(*on))
	}
	if c, err := v.r.Cookie(viewCookie); err != nil || c.Value != values.Encode() {
		http.SetCookie(v.w, &http.Cookie{
			Name: viewCookie, Value: values.Encode(), Path: "/", Secure: v.client.TLS, HttpOnly: true,
			SameSite: http.SameSiteLaxMode, MaxAge: int(httpd.SessionTTL / time.Second),
		})
	}
}

// applyViewOptions copies the options in viewCookie to p, if the cookie is that of the logged-in user.
func applyViewOptions(v *request, p *account.Preferences) {
	p.Translation = "" // the delegate may not speak the owner's language
	c, err := v.r.Cookie(viewCookie)
	if err != nil {
		return
	}
	values, err := url.ParseQuery(c.Value)
	if err != nil || values.Get("user") != decimal(v.account.Actor().ID) {
		return
	}
	p.Translation = values.Get("translation")
	for name, on := range viewOptions(p) {
		*on = values.Get(name) == "true"
	}
}
