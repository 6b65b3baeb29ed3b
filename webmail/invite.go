package webmail

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/logon"
)

// An OpenInvite verifies the secret of a link with which the owner of an account chooses its password,
// and changes nothing. It returns the account, and a function that sets the password and uses up the
// link. Both return covey.Denied if the link does not work.
type OpenInvite func(ctx context.Context, c logon.Conn, secret string) (a directory.Account, accept func(ctx context.Context, password string) error, err error)

// An invitePage is the data for the page that such a link leads to.
type invitePage struct {
	Address   string // empty if the link could not be opened
	Token     string
	MinLength int
	Reason    string // why the request failed
	Done      bool
}

// serveInvite shows the form for a GET, which mail scanners and link previews send too. Only a POST uses
// up the link. That starts no session, so the user must then log in, with the second factor if any.
func (s *Server) serveInvite(w http.ResponseWriter, r *http.Request) {
	lang := browserLanguage(r)
	r.Body = http.MaxBytesReader(w, r.Body, maxLoginForm)
	page := invitePage{Token: r.FormValue(logon.InvitationField), MinLength: s.cfg.Directory.PasswordPolicy().MinLength}
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	conn := s.http.LogonConn(s.http.Client(r))
	conn.Protocol = "invitation"
	a, accept, err := s.cfg.OpenInvite(ctx, conn, page.Token)
	if err == nil {
		page.Address = a.Address.String()
	}
	if err == nil && r.Method == http.MethodPost {
		password := r.PostFormValue("new")
		if err = s.cfg.Directory.CheckNewPassword(ctx, a.Address, "", password); err == nil && password != r.PostFormValue("again") {
			err = covey.Errorf(covey.Invalid, "%w", covey.Bound("the passwords do not match"))
		}
		if err == nil {
			err = accept(ctx, password)
		}
		page.Done = err == nil
	}
	status := http.StatusOK
	switch kind := covey.KindOf(err); {
	case err == nil:
	case errors.Is(err, directory.ErrSuspended):
		status, page.Reason = http.StatusForbidden, lang.T(suspendedText)
	case kind == covey.Denied:
		status, page = http.StatusNotFound, invitePage{}
	case kind == covey.Invalid:
		status, page.Reason = http.StatusUnprocessableEntity, lang.Error(err, "The password contains invalid characters.")
	case kind == covey.Limit:
		status, page.Reason = http.StatusTooManyRequests, lang.T("Too many attempts. Try again in a minute.")
	case kind == covey.Unknown:
		status, page.Reason = http.StatusServiceUnavailable, lang.T("The server could not confirm that your password was saved. Try again. If the link then no longer works, log in with this password.")
	default:
		status, page.Reason = http.StatusServiceUnavailable, lang.T("The server is temporarily unavailable, and nothing was changed. Try again shortly.")
		s.log.Warn("cannot process an invitation", "err", err)
	}
	s.rendererFor(nil, lang).render(originOnly{w}, r, status, pageData{name: "invite", Title: lang.T("Choose your password"), Page: page})
}

// originOnly keeps a page's URL out of the Referer header, also of requests to this site, which a proxy
// may log. With no-referrer, browsers would submit forms without an origin.
type originOnly struct{ http.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (w originOnly) WriteHeader(status int) {
	w.Header().Set("Referrer-Policy", "strict-origin")
	w.ResponseWriter.WriteHeader(status)
}
