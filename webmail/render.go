package webmail

import (
	"bytes"
	"compress/gzip"
	"embed"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"html/template"
	"io/fs"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/display"
)

//go:embed pages
var pages embed.FS

// renderer make pages. They are not changed once they are made.
type renderer struct {
	pages       map[string]*template.Template
	assetHashes map[string]string // see hashAssets
	zone        *time.Location
	now         func() time.Time
	gzipPool    sync.Pool // of *gzip.Writer: each takes a MiB, far more than a page
}

// A pageData is what a page shows, by the template of its name.
type pageData struct {
	name  string
	Title string
	Page  any // of that template

	// Of somebody who is logged in.
	User    string
	Session string // tells log-ins apart, and is no secret; empty on a page without folders
	Account string // tells users apart, likewise
	Folders []folder
	Query   string // what is searched for
	Note    *notice
	Quota   *quota // nil: there is none

	Zone     string // see preferences
	Language string // so too
	Settings []tab  // the pages of the settings, if this is one
	Later    int    // letters that wait for their time

	partial bool // for a page that is open: only what may have changed
}

// Unread returns how many messages in the Inbox are.
func (v pageData) Unread() uint32 {
	for i := range v.Folders {
		if v.Folders[i].Name == storage.Inbox {
			return v.Folders[i].Count
		}
	}
	return 0
}

// Undone returns where Undo leads: to the search that is shown, or to the folder that has its messages again.
func (v pageData) Undone() string {
	if v.Query != "" {
		return href("/search", "q", v.Query)
	}
	return href("/", "folder", v.Note.Undo[0].To)
}

// A userError is why there is no page. It is an error, too, for those who know the words.
type userError struct {
	Status int
	Text   string
	User   string // who is logged in; empty: nobody
	LogIn  bool   // that would help
}

// Error implements error.
func (p userError) Error() string { return p.Text }

func newRenderer(zone *time.Location, now func() time.Time) (*renderer, error) {
	l := &renderer{pages: make(map[string]*template.Template), zone: zone, now: now}
	sums, err := hashAssets()
	if err != nil {
		return nil, err
	}
	l.assetHashes = sums
	base, err := template.New("").Funcs(template.FuncMap{
		"asset": func(name string) string { return assetPath + name + "?" + sums[name] },
		"icon":  icon, "when": l.shortTime, "date": l.longTime, "size": formatSize, "newID": newID, "iso": func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
		"selection": selectionText, "part": partText,
	}).ParseFS(pages, "pages/base.html", "pages/fresh.html", "pages/icons.html")
	if err != nil {
		return nil, fmt.Errorf("read the frame of pages: %w", err)
	}
	files, err := fs.Glob(pages, "pages/*.html")
	if err != nil {
		return nil, err
	}
	for _, path := range files { // base.html, fresh.html and icons.html stand for themselves, and are never asked for
		t, err := base.Clone()
		if err == nil {
			t, err = t.ParseFS(pages, path)
		}
		if err != nil {
			return nil, fmt.Errorf("read page %s: %w", path, err)
		}
		l.pages[strings.TrimSuffix(strings.TrimPrefix(path, "pages/"), ".html")] = t
	}
	return l, nil
}

// hashAssets returns a short sum of each file that pages refer to, for browsers to tell
// versions apart.
func hashAssets() (map[string]string, error) {
	sums := make(map[string]string)
	list, err := fs.Glob(assets, "assets/*")
	for _, path := range list {
		b, rerr := assets.ReadFile(path)
		if rerr != nil {
			return nil, rerr
		}
		h := fnv.New64a()
		_, _ = h.Write(b) // never fails
		sums[strings.TrimPrefix(path, "assets/")] = fmt.Sprintf("%x", h.Sum64())
	}
	return sums, err
}

// render answers with a page. The browser gets all of it or an error.
func (l *renderer) render(w http.ResponseWriter, r *http.Request, status int, v pageData) {
	var b bytes.Buffer
	whole := "base"
	if v.partial {
		whole = "fresh"
	}
	if err := l.pages[v.name].ExecuteTemplate(&b, whole, v); err != nil {
		http.Error(w, "the page could not be made", http.StatusInternalServerError)
		return
	}
	display.Page(w.Header())
	l.reply(w, r, status, &b)
}

// reply answers with a text, compressed if that is worth it.
func (l *renderer) reply(w http.ResponseWriter, r *http.Request, status int, b *bytes.Buffer) {
	h := w.Header()
	h.Set("Vary", "Accept-Encoding")
	if b.Len() > 1400 && acceptsGzip(r) {
		b = l.compress(b)
		h.Set("Content-Encoding", "gzip")
	}
	if status == http.StatusServiceUnavailable {
		h.Set("Retry-After", retryAfter)
	}
	shrinkReservation(r, b.Cap())
	w.WriteHeader(status)
	_, _ = w.Write(b.Bytes()) // the browser may be gone
}

// writeJSON answers a script.
func (v *request) writeJSON(status int, value any) {
	var b bytes.Buffer
	if err := json.NewEncoder(&b).Encode(value); err != nil {
		panic(err) // a value that JSON does not have
	}
	h := v.w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	v.s.renderer.reply(v.w, v.r, status, &b)
}

func (l *renderer) compress(b *bytes.Buffer) *bytes.Buffer {
	z, ok := l.gzipPool.Get().(*gzip.Writer)
	if !ok {
		z, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed) // a level that there is
	}
	defer l.gzipPool.Put(z)
	out := new(bytes.Buffer)
	z.Reset(out)
	_, _ = z.Write(b.Bytes()) // into memory, as Close does
	_ = z.Close()
	return out
}

func (l *renderer) renderError(w http.ResponseWriter, r *http.Request, p userError) {
	l.render(w, r, p.Status, pageData{name: "error", Title: http.StatusText(p.Status), User: p.User, Page: p})
}

// icon refers to a picture of pages/icons.html.
func icon(name string) template.HTML {
	return template.HTML(`<svg class="icon" aria-hidden="true"><use href="#i-` + template.HTMLEscapeString(name) + `"/></svg>`)
}

// shortTime returns a time as a list has it: as short as it is clear.
func (l *renderer) shortTime(t time.Time) string {
	t, now := t.In(l.zone), l.now().In(l.zone)
	switch {
	case t.Format(time.DateOnly) == now.Format(time.DateOnly):
		return t.Format("15:04")
	case now.Sub(t) < 300*24*time.Hour && t.Before(now.Add(24*time.Hour)):
		return t.Format("2 Jan")
	}
	return t.Format("2 Jan 2006")
}

// longTime returns a time in full.
func (l *renderer) longTime(t time.Time) string {
	return t.In(l.zone).Format("Monday, 2 January 2006, 15:04")
}

// formatSize returns a number of octets as people read it.
func formatSize(n int64) string {
	switch {
	case n < 1000:
		return fmt.Sprintf("%d B", n)
	case n < 1000_000:
		return fmt.Sprintf("%d KB", (n+500)/1000)
	}
	return fmt.Sprintf("%.1f MB", float64(n)/1e6)
}

// A notice tells on the next page what was done, and how to undo it.
type notice struct {
	Text string
	Undo []undoMove `json:",omitempty"`
	Sent *undoOffer `json:",omitempty"` // a letter that can be taken back

	Renamed *folderRename `json:",omitempty"` // a folder, which Undo would give its name back
}

// A folderRename is a folder with another name.
type folderRename struct{ From, To string }

// A undoMove names messages of a folder, and where they go.
type undoMove struct {
	Box  uint64 // the folder's id: another of its name has other messages
	UIDs []storage.UIDRange
	To   string
}

const (
	userCookie      = "covey_user" // tells scripts which account is logged in
	noticeCookie    = "covey_note"
	maxNoticeCookie = 3500 // octets: browsers keep 4,096 of a cookie
)

// flash keeps a note for the next page, in the browser. One with too much to undo has none.
func (v *request) flash(n notice) {
	b, err := json.Marshal(n)
	if err == nil && len(b) > maxNoticeCookie/4*3 {
		b, err = json.Marshal(notice{Text: n.Text})
	}
	if err != nil {
		return
	}
	v.setNoticeCookie(base64.RawURLEncoding.EncodeToString(b), 60)
}

// setNoticeCookie has the browser keep a note for some seconds; with -1 it forgets the one it has.
func (v *request) setNoticeCookie(value string, seconds int) {
	http.SetCookie(v.w, &http.Cookie{
		Name: noticeCookie, Value: value, Path: "/", MaxAge: seconds, HttpOnly: true, Secure: v.client.TLS, SameSite: http.SameSiteStrictMode,
	})
}

// takeNotice returns the note for this page, once; but that of a letter that was just sent is on each page for as long as it can be taken back, for people
// look at other folders meanwhile. It comes from the browser and may say anything.
func (v *request) takeNotice() *notice {
	if v.warning != nil {
		return v.warning
	}
	c, err := v.r.Cookie(noticeCookie)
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
		if n.Sent.Seconds = int(min(left, int64(maxUndoDelay/time.Second))); left <= 0 {
			n.Sent = nil
		} else if n.Sent.Stays {
			v.setNoticeCookie(c.Value, n.Sent.Seconds)
			return n
		}
	}
	v.setNoticeCookie("", -1)
	return n
}

// show answers with a page that has the folders beside it.
func (v *request) show(name, title, here string, page any) error {
	return v.render(200, here, pageData{name: name, Title: title, Page: page})
}

// render is show for a page with more to it, and with a status.
func (v *request) render(status int, here string, p pageData) error {
	list, err := v.sidebar(here)
	if err != nil {
		return err
	}
	chosen := v.preferences()
	p.User, p.Folders, p.Query = v.account.Address.String(), list, v.r.FormValue("q")
	p.Session, p.Account = v.session.Key()[:8], strconv.FormatUint(uint64(v.account.ID), 36)
	// By this cookie a page that is open sees that somebody else has logged in from another tab.
	if c, err := v.r.Cookie(userCookie); err != nil || c.Value != p.Account {
		http.SetCookie(v.w, &http.Cookie{Name: userCookie, Value: p.Account, Path: "/", Secure: v.client.TLS, SameSite: http.SameSiteLaxMode, MaxAge: int(httpd.SessionTTL / time.Second)})
	}
	p.Later = len(v.scheduler().scheduledMessages())
	p.Zone, p.Language = chosen.Zone, chosen.Language
	if p.Quota, err = v.quota(); err != nil {
		return err
	}
	if p.partial = v.r.Method == http.MethodGet && v.r.FormValue("fresh") != ""; !p.partial {
		p.Note = v.takeNotice()
	}
	v.renderer().render(v.w, v.r, status, p)
	return nil
}

// A quota is how much an account holds of what it may.
type quota struct{ Used, Of int64 }

// Percent returns how full the account is.
func (q *quota) Percent() int64 { return min(q.Used/max(q.Of/100, 1), 100) }

// High returns from where on the user should know without asking.
func (q *quota) High() int64 { return q.Of / 5 * 4 }

// Near reports whether that much is used.
func (q *quota) Near() bool { return q.Used > q.High() }

// quota returns that of the account, nil if it has none.
func (v *request) quota() (*quota, error) {
	if v.mail.Quota() == 0 {
		return nil, nil
	}
	used, err := v.mail.Usage(v.r.Context())
	return &quota{used.Bytes, v.mail.Quota()}, err
}
