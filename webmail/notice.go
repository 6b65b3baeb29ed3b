package webmail

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"time"

	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/storage"
)

// A notice is a flash message: the next page shows it as a toast that names what happened, and may
// offer Undo.
type notice struct {
	Text    string
	Problem bool          `json:",omitempty"` // the action failed, so the toast stays until it is dismissed
	Undo    []undoMove    `json:",omitempty"`
	Snoozed bool          `json:",omitempty"` // the moves in Undo unsnooze the messages
	Sent    *undoOffer    `json:",omitempty"` // a just-sent message, which Undo cancels
	Marked  *undoMark     `json:",omitempty"`
	Event   *undoEvent    `json:",omitempty"`
	Renamed *folderRename `json:",omitempty"` // the rename that Undo performs to restore a folder
}

// A folderRename holds the current and the new name of a folder.
type folderRename struct{ From, To string }

// An undoMove describes the move that puts messages back in their original folder.
type undoMove struct {
	Box  uint64 // the folder that the messages are now in; an ID, because names can be reused
	UIDs []storage.UIDRange
	To   string
}

const (
	noticeCookie    = "covey_note"
	maxNoticeCookie = 3500 // bytes; browsers store at most 4,096 per cookie
)

// noticeCookieOf returns the name of the notice cookie. Each mailbox has its own, because Undo would
// otherwise act on the mailbox of whichever tab shows the notice.
func noticeCookieOf(r *http.Request) string {
	if _, shared := httpd.SharedMailbox(r); shared {
		return noticeCookie + "_shared"
	}
	return noticeCookie
}

// flash stores a notice for the next page in a cookie. It omits Undo if the notice is too large.
func (v *request) flash(n notice) {
	b, err := json.Marshal(n)
	if err == nil && len(b) > maxNoticeCookie/4*3 {
		b, err = json.Marshal(notice{Text: n.Text, Problem: n.Problem})
	}
	if err != nil {
		return
	}
	v.setNoticeCookie(base64.RawURLEncoding.EncodeToString(b), 60)
}

// setNoticeCookie sets the notice cookie, or deletes it if seconds is -1.
func (v *request) setNoticeCookie(value string, seconds int) {
	http.SetCookie(v.w, &http.Cookie{
		Name: noticeCookieOf(v.r), Value: value, Path: inMailbox(v.r, "/"), MaxAge: seconds, HttpOnly: true, Secure: v.client.TLS, SameSite: http.SameSiteStrictMode,
	})
}

// takeNotice returns the notice to show, if any, and deletes its cookie. An undo-send notice stays
// until the undo period ends, because the user may open other pages during that time. The cookie
// comes from the browser and is untrusted.
func (v *request) takeNotice() *notice {
	if v.warning != nil {
		return v.warning
	}
	c, err := v.r.Cookie(noticeCookieOf(v.r))
	if err != nil || len(c.Value) > maxNoticeCookie {
		return nil
	}
	n := new(notice)
	b, err := base64.RawURLEncoding.DecodeString(c.Value)
	if err != nil || json.Unmarshal(b, n) != nil || n.Text == "" {
		n = nil
	}
	if n != nil && n.Sent != nil {
		left := n.Sent.Until - v.s.cfg.Now().Unix()
		if n.Sent.Seconds = int(min(left, int64(maxUndoDelay()/time.Second))); left <= 0 {
			n.Sent = nil
		} else if n.Sent.Stays {
			v.setNoticeCookie(c.Value, n.Sent.Seconds)
			return n
		}
	}
	v.setNoticeCookie("", -1)
	return n
}
