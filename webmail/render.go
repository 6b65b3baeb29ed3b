package webmail

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"embed"
	"encoding/json"
	"fmt"
	"html/template"
	"io"
	"io/fs"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/service/brand"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/submission"
	"github.com/covey-mail/covey/webmail/display"
)

//go:embed pages
var pages embed.FS

// pageIncludes lists, for some pages, the other pages whose templates they use.
var pageIncludes = map[string][]string{
	"pages/compose.html":            {"pages/editor.html"},
	"pages/settings-mail.html":      {"pages/editor.html"},
	"pages/settings-signature.html": {"pages/editor.html"},

	"pages/event-ask.html":  {"pages/event.html"},
	"pages/event-edit.html": {"pages/event.html"},

	"pages/list.html":    {"pages/row.html", "pages/results.html"},
	"pages/message.html": {"pages/row.html", "pages/results.html", "pages/list.html"},
	"pages/print.html":   {"pages/row.html", "pages/results.html", "pages/list.html", "pages/message.html"},
}

// A renderer executes the page templates for one time zone and language. It is safe for concurrent use.
type renderer struct {
	pages  map[string]func() (*template.Template, error)
	lang   *i18n.Language
	assets *webui.Assets
	zone   *time.Location
	now    func() time.Time
	marker timeMarker
	brand  brand.Store
}

var gzipPool sync.Pool // of *gzip.Writer; each needs about 1 MiB, far more than a page

// pageData is the input to a page template. The name field selects the template.
type pageData struct {
	name  string
	Title string
	Page  any // the data specific to that template

	Brand brand.Brand // set by the renderer

	// The remaining fields are set only for a logged-in user.
	User    string
	Session string // identifies the session to scripts; not secret, and empty on error pages
	Account string // identifies the account to scripts
	Folders []folder
	Query   string      // the text in the search box
	Options listOptions // of the list that the page shows or was opened from
	Note    *notice
	Quota   *quota // nil if the account has no quota

	Vacation *vacationBanner // nil unless the vacation reply is being sent

	Can httpd.Rights // pages leave out the controls that the user cannot use

	Mailbox string       // the address of the open mailbox, if it is not the user's own
	Prefix  string       // its URL prefix
	Shared  []sharedLink // the mailboxes that the user can switch to
	Sidebar []sharedLink // the entries for them in the sidebar, after one for the user's own mailbox if it is not open

	Zone     string // from account.Preferences
	Language string // from account.Preferences
	Pane     bool   // from account.Preferences
	Settings []tab  // set on settings pages
	Calendar bool   // link to the calendar
	Later    int    // the number of scheduled messages

	Confirm confirmation // set on pages that ask for the current password

	KeepDeleted string // how long deleted mail can be recovered, such as "7 days"; empty if it cannot

	lang    *i18n.Language // set by the renderer
	style   template.CSS   // the content of the page's only style element, if it has one
	partial bool           // render only the parts that a live update replaces
}

// Unread returns the number of unread messages in the Inbox.
func (v pageData) Unread() uint32 {
	for i := range v.Folders {
		if v.Folders[i].Name == storage.Inbox {
			return v.Folders[i].Count
		}
	}
	return 0
}

// UndoURL returns the page to show after Undo: the current search, or the messages' original
// folder.
func (v pageData) UndoURL() string {
	if v.Query != "" {
		return href("/search", "q", v.Query)
	}
	return v.Options.listURL(v.Note.Undo[0].To)
}

// A userError is an error with a status code and a message for the user. It is also the data for
// the error page.
type userError struct {
	Status int
	Text   string
	User   string // the logged-in user, if any
	LogIn  bool   // offer a link to the login page
	can    httpd.Rights
}

func (p userError) Error() string { return p.Text }

var loadAssets = sync.OnceValues(func() (*webui.Assets, error) { return webui.LoadAssets(assets, "assets") })

// newRenderer returns the English renderer.
func newRenderer(zone *time.Location, now func() time.Time) (*renderer, error) {
	static, err := loadAssets()
	if err != nil {
		return nil, err
	}
	return (&renderer{assets: static, zone: zone, now: now, marker: newTimeMarker()}).variant(nil), nil
}

// variant returns a renderer for a language. It parses each page on first use.
func (rd *renderer) variant(lang *i18n.Language) *renderer {
	rd = &renderer{pages: make(map[string]func() (*template.Template, error)), assets: rd.assets, zone: rd.zone, lang: lang, now: rd.now, marker: rd.marker, brand: rd.brand}
	shared := sync.OnceValues(func() (*template.Template, error) {
		base := webui.Templates(rd.assets).Funcs(lang.Funcs()).Funcs(template.FuncMap{
			"when": rd.marker.short, "date": rd.marker.long, "newID": submission.NewID, "iso": func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
			"selection": selectionText, "part": folderUIDsText, "people": peopleText, "textColors": textColors, "editorScripts": editorScripts,
			"scriptTexts": sync.OnceValue(func() string { return lang.ForScripts(scriptSource()) }),
		})
		return rd.extend(base, "pages/base.html", "pages/fresh.html", "pages/confirm.html")
	})
	files, _ := fs.Glob(pages, "pages/*.html") // the pattern is valid
	for _, path := range files {               // also matches the shared templates, which is harmless
		name := strings.TrimSuffix(strings.TrimPrefix(path, "pages/"), ".html")
		rd.pages[name] = sync.OnceValues(func() (*template.Template, error) {
			base, err := shared()
			if err != nil {
				return nil, err
			}
			return rd.extend(base, append(pageIncludes[path], path)...)
		})
	}
	return rd
}

// extend returns a copy of base that also has the translated templates of some files.
func (rd *renderer) extend(base *template.Template, paths ...string) (*template.Template, error) {
	t, err := base.Clone()
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		source, err := pages.ReadFile(path)
		if err == nil {
			_, err = t.New(path).Parse(rd.lang.Template(string(source)))
		}
		if err != nil {
			return nil, fmt.Errorf("parse template %s: %w", path, err)
		}
	}
	return t, nil
}

// execute writes one template of a page.
func (rd *renderer) execute(w io.Writer, layout string, v pageData) error {
	t, err := rd.pages[v.name]()
	if err != nil {
		return err
	}
	v.lang, v.Brand = rd.lang, rd.brand.Get()
	return t.ExecuteTemplate(timeWriter{w, rd}, layout, v)
}

// render writes a page. It buffers the output, so a template error never results in a partial page.
func (rd *renderer) render(w http.ResponseWriter, r *http.Request, status int, v pageData) {
	var b bytes.Buffer
	layout := "base"
	if v.partial {
		layout = "fresh"
	}
	if mailbox, ok := httpd.SharedMailbox(r); !ok {
		v.Can = httpd.Rights{Own: true, Change: true, Send: true}
	} else if v.User != "" {
		v.Mailbox, v.Prefix = mailbox.String(), httpd.SharedPrefix(mailbox)
	}
	if err := rd.execute(&b, layout, v); err != nil {
		http.Error(w, "cannot render the page", http.StatusInternalServerError)
		return
	}
	if v.Prefix != "" {
		b = *bytes.NewBuffer(prefixLinks(b.Bytes(), template.HTMLEscapeString(v.Prefix)))
	}
	display.Page(w.Header())
	if v.style != "" {
		allowStyle(w.Header(), v.style)
	}
	rd.reply(w, r, status, &b)
}

// reply writes a buffered response, compressed if it is larger than one packet.
func (rd *renderer) reply(w http.ResponseWriter, r *http.Request, status int, b *bytes.Buffer) {
	h := w.Header()
	h.Set("Vary", "Accept-Encoding, Accept-Language")
	if b.Len() > 1400 && webui.AcceptsGzip(r) {
		b = rd.compress(b)
		h.Set("Content-Encoding", "gzip")
	}
	if status == http.StatusServiceUnavailable {
		h.Set("Retry-After", retryAfter)
	}
	shrinkReservation(r, b.Cap())
	w.WriteHeader(status)
	_, _ = w.Write(b.Bytes()) // the browser may have disconnected
}

func (v *request) writeJSON(status int, value any) {
	var b bytes.Buffer
	if err := json.NewEncoder(&b).Encode(value); err != nil {
		panic(err) // a bug: the type cannot be encoded
	}
	h := v.w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	v.s.renderer.reply(v.w, v.r, status, &b)
}

func (rd *renderer) compress(b *bytes.Buffer) *bytes.Buffer {
	z, ok := gzipPool.Get().(*gzip.Writer)
	if !ok {
		z, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
	}
	defer gzipPool.Put(z)
	out := new(bytes.Buffer)
	z.Reset(out)
	_, _ = z.Write(b.Bytes()) // writing to a buffer cannot fail
	_ = z.Close()
	return out
}

// statusTitles has the headings of error pages.
var statusTitles = map[int]i18n.Text{
	http.StatusBadRequest:            i18n.Text("Bad Request"),
	http.StatusUnauthorized:          i18n.Text("Unauthorized"),
	http.StatusForbidden:             i18n.Text("Forbidden"),
	http.StatusNotFound:              i18n.Text("Not Found"),
	http.StatusConflict:              i18n.Text("Conflict"),
	http.StatusRequestEntityTooLarge: i18n.Text("Request Entity Too Large"),
	http.StatusRequestURITooLong:     i18n.Text("Request URI Too Long"),
	http.StatusUnprocessableEntity:   i18n.Text("Unprocessable Entity"),
	http.StatusTooManyRequests:       i18n.Text("Too Many Requests"),
	http.StatusInternalServerError:   i18n.Text("Internal Server Error"),
	http.StatusServiceUnavailable:    i18n.Text("Service Unavailable"),
	http.StatusInsufficientStorage:   i18n.Text("Insufficient Storage"),
}

func (rd *renderer) renderError(w http.ResponseWriter, r *http.Request, p userError) {
	title := cmp.Or(statusTitles[p.Status], i18n.Text("Error"))
	rd.render(w, r, p.Status, pageData{name: "error", Title: rd.lang.T(title), User: p.User, Can: p.can, Page: p})
}

// shortTime formats t for a message list: the time of day for today, and otherwise the date.
func (rd *renderer) shortTime(t time.Time) string {
	t, now := t.In(rd.zone), rd.now().In(rd.zone)
	switch {
	case t.Format(time.DateOnly) == now.Format(time.DateOnly):
		return t.Format("15:04")
	case now.Sub(t) < 300*24*time.Hour && t.Before(now.Add(24*time.Hour)):
		return rd.lang.Date(t, i18n.DayMonth)
	}
	return rd.lang.Date(t, i18n.ShortDate)
}

// longTime formats t with the weekday, date and time.
func (rd *renderer) longTime(t time.Time) string {
	return rd.lang.Date(t.In(rd.zone), i18n.LongDateTime)
}

// userCookie tells the page's JavaScript which account is logged in.
const userCookie = "covey_user"

// show renders a page with the folder sidebar. The current parameter is the folder to highlight.
func (v *request) show(name, title, current string, page any) error {
	return v.render(200, current, pageData{name: name, Title: title, Page: page})
}

// Is reports whether the page has the given template.
func (p pageData) Is(name string) bool { return p.name == name }

// render is like show, but takes a status code and a partly filled pageData.
func (v *request) render(status int, current string, p pageData) error {
	list, err := v.sidebar(current)
	if err != nil {
		return err
	}
	prefs := v.preferences()
	p.User, p.Folders, p.Query = v.account.Actor().Address.String(), list, v.r.FormValue("q")
	p.Session, p.Account = v.session.Key()[:8], strconv.FormatUint(uint64(v.account.Actor().ID), 36)
	// This cookie lets an open page notice that a different user has logged in from another tab.
	if c, err := v.r.Cookie(userCookie); err != nil || c.Value != p.Account {
		http.SetCookie(v.w, &http.Cookie{Name: userCookie, Value: p.Account, Path: "/", Secure: v.client.TLS, SameSite: http.SameSiteLaxMode, MaxAge: int(httpd.SessionTTL / time.Second)})
	}
	if v.canSwitch && v.account.Delegate == nil {
		saveViewOptions(v, prefs)
	}
	p.Can = v.session.Can()
	p.Options = listOptionsOf(v)
	p.Calendar = v.s.hasCalendar()
	p.Later = len(v.scheduler().scheduledMessages())
	p.KeepDeleted = periodText(v.lang, v.mail.KeepDeleted())
	p.Zone, p.Language, p.Pane = prefs.Zone, scriptLocale(v), prefs.Pane
	if p.Quota, err = v.quota(); err != nil {
		return err
	}
	if p.partial = v.r.Method == http.MethodGet && v.r.FormValue("fresh") != ""; !p.partial {
		p.Note, p.Vacation = v.takeNotice(), settingsHandler{v}.vacationBanner()
	}
	if p.Shared, p.Sidebar, err = sharedLinks(v); err != nil {
		return err
	}
	v.renderer().render(v.w, v.r, status, p)
	return nil
}

// A quota holds an account's usage and limit in bytes.
type quota struct{ Used, Limit int64 }

// Percent returns the usage as a percentage, at most 100.
func (q *quota) Percent() int64 { return min(q.Used/max(q.Limit/100, 1), 100) }

// High returns the usage above which pages show a warning.
func (q *quota) High() int64 { return q.Limit / 5 * 4 }

// Near reports whether the account is close to its quota, that is, above High.
func (q *quota) Near() bool { return q.Used > q.High() }

// quota returns the account's quota, or nil if it is unlimited.
func (v *request) quota() (*quota, error) {
	if v.mail.Quota() == 0 {
		return nil, nil
	}
	used, err := v.mail.Usage(v.r.Context())
	return &quota{used.Bytes, v.mail.Quota()}, err
}
