package console

import (
	"bytes"
	"embed"
	"fmt"
	"html/template"
	"io"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey/internal/service/brand"
	"github.com/covey-mail/covey/internal/webui"
)

//go:embed pages assets
var files embed.FS

// A renderer holds the templates and the static files. It parses each page on first use, and is
// safe for concurrent use.
type renderer struct {
	pages  map[string]func() (*template.Template, error) // by file name without .html
	assets *webui.Assets
}

var loadAssets = sync.OnceValues(func() (*webui.Assets, error) { return webui.LoadAssets(files, "assets") })

func newRenderer(now func() time.Time) (*renderer, error) {
	assets, err := loadAssets()
	if err != nil {
		return nil, err
	}
	shared := sync.OnceValues(func() (*template.Template, error) {
		return webui.Templates(assets).Funcs(templateFuncs(now)).ParseFS(files, "pages/base.html", "pages/parts.html", "pages/account-parts.html", "pages/spam-parts.html")
	})
	rd := &renderer{pages: make(map[string]func() (*template.Template, error)), assets: assets}
	names, err := fs.Glob(files, "pages/*.html")
	for _, name := range names {
		rd.pages[strings.TrimSuffix(path.Base(name), ".html")] = sync.OnceValues(func() (*template.Template, error) {
			base, err := shared()
			if err != nil {
				return nil, fmt.Errorf("parse shared templates: %w", err)
			}
			t, err := base.Clone()
			if err != nil {
				return nil, err
			}
			return t.ParseFS(files, name)
		})
	}
	return rd, err
}

// execute writes a whole page.
func (rd *renderer) execute(w io.Writer, name string, v view) error {
	t, err := rd.pages[name]()
	if err != nil {
		return err
	}
	return t.ExecuteTemplate(w, "base", v)
}

// A view is the input to a page template, where it is $.
type view struct {
	Title string
	Page  any // the data specific to that template
	Node  string
	Brand brand.Brand

	// The remaining fields are set only for a logged-in administrator.
	User, Role string
	Sections   []section
	Notice     string

	request *request
}

// May reports whether the administrator's role allows an operation of node/admin.
func (p view) May(op string) bool { return p.request.may(op) }

// CSRF returns the hidden field that every POST form needs.
func (p view) CSRF() template.HTML {
	fields := `<input type="hidden" name="` + csrfField + `" value="` + p.request.session.token.csrf() + `">`
	if id := p.request.shownAccount; id != 0 {
		fields += fmt.Sprintf(`<input type="hidden" name="%s" value="%d">`, shownAccountField, uint64(id))
	}
	return template.HTML(fields)
}

// Problem returns why the submitted form was rejected, if it was.
func (p view) Problem() string {
	if p.request.rejected == nil {
		return ""
	}
	return p.request.rejected.Text
}

// FieldProblem returns why a field of the submitted form was rejected, if it was.
func (p view) FieldProblem(name string) string { return p.request.fieldProblems[name] }

// Value returns what the administrator entered in a field of a rejected form, or else the default.
func (p view) Value(name, def string) string {
	if form := p.request.r.PostForm; p.request.rejected != nil && form.Has(name) {
		return form.Get(name)
	}
	return def
}

// Checked is like Value for a checkbox of the form that posts to path.
func (p view) Checked(path, name string, def bool) bool {
	if p.request.rejected != nil && p.request.r.URL.Path == path {
		return p.request.checked(name)
	}
	return def
}

// With returns the view with another Page, for a template that shows a part of the page.
func (p view) With(page any) view {
	p.Page = page
	return p
}

// Query returns a parameter of the page's URL.
func (p view) Query(name string) string {
	return strings.TrimSpace(p.request.r.URL.Query().Get(name))
}

// contentPolicy allows nothing but the console's own files. In particular, pages cannot use inline
// scripts or style attributes.
const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// setHeaders sets the headers of a page or download. The referrer policy is same-origin, because with
// no-referrer browsers submit forms without an origin.
func (v *request) setHeaders(contentType string) {
	h := v.w.Header()
	h.Set("Content-Type", contentType)
	h.Set("Content-Security-Policy", contentPolicy)
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
}

// show renders the template pages/NAME.html. It returns nil, so that a handler can end with it.
func (v *request) show(name, title string, page any) error {
	status := http.StatusOK
	if v.rejected != nil {
		status = v.rejected.Status
	}
	v.render(status, name, title, page)
	return nil
}

// render buffers the output, so that a template error never results in a partial page. Pages are not
// compressed: they hold the CSRF token next to text that outsiders control (BREACH).
func (v *request) render(status int, name, title string, page any) {
	p := view{Title: title, Page: page, Brand: brand.Store{Directory: v.s.cfg.Directory}.Get(), request: v}
	if v.session != nil {
		p.User, p.Role, p.Node = v.session.account.Address.String(), roleLabel(v.caller.Role), v.s.cfg.Hostname
		p.Sections, p.Notice = v.sections(), v.takeNotice()+v.notes
	}
	var b bytes.Buffer
	if err := v.s.renderer.execute(&b, name, p); err != nil {
		v.s.log.Error("cannot render page", "template", name, "err", err)
		http.Error(v.w, "cannot render the page", http.StatusInternalServerError)
		return
	}
	v.setHeaders("text/html; charset=utf-8")
	v.w.WriteHeader(status)
	_, _ = v.w.Write(b.Bytes()) // the browser may have disconnected
}
