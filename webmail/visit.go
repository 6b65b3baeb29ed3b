package webmail

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/mailbox"
)

// A visit is one request of somebody who is logged in, on the node that has the mail.
type visit struct {
	s       *Server
	w       http.ResponseWriter
	r       *http.Request
	client  client
	ticket  ticket
	account directory.Account
	mail    *mailbox.Account
	renewed bool // the session has its full time again, and so should the cookie

	known   []mailbox.Folder // see boxes
	prefs   *preferences     // nil: not read yet; see preferences
	script  bool             // a script asks, and not a person: errors are JSON
	warning *note
	memory  allowance
}

// routes are what a visit can be for.
var routes = map[string]func(*visit) error{
	"GET /":         (*visit).list,
	"GET /search":   (*visit).search,
	"GET /message":  (*visit).read,
	"GET /frame":    (*visit).frame,
	"GET /file":     (*visit).file,
	"GET /files":    (*visit).files,
	"GET /source":   (*visit).source,
	"GET /text":     (*visit).entireText,
	"POST /act":     (*visit).act,
	"POST /show":    (*visit).choose,
	"POST /trust":   (*visit).trust,
	"GET /folders":  (*visit).manage,
	"POST /folders": (*visit).change,
	"GET /news":     (*visit).news,
	"GET /alive":    (*visit).alive,
	"GET /write":    (*visit).write,
	"POST /save":    (*visit).save,
	"POST /send":    (*visit).send,
	"POST /discard": (*visit).discard,
	"GET /picture":  (*visit).picture,
	"POST /logout":  (*visit).logOut,

	"POST /unsubscribe": (*visit).unsubscribe,

	"POST /undo":     (*visit).undo,
	"POST /later":    (*visit).later,
	"GET /later":     (*visit).chooseTime,
	"POST /schedule": (*visit).schedule,
	"GET /scheduled": (*visit).scheduled,

	"POST /invitation": (*visit).respond,

	"GET /settings":       (*visit).profile,
	"POST /settings":      (*visit).saveProfile,
	"GET /settings/mail":  (*visit).mailSettings,
	"POST /settings/mail": (*visit).saveMailSettings,

	"GET /settings/password":         (*visit).passwords,
	"POST /settings/password":        (*visit).changePasswords,
	"GET /settings/password/factor":  (*visit).newFactor,
	"POST /settings/password/factor": (*visit).addFactor,
	"GET /settings/logins":           (*visit).logins,
	"POST /settings/logins":          (*visit).endLogins,

	"POST /keep":   (*visit).keep,
	"POST /settle": (*visit).settleOne,
	"POST /attach": (*visit).attach,
	"GET /people":  (*visit).suggest,

	"GET /contacts":         (*visit).book,
	"POST /contacts":        (*visit).changeBook,
	"GET /contacts/export":  (*visit).exportBook,
	"POST /contacts/import": (*visit).importBook,

	"GET /settings/filters":   (*visit).filters,
	"POST /settings/filters":  (*visit).changeFilters,
	"GET /settings/vacation":  (*visit).vacation,
	"POST /settings/vacation": (*visit).saveVacation,
}

// visit answers a request for an account. An error means that nothing was done or answered,
// and that another node may do it.
func (s *Server) visit(w http.ResponseWriter, r *http.Request, c client, a directory.Account) error {
	if strings.HasPrefix(r.URL.Path, assetPath) {
		s.ownAsset(w, r)
		return nil
	}
	t, _ := ticketOf(r) // the caller has found a by it
	v := &visit{s: s, w: w, r: r, client: c, ticket: t, account: a, mail: s.cfg.Mailboxes.Account(a.ID, a.Shard, a.Quota)}
	turns := s.turns
	if r.URL.Path == "/file" || r.URL.Path == "/picture" { // a page may have many pictures, and a slow line: others do not wait for them
		turns = s.fetches
	}
	leave, ok := turns.enter(r.Context(), a.ID)
	if !ok {
		s.looks.problem(w, r, problem{Status: http.StatusTooManyRequests, Text: "Too much at a time. Wait a moment."})
		return nil
	}
	defer leave()
	err := v.check(r.Context())
	switch {
	case errors.Is(err, errOver):
		s.toLogin(w, r, c)
		return nil
	case err != nil:
		return err
	}
	if v.renewed {
		http.SetCookie(w, t.cookie(c, sessionTime))
	}
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	route := method + " " + r.URL.Path
	do, ok := routes[route]
	if !ok {
		v.problem(http.StatusNotFound, "There is no such page.")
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
func (v *visit) fail(err error) {
	if v.r.Context().Err() != nil {
		return // nobody listens
	}
	var p problem
	if errors.As(err, &p) {
		v.problem(p.Status, p.Text)
		return
	}
	if errors.Is(err, memory.ErrExhausted) {
		v.problem(http.StatusServiceUnavailable, "The server is busy. Try again in a few seconds.")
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
	v.problem(status, text)
}

func (v *visit) problem(status int, text string) {
	if v.script {
		v.json(status, map[string]string{"error": text})
		return
	}
	v.s.looks.problem(v.w, v.r, problem{Status: status, Text: text, User: v.account.Address.String()})
}

// logOut ends the session.
func (v *visit) logOut() error {
	if err := v.s.end(v.r.Context(), v.ticket, v.account.Shard); err != nil {
		return err
	}
	http.SetCookie(v.w, ticket{}.cookie(v.client, 0))
	v.see("/login")
	return nil
}

// see has the browser go on to another page, after a change.
func (v *visit) see(path string) { http.Redirect(v.w, v.r, path, http.StatusSeeOther) }

const (
	mostTurns = 8                // requests of an account at a time, and as many for files
	turnTime  = 15 * time.Second // for which another one waits
	fetchTime = time.Minute      // likewise for a file
)

// turns bound what is done at a time for one of many, such as an account.
type turns[K comparable] struct {
	most int
	wait time.Duration // for one
	mu   sync.Mutex    // guards open
	open map[K]*turn
}

func newTurns[K comparable](most int, wait time.Duration) *turns[K] {
	return &turns[K]{most: most, wait: wait, open: make(map[K]*turn)}
}

type turn struct {
	slots chan struct{} // a token for each request under way
	users int           // and those that wait; turns.mu guards it
}

// enter waits for a turn. The caller says when it is over.
func (t *turns[K]) enter(ctx context.Context, id K) (leave func(), ok bool) {
	t.mu.Lock()
	one := t.open[id]
	if one == nil {
		one = &turn{slots: make(chan struct{}, t.most)}
		t.open[id] = one
	}
	one.users++
	t.mu.Unlock()
	forget := func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if one.users--; one.users == 0 {
			delete(t.open, id)
		}
	}
	timer := time.NewTimer(t.wait)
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
