package console

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/node/control"
)

// Limits on the body of a POST request, in bytes.
const (
	maxPublicForm = 16 << 10
	maxForm       = 4 << 20 // enough for an import file, which the preview resubmits in base64
)

// A request is one request for a page, with its administrator.
type request struct {
	s      *Server
	w      http.ResponseWriter
	r      *http.Request
	ctx    context.Context // carries the caller, once there is one
	client httpd.Client

	session *session // nil on public routes
	caller  control.Caller

	notes string // the notices of the operations so far, for the next page that is shown

	shownAccount covey.AccountID // the account whose page is being shown, if any; see sameAccount

	rejected      *userError        // set while a form is shown again after an error
	fieldProblems map[string]string // why each field of that form was rejected, by name; may be nil
}

// A userError is an error with a status code and a message for the administrator.
type userError struct {
	Status int
	Text   string
}

func (e userError) Error() string { return e.Text }

func invalid(text string) error { return userError{http.StatusUnprocessableEntity, text} }

var (
	errForbidden = userError{http.StatusForbidden, "Your role does not allow this."}
	errNoPage    = userError{http.StatusNotFound, "This page does not exist."}
	errNoAction  = userError{http.StatusBadRequest, "Unknown action. Go back, reload the page and try again."}
)

func (s *Server) newRequest(w http.ResponseWriter, r *http.Request) *request {
	return &request{s: s, w: w, r: r, ctx: r.Context(), client: ClientOf(r.Context())}
}

func (s *Server) serveRoute(rt route, w http.ResponseWriter, r *http.Request) {
	v := s.newRequest(w, r)
	if err := v.admit(rt); errors.Is(err, errNoSession) {
		v.redirectToLogin()
		return
	} else if err != nil {
		v.fail(err)
		return
	}
	if rt.access == administrators && v.session.mustEnroll {
		v.redirect(twoFactorPath)
		return
	}
	err := rt.handle(v)
	if err != nil && rt.form != nil {
		v.rejected = new(v.explain(err))
		if rt.form(v) == nil {
			return
		}
		err, v.rejected = *v.rejected, nil
	}
	if err != nil {
		v.fail(err)
	}
}

// admit checks the session, the role and the CSRF token, and parses the form.
func (v *request) admit(rt route) error {
	limit := int64(maxPublicForm)
	if rt.access != public {
		if err := v.authenticate(); err != nil {
			return err
		}
		limit = maxForm
	}
	if rt.op != "" && !v.may(rt.op) {
		return errForbidden
	}
	if err := v.parseForm(limit); err != nil {
		return err
	}
	if rt.access != public && v.r.Method == http.MethodPost && !v.session.token.validCSRF(v.r.PostForm.Get(csrfField)) {
		return userError{http.StatusForbidden, "This form is from an earlier session, so nothing was changed. Go back, reload the page and try again."}
	}
	return nil
}

func (v *request) parseForm(limit int64) error {
	v.r.Body = http.MaxBytesReader(v.w, v.r.Body, limit)
	err := v.r.ParseForm()
	if err == nil && v.r.Method == http.MethodPost {
		// The body is no larger than the memory limit, so nothing is spooled to disk.
		if err = v.r.ParseMultipartForm(limit); errors.Is(err, http.ErrNotMultipart) {
			err = nil
		}
	}
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return userError{http.StatusRequestEntityTooLarge, "The form or file is too large."}
	case err != nil:
		return userError{http.StatusBadRequest, "The request is malformed."}
	}
	// The read deadline is meant for the body, but would also cancel a long operation.
	_ = http.NewResponseController(v.w).SetReadDeadline(time.Time{})
	return nil
}

// field returns a form field or query parameter without surrounding spaces.
func (v *request) field(name string) string { return strings.TrimSpace(v.r.Form.Get(name)) }

// checked reports whether a checkbox was checked.
func (v *request) checked(name string) bool { return v.r.Form.Get(name) != "" }

func (v *request) redirect(to string) { http.Redirect(v.w, v.r, to, http.StatusSeeOther) }

// done ends a successful POST: it redirects to a page that shows the notice.
func (v *request) done(to, notice string) error {
	v.flash(notice)
	v.redirect(to)
	return nil
}

// fail shows the error page.
func (v *request) fail(err error) {
	e := v.explain(err)
	v.render(e.Status, "error", http.StatusText(e.Status), e)
}

// explain converts an error to what the administrator sees. The text of an internal error is only
// logged.
func (v *request) explain(err error) userError {
	if e, ok := errors.AsType[userError](err); ok {
		return e
	}
	status := http.StatusInternalServerError
	switch covey.KindOf(err) {
	case covey.Invalid, covey.TooBig, covey.OverQuota, covey.Loop, covey.Limit:
		status = http.StatusUnprocessableEntity
	case covey.NotFound:
		status = http.StatusNotFound
	case covey.Exists, covey.Conflict, covey.InUse:
		status = http.StatusConflict
	case covey.Denied:
		status = http.StatusForbidden
	case covey.Unknown, covey.Unavailable, covey.DiskFull:
		status = http.StatusServiceUnavailable
	}
	if status >= http.StatusInternalServerError && v.ctx.Err() == nil {
		v.s.log.Warn("request failed", "path", v.r.URL.Path, "err", err)
	}
	return userError{status, sentence(textclean.Line(control.Message(err), 1000))}
}

// link returns a URL with query parameters, given as pairs of name and value. Empty values are left
// out.
func link(path string, pairs ...string) string {
	q := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			q.Set(pairs[i], pairs[i+1])
		}
	}
	if len(q) == 0 {
		return path
	}
	return path + "?" + q.Encode()
}
