package console

import (
	"net/http"

	"github.com/covey-mail/covey/internal/textclean"
)

const (
	noticeCookie = "covey_console_note"
	maxNotice    = 1000 // bytes
)

// flash stores a message for the next page in a cookie. It is sealed, because other servers on the
// same host can set cookies too.
func (v *request) flash(text string) {
	v.setCookie(noticeCookie, v.session.token.seal(noticeCookie, []byte(textclean.Line(text+v.notes, maxNotice))), 60)
}

// takeNotice returns the message that flash stored, if any, and deletes it.
func (v *request) takeNotice() string {
	c, err := v.r.Cookie(noticeCookie)
	if err != nil {
		return ""
	}
	v.setCookie(noticeCookie, "", -1)
	text, _ := v.session.token.open(noticeCookie, c.Value) // empty if it is from another session
	return string(text)
}

// setCookie sets a cookie for that many seconds: 0 until the browser closes, and -1 to delete it.
// SameSite is not Strict, or links from alerts and identity providers would arrive without a session.
func (v *request) setCookie(name, value string, seconds int) {
	http.SetCookie(v.w, &http.Cookie{
		Name: name, Value: value, Path: "/", MaxAge: seconds, HttpOnly: true, Secure: v.client.TLS, SameSite: http.SameSiteLaxMode,
	})
}
