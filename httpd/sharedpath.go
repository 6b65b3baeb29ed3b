package httpd

import (
	"context"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/covey-mail/covey"
)

const (
	sharedRoot = "/shared/"

	// OpenPath is the path within a shared mailbox that starts a session there, even if the
	// browser's previous one was ended.
	OpenPath = "/open"
)

// SharedPrefix returns the URL prefix of a shared mailbox, without a final slash.
func SharedPrefix(mailbox covey.Address) string { return sharedRoot + url.PathEscape(mailbox.String()) }

// sharedKey is the context key for the address in a request's URL prefix.
type sharedKey struct{}

// SharedMailbox returns the address of the shared mailbox in the URL of r, if there is one. Handlers
// get such a request with the prefix removed from its path.
func SharedMailbox(r *http.Request) (covey.Address, bool) {
	a, ok := r.Context().Value(sharedKey{}).(covey.Address)
	return a, ok
}

// WithoutMailbox returns a context for treating a request as one for the user's own mailbox.
func WithoutMailbox(ctx context.Context) context.Context {
	return context.WithValue(ctx, sharedKey{}, nil)
}

// Prefix returns the URL prefix that was removed from the path of r, or "".
func Prefix(r *http.Request) string {
	if a, ok := SharedMailbox(r); ok {
		return SharedPrefix(a)
	}
	return ""
}

// splitShared splits an escaped path below sharedRoot into the mailbox and the rest. It rejects a
// rest that http.ServeMux would redirect, because the redirect would leave the mailbox.
func splitShared(escaped string) (mailbox covey.Address, rest string, ok bool) {
	name, rest, _ := strings.Cut(strings.TrimPrefix(escaped, sharedRoot), "/")
	name, err := url.PathUnescape(name)
	if err == nil {
		mailbox, err = covey.ParseAddress(name)
	}
	rest = "/" + rest
	return mailbox, rest, err == nil && path.Clean(rest) == rest && !strings.Contains(rest, "%")
}

// enterMailbox moves the mailbox from the path of r to its context. If r is not acceptable, it
// responds and returns nil.
func (s *Server) enterMailbox(w http.ResponseWriter, r *http.Request) *http.Request {
	if !strings.HasPrefix(r.URL.Path, sharedRoot) {
		if leavesMailbox(r) {
			s.fail(w, r, ErrCrossOrigin)
			return nil
		}
		return r
	}
	mailbox, rest, ok := splitShared(r.URL.EscapedPath())
	inner := r.WithContext(context.WithValue(r.Context(), sharedKey{}, mailbox))
	inner.URL = &url.URL{Path: rest, RawQuery: r.URL.RawQuery}
	if !ok || !s.routeOf(inner).Shared {
		notFound(w, r)
		return nil
	}
	return inner
}

// leavesMailbox reports whether a page of a shared mailbox is posting to the user's own. That would
// be a script that forgot the prefix, and it must not act on the wrong messages.
func leavesMailbox(r *http.Request) bool {
	if r.Method != http.MethodPost || r.URL.Path == "/logout" {
		return false
	}
	from, err := url.Parse(r.Referer())
	return err == nil && strings.HasPrefix(from.Path, sharedRoot)
}

// outerURL returns the URL of r as the client sent it, with the prefix.
func outerURL(r *http.Request) url.URL {
	u := *r.URL
	if a, ok := SharedMailbox(r); ok {
		u.Path, u.RawPath = sharedRoot+a.String()+u.Path, SharedPrefix(a)+u.EscapedPath()
	}
	return u
}
