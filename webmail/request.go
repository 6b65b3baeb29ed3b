package webmail

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/mailbox"
)

// A request is one request of somebody who is logged in, on the node that has the mail.
type request struct {
	s       *Server
	w       http.ResponseWriter
	r       *http.Request
	session httpd.Session
	client  httpd.Client
	account directory.Account
	mail    *mailbox.Account

	folderCache []mailbox.Folder // see boxes
	userCache   *account.User    // see user
	wantsJSON   bool             // a script asks, and not a person: errors are JSON
	warning     *notice
	memory      allowance
}

// serveAccount answers a request for an account. An error means that nothing was done or answered,
// and that another node may do it.
func (s *Server) serveAccount(w http.ResponseWriter, r *http.Request, claim *httpd.Claim) error {
	if strings.HasPrefix(r.URL.Path, assetPath) {
		s.serveLocalAsset(w, r)
		return nil
	}
	limiter := s.pageLimiter
	if r.URL.Path == "/file" || r.URL.Path == "/picture" { // a page may have many pictures, and a slow line: others do not wait for them
		limiter = s.downloadLimiter
	}
	release, ok := limiter.acquire(r.Context(), claim.AccountID())
	if !ok {
		s.renderer.renderError(w, r, userError{Status: http.StatusTooManyRequests, Text: "Too much at a time. Wait a moment."})
		return nil
	}
	defer release()
	session, err := claim.Verify(r.Context(), w)
	if err != nil {
		return err
	}
	v := &request{s: s, w: w, r: r, session: session, client: session.Client, account: session.Account, mail: session.Mail}
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	route := method + " " + r.URL.Path
	do, ok := routes[route]
	if !ok {
		v.showError(http.StatusNotFound, "There is no such page.")
		return nil
	}
	if err := v.admit(route); err != nil {
		v.fail(err)
		return nil
	}
	defer v.memory.release()
	if err := do(v); err != nil {
		v.fail(err)
	}
	return nil
}

// fail tells the user of an error, which is made into words here alone.
func (v *request) fail(err error) {
	if v.r.Context().Err() != nil {
		return // nobody listens
	}
	var p userError
	if errors.As(err, &p) {
		v.showError(p.Status, p.Text)
		return
	}
	if errors.Is(err, account.ErrUpgrading) {
		v.showError(http.StatusServiceUnavailable, "This feature will be available once the server upgrade is complete. Try again later.")
		return
	}
	if errors.Is(err, memory.ErrExhausted) {
		v.showError(http.StatusServiceUnavailable, "The server is busy. Try again in a few seconds.")
		return
	}
	status, text := http.StatusInternalServerError, "Something went wrong here. It was noted; try again."
	switch covey.KindOf(err) {
	case covey.NotFound:
		status, text = http.StatusNotFound, "That is not there any more. It may have been moved or deleted by another program."
	case covey.Invalid:
		status, text = http.StatusBadRequest, covey.BoundOf(err, "That request makes no sense.")
	case covey.Exists:
		status, text = http.StatusConflict, "There is one with that name already."
	case covey.Denied:
		status, text = http.StatusForbidden, "You may not do that."
	case covey.OverQuota:
		status, text = http.StatusInsufficientStorage, "Your mailbox is full. Delete something, and empty the Trash."
	case covey.TooBig:
		status, text = http.StatusRequestEntityTooLarge, covey.BoundOf(err, "That is too large.")
	case covey.Limit:
		status, text = http.StatusTooManyRequests, covey.BoundOf(err, "That is too much.")
	case covey.Conflict:
		status, text = http.StatusConflict, "That was changed meanwhile. Look again."
	case covey.Unavailable, covey.InUse:
		status, text = http.StatusServiceUnavailable, "That was not done: your mail cannot be reached at the moment. Try again."
	case covey.Unknown:
		status, text = http.StatusServiceUnavailable, "It is not known whether that was done. Try again: nothing is done twice."
	case covey.DiskFull:
		status, text = http.StatusInsufficientStorage, "The server has no room. Reading and deleting work."
	}
	if status == http.StatusInternalServerError || covey.KindOf(err) == covey.Corrupt {
		v.s.log.Error("request failed", "account", v.account.Address.String(), "path", v.r.URL.Path, "err", err)
	}
	v.showError(status, text)
}

func (v *request) showError(status int, text string) {
	if v.wantsJSON {
		v.writeJSON(status, map[string]string{"error": text})
		return
	}
	v.s.renderer.renderError(v.w, v.r, userError{Status: status, Text: text, User: v.account.Address.String()})
}

// redirect has the browser go on to another page, after a change.
func (v *request) redirect(path string) { http.Redirect(v.w, v.r, path, http.StatusSeeOther) }

const (
	maxAccountRequests   = 8                // requests of an account at a time, and as many for files
	requestQueueTimeout  = 15 * time.Second // for which another one waits
	downloadQueueTimeout = time.Minute      // likewise for a file
)

// keyedLimiter bound what is done at a time for one of many, such as an account.
type keyedLimiter[K comparable] struct {
	limit   int
	timeout time.Duration // for one
	mu      sync.Mutex    // guards open
	entries map[K]*limiterEntry
}

func newKeyedLimiter[K comparable](limit int, wait time.Duration) *keyedLimiter[K] {
	return &keyedLimiter[K]{limit: limit, timeout: wait, entries: make(map[K]*limiterEntry)}
}

type limiterEntry struct {
	slots chan struct{} // a token for each request under way
	refs  int           // and those that wait; turns.mu guards it
}

// acquire waits for a turn. The caller says when it is over.
func (t *keyedLimiter[K]) acquire(ctx context.Context, id K) (release func(), ok bool) {
	t.mu.Lock()
	one := t.entries[id]
	if one == nil {
		one = &limiterEntry{slots: make(chan struct{}, t.limit)}
		t.entries[id] = one
	}
	one.refs++
	t.mu.Unlock()
	forget := func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if one.refs--; one.refs == 0 {
			delete(t.entries, id)
		}
	}
	timer := time.NewTimer(t.timeout)
	defer timer.Stop()
	select {
	case one.slots <- struct{}{}:
		return func() { <-one.slots; forget() }, true
	case <-timer.C:
	case <-ctx.Done():
	}
	forget()
	return nil, false
}

// stream answers with what r has. When it breaks off, the browser is to notice.
func (v *request) stream(r io.Reader) error {
	if _, err := io.Copy(v.w, r); err != nil {
		panic(http.ErrAbortHandler)
	}
	return nil
}

// user returns the preferences, contacts and other stored settings of the logged-in user.
func (v *request) user() *account.User {
	if v.userCache == nil {
		v.userCache = account.New(account.Config{Directory: v.s.cfg.Directory, Undo: v.s.cfg.Undo, Logger: v.s.log}, v.account, v.mail)
	}
	return v.userCache
}

func (v *request) preferences() account.Preferences { return v.user().Preferences() }
