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
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/display"
)

//go:embed pages
var pages embed.FS

// looks make pages. They are not changed once they are made.
type looks struct {
	pages map[string]*template.Template
	sums  map[string]string // see sumAssets
	zone  *time.Location
	now   func() time.Time
	zips  sync.Pool // of *gzip.Writer: each takes a MiB, far more than a page
}

// A view is what a page shows, by the template of its name.
type view struct {
	name  string
	Title string
	Page  any // of that template

	// Of somebody who is logged in.
	User    string
	Session string // tells log-ins apart, and is no secret; empty on a page without folders
	Account string // tells users apart, likewise
	Folders []folder
	Query   string // what is searched for
	Note    *note
	Quota   *quota // nil: there is none

	Zone     string // see preferences
	Language string // so too
	Settings []tab  // the pages of the settings, if this is one
	Later    int    // letters that wait for their time

	fresh bool // for a page that is open: only what may have changed
}

// Unread returns how many messages in the Inbox are.
func (v view) Unread() uint32 {
	for i := range v.Folders {
		if v.Folders[i].Name == storage.Inbox {
			return v.Folders[i].Count
		}
	}
	return 0
}

// Undone returns where Undo leads: to the search that is shown, or to the folder that has its messages again.
func (v view) Undone() string {
	if v.Query != "" {
		return href("/search", "q", v.Query)
	}
	return href("/", "folder", v.Note.Undo[0].To)
}

// A problem is why there is no page. It is an error, too, for those who know the words.
type problem struct {
	Status int
	Text   string
	User   string // who is logged in; empty: nobody
	LogIn  bool   // that would help
}

// Error implements error.
func (p problem) Error() string { return p.Text }

func newLooks(zone *time.Location, now func() time.Time) (*looks, error) {
	l := &looks{pages: make(map[string]*template.Template), zone: zone, now: now}
	sums, err := sumAssets()
	if err != nil {
		return nil, err
	}
	l.sums = sums
	base, err := template.New("").Funcs(template.FuncMap{
		"asset": func(name string) string { return assetPath + name + "?" + sums[name] },
		"icon":  icon, "when": l.when, "date": l.date, "size": size, "newID": newID, "iso": func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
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

// sumAssets returns a short sum of each file that pages refer to, for browsers to tell
// versions apart.
func sumAssets() (map[string]string, error) {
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

// show answers with a page. The browser gets all of it or an error.
func (l *looks) show(w http.ResponseWriter, r *http.Request, status int, v view) {
	var b bytes.Buffer
	whole := "base"
	if v.fresh {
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
func (l *looks) reply(w http.ResponseWriter, r *http.Request, status int, b *bytes.Buffer) {
	h := w.Header()
	h.Set("Vary", "Accept-Encoding")
	if b.Len() > 1400 && acceptsGzip(r) {
		b = l.zipped(b)
		h.Set("Content-Encoding", "gzip")
	}
	if status == http.StatusServiceUnavailable {
		h.Set("Retry-After", retryAfter)
	}
	keepOnly(r, b.Cap())
	w.WriteHeader(status)
	_, _ = w.Write(b.Bytes()) // the browser may be gone
}

// json answers a script.
func (v *visit) json(status int, value any) {
	var b bytes.Buffer
	if err := json.NewEncoder(&b).Encode(value); err != nil {
		panic(err) // a value that JSON does not have
	}
	h := v.w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	v.s.looks.reply(v.w, v.r, status, &b)
}

func (l *looks) zipped(b *bytes.Buffer) *bytes.Buffer {
	z, ok := l.zips.Get().(*gzip.Writer)
	if !ok {
		z, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed) // a level that there is
	}
	defer l.zips.Put(z)
	out := new(bytes.Buffer)
	z.Reset(out)
	_, _ = z.Write(b.Bytes()) // into memory, as Close does
	_ = z.Close()
	return out
}

func (l *looks) problem(w http.ResponseWriter, r *http.Request, p problem) {
	l.show(w, r, p.Status, view{name: "problem", Title: http.StatusText(p.Status), User: p.User, Page: p})
}

// icon refers to a picture of pages/icons.html.
func icon(name string) template.HTML {
	return template.HTML(`<svg class="icon" aria-hidden="true"><use href="#i-` + template.HTMLEscapeString(name) + `"/></svg>`)
}

// when returns a time as a list has it: as short as it is clear.
func (l *looks) when(t time.Time) string {
	t, now := t.In(l.zone), l.now().In(l.zone)
	switch {
	case t.Format(time.DateOnly) == now.Format(time.DateOnly):
		return t.Format("15:04")
	case now.Sub(t) < 300*24*time.Hour && t.Before(now.Add(24*time.Hour)):
		return t.Format("2 Jan")
	}
	return t.Format("2 Jan 2006")
}

// date returns a time in full.
func (l *looks) date(t time.Time) string { return t.In(l.zone).Format("Monday, 2 January 2006, 15:04") }

// size returns a number of octets as people read it.
func size(n int64) string {
	switch {
	case n < 1000:
		return fmt.Sprintf("%d B", n)
	case n < 1000_000:
		return fmt.Sprintf("%d KB", (n+500)/1000)
	}
	return fmt.Sprintf("%.1f MB", float64(n)/1e6)
}

// A note tells on the next page what was done, and how to undo it.
type note struct {
	Text string
	Undo []move `json:",omitempty"`
	Sent *sent  `json:",omitempty"` // a letter that can be taken back

	Renamed *renamed `json:",omitempty"` // a folder, which Undo would give its name back
}

// A renamed is a folder with another name.
type renamed struct{ From, To string }

// A move names messages of a folder, and where they go.
type move struct {
	Box  uint64 // the folder's id: another of its name has other messages
	UIDs []storage.UIDRange
	To   string
}

const (
	noteCookie = "covey_note"
	maxNote    = 3500 // octets: browsers keep 4,096 of a cookie
)

// tell keeps a note for the next page, in the browser. One with too much to undo has none.
func (v *visit) tell(n note) {
	b, err := json.Marshal(n)
	if err == nil && len(b) > maxNote/4*3 {
		b, err = json.Marshal(note{Text: n.Text})
	}
	if err != nil {
		return
	}
	v.keepNote(base64.RawURLEncoding.EncodeToString(b), 60)
}

// keepNote has the browser keep a note for some seconds; with -1 it forgets the one it has.
func (v *visit) keepNote(value string, seconds int) {
	http.SetCookie(v.w, &http.Cookie{
		Name: noteCookie, Value: value, Path: "/", MaxAge: seconds, HttpOnly: true, Secure: v.client.tls, SameSite: http.SameSiteStrictMode,
	})
}

// told returns the note for this page, once; but that of a letter that was just sent is on each page for as long as it can be taken back, for people
// look at other folders meanwhile. It comes from the browser and may say anything.
func (v *visit) told() *note {
	if v.warning != nil {
		return v.warning
	}
	c, err := v.r.Cookie(noteCookie)
	if err != nil || len(c.Value) > maxNote {
		return nil
	}
	n := new(note)
	b, err := base64.RawURLEncoding.DecodeString(c.Value)
	if err != nil || json.Unmarshal(b, n) != nil || n.Text == "" {
		n = nil
	}
	if n != nil && n.Sent != nil {
		left := n.Sent.Until - v.s.cfg.Now().Unix()
		if n.Sent.Seconds = int(min(left, int64(longestUndo/time.Second))); left <= 0 {
			n.Sent = nil
		} else if n.Sent.Stays {
			v.keepNote(c.Value, n.Sent.Seconds)
			return n
		}
	}
	v.keepNote("", -1)
	return n
}
