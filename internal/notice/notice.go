// Package notice carries remarks on a successful admin operation, such as when it will take effect, to
// the front end that called it. They travel in the context, and over HTTP in a header, because many
// operations have no response body.
package notice

import (
	"context"
	"slices"
	"sync"

	"github.com/covey-mail/covey/internal/textclean"
)

// Header is the HTTP response header that has one notice, in UTF-8.
const Header = "Covey-Notice"

// Proxies and HTTP clients limit the size of a header.
const (
	maxNotices = 10
	maxLength  = 500
)

const omitted = "further notices are not shown"

type receiverKey struct{}

type receiver struct {
	mu   sync.Mutex // guards seen and the calls of show
	seen []string
	show func(string)
}

// With returns a context in which Add calls show, one call at a time, for the first few distinct notices.
func With(ctx context.Context, show func(text string)) context.Context {
	return context.WithValue(ctx, receiverKey{}, &receiver{show: show})
}

// Add passes a notice to the innermost receiver, if there is one. Call it before the operation returns.
func Add(ctx context.Context, text string) {
	r, ok := ctx.Value(receiverKey{}).(*receiver)
	if !ok {
		return
	}
	text = textclean.Line(text, maxLength)
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.seen) > maxNotices || slices.Contains(r.seen, text) {
		return
	}
	if len(r.seen) == maxNotices {
		text = omitted
	}
	r.seen = append(r.seen, text)
	r.show(text)
}
