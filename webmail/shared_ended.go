package webmail

import (
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/i18n"
)

// accessHeader is the response header that tells a page's scripts why its shared mailbox is closed:
// "removed" or "changed".
const accessHeader = "Covey-Access"

// An endedPage is the data for the page that explains why a shared mailbox is no longer open.
type endedPage struct {
	Text      string
	ReopenURL string      // empty if the user has no access
	Fields    []formField // the message that the user was sending or saving
}

// typedFields maps the fields of the compose form that hold the user's work to their labels.
var typedFields = map[string]i18n.Text{
	"to": i18n.Text("To"), "cc": i18n.Text("Cc"), "bcc": i18n.Text("Bcc"), "subject": i18n.Text("Subject"), "text": i18n.Text("Message"),
}

// Label returns the label of one of the Fields.
func (endedPage) Label(name string) i18n.Text { return typedFields[name] }

// showAccessEnded responds to a request for a shared mailbox in which the user has no session. A
// link leads to the user's own mailbox. A form gets a page with the text that it contained.
func (s *Server) showAccessEnded(w http.ResponseWriter, r *http.Request, e *httpd.AccessError) {
	lang := delegateLanguage(r)
	page, reason := endedPage{Text: lang.T("You no longer have access to {mailbox}.", e.Mailbox.String())}, "removed"
	if e.CanReopen {
		page.Text = lang.T("Your session in {mailbox} has ended, because your access was changed or its owner logged you out.", e.Mailbox.String())
		page.ReopenURL, reason = httpd.SharedPrefix(e.Mailbox)+httpd.OpenPath, "changed"
	}
	w.Header().Set(accessHeader, reason)
	own := r.WithContext(httpd.WithoutMailbox(r.Context()))
	v := &request{s: s, w: w, r: own, client: e.Client, lang: lang}
	switch {
	case slices.Contains([]string{"/keep", "/settle", "/attach", "/alive", "/arrivals", "/people"}, r.URL.Path) || r.URL.Query().Has("fresh"):
		v.writeJSON(http.StatusForbidden, map[string]string{"error": page.Text})
	case r.Method == http.MethodPost:
		if v.admit("POST /send") == nil {
			defer v.memory.release()
			page.Fields = readTyped(v)
		}
		s.rendererFor(nil, lang).render(w, own, http.StatusForbidden, pageData{name: "ended", Title: lang.T("Shared mailbox closed"), User: e.User.String(), Page: page})
	default:
		page.Text += " " + lang.T("This is your own mailbox.")
		if e.CanReopen {
			page.Text += " " + lang.T("You can open the shared one again from the account menu.")
		}
		v.flash(notice{Text: page.Text, Problem: true})
		v.redirect("/")
	}
}

// delegateLanguage returns the language in viewCookie, because without a session no settings can be read.
func delegateLanguage(r *http.Request) *i18n.Language {
	c, err := r.Cookie(viewCookie)
	if err != nil {
		return browserLanguage(r)
	}
	options, _ := url.ParseQuery(c.Value) // malformed options are skipped
	return chosenLanguage(r, options.Get("translation"))
}

// readTyped returns what it can read of the typedFields in a compose form.
func readTyped(v *request) (fields []formField) {
	v.limitBody(v.s.cfg.MaxMessageBytes + maxForm)
	parts, err := v.r.MultipartReader()
	if err != nil {
		return nil
	}
	remaining := int64(maxForm)
	for range maxFormParts {
		part, err := parts.NextPart()
		if err != nil {
			break
		}
		if name := part.FormName(); typedFields[name] != "" {
			value, _ := io.ReadAll(io.LimitReader(part, remaining)) // some of the text is better than none
			if remaining -= int64(len(value)); len(value) > 0 {
				fields = append(fields, formField{name, strings.ToValidUTF8(string(value), "\uFFFD")})
			}
		}
	}
	return fields
}
